import { describe, expect, test } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { pickOf, seededRandom } from '../../../src/base/random.js';
import type { WriteRequest } from '../../../src/kv/core/messages/messages.js';
import { nameStamp } from '../../../src/kv/core/model/write.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { searchLength } from '../../support/length.js';
import { Counted, type CountedOptions } from './counted.js';
import { conflictsOf, exchange, fold, get, introduce, pull, serve, store, tryPull } from './replicas.js';
import { append, DELETE, increment, patch, put, setAdd, setRemove } from './sites.js';

/** Checkpoints are frequent, and the caches hold only a small part of the histories. */
const TIGHT: CountedOptions = {
  core: { compactionWrites: 128 },
  storage: { layerKeysMax: 256, longBytesMax: 200_000 },
};

function pairOf(options: CountedOptions): [Counted, Counted] {
  const pair: [Counted, Counted] = [new Counted('a', options), new Counted('b', options)];
  introduce(pair.map(({ replica }) => replica));
  return pair;
}

function times(count: number, action: (i: number) => unknown): void {
  for (let i = 0; i < count; i++) action(i);
}

describe('the work of an operation is less than twice as much with histories ten times as long', () => {
  function expectFlat(workOf: (length: number) => Record<string, number>, length: number): void {
    const [short, long] = [workOf(length), workOf(10 * length)];
    for (const [what, work] of Object.entries(short)) expect.soft(long[what], what).toBeLessThan(2 * work);
  }

  test.each([
    ['puts', 1, 1_500],
    ['puts', 10, 100],
    ['increments', 1, 1_000],
    ['increments', 10, 100],
  ])('%s on %i keys', (kind, keys, shortest) => {
    expectFlat((length) => {
      const [a, b] = pairOf(TIGHT);
      const keyOf = (i: number): string => `k${i % keys}`;
      const write = (i: number) => a.write(keyOf(i), kind === 'puts' ? put('v') : increment(1));
      times(keys * length, write);
      times(keys, (i) => get(a.replica, keyOf(i)));
      fold(a.replica);
      // A cached write counts as no work, and any other is decoded once.
      expect(a.workOf(() => pull(b.replica, a.replica))).toBeLessThan(2 * keys * length);
      b.flush();
      const before = a.table.bytesWritten;
      const work = { writing: 0, reading: 0, receiving: 0 };
      times(500, (i) => {
        work.writing += a.workOf(() => write(i));
        work.reading += a.workOf(() => get(a.replica, keyOf(i)));
        work.receiving += b.workOf(() => pull(b.replica, a.replica));
      });
      const bytes = a.table.bytesWritten - before;
      const judging = 1 + a.workOf(() => fold(a.replica));
      exchange([a.replica, b.replica]);
      const compacting = a.workOf(() => times(5, () => a.replica.compact(0) && get(a.replica, 'k0')));
      fold(a.replica);
      expect(a.replica.status.logSize).toBe(0);
      for (const { replica } of [a, b])
        expect(get(replica, 'k0')).toBe(kind === 'puts' ? 'v' : `${length + 500 / keys}`);
      return { ...work, bytes, judging, compacting };
    }, shortest);
  });

  test('a step of compaction, with conflicting puts', () => {
    expectFlat((rounds) => {
      const [a, b] = pairOf(TIGHT);
      times(rounds, () => {
        for (const site of [a, b]) site.write('k', put(site.replica.id));
        pull(a.replica, b.replica);
        pull(b.replica, a.replica);
      });
      exchange([a.replica, b.replica]);
      let longest = 0;
      for (let more = true; more;) {
        const step = (): void => {
          more = a.replica.compact(0) && a.replica.status.logSize > 128;
        };
        longest = Math.max(longest, a.workOf(step));
      }
      fold(a.replica);
      expect(conflictsOf(a.replica)).toHaveLength(rounds);
      return { longest };
    }, 300);
  });

  test('a get of a set whose earlier changes are compacted', () => {
    expectFlat((length) => {
      const [a, b] = pairOf({ ...TIGHT, retryWindowMs: 50 });
      times(300, () => a.write('k', setAdd('early')));
      for (const now of [0, 1_000]) {
        exchange([a.replica, b.replica], now);
        fold(a.replica, now);
      }
      expect(a.replica.status.base).toBeGreaterThan(0);
      times(length, () => a.write('k', setAdd('late')));
      expect(get(a.replica, 'k')).toBe('["early","late"]');
      return { reading: a.workOf(() => times(50, () => a.write('k', setAdd('late')) && get(a.replica, 'k'))) };
    }, 500);
  });
});

test.each([2, 5, 60])('overwritten documents lose their values if %i sessions write at once', (concurrent) => {
  const [a, b] = pairOf({});
  let after = 0;
  times(20, () => {
    const seen = after;
    times(concurrent, () => {
      after = a.write('doc', put('x'.repeat(1_000)), seen).acceptTime;
    });
    pull(b.replica, a.replica);
  });
  for (const { storage, replica } of [a, b]) {
    // No later write has promised to follow those of the last round.
    expect(storage.history('doc').filter(({ valueDropped }) => !valueDropped)).toHaveLength(concurrent);
    expect(conflictsOf(replica)).toEqual([]);
  }
});

describe('replicas with indexes and pages show the same as replicas that scan whole histories', () => {
  const LOADS = [
    [put('x'), put('large'), put('larger'), DELETE],
    [increment(1), increment(2), increment(3), increment(4), put('100')],
    [setAdd('x'), setAdd('y'), setRemove('x'), setRemove('y')],
    [put('{}'), patch({ x: 1 }), patch({ x: 2, y: 1 }), DELETE, append(' ')],
  ];
  const play = (seed: number, longWritesMin: number): unknown[] => {
    const random = seededRandom(seed);
    const core = { longWritesMin, keptBytesMax: 4, savePointGap: 2, compactionWrites: 3, lateWritesMin: 3 };
    const storage = { longWritesMin, pageWritesMax: 3, layerKeysMax: 8, longBytesMax: 0 };
    const sites = ['a', 'b', 'c'].map((id) => new Counted(id, { core, storage, retryWindowMs: 10 }));
    introduce(sites.map(({ replica }) => replica));
    const shown: unknown[] = [];
    let request: WriteRequest<KvOperation> | null = null;
    let after = 0;
    times(400, (now) => {
      const [site, { replica: other }] = [pickOf(sites, random), pickOf(sites, random)];
      const { replica } = site;
      const dice = random.below(20);
      if (dice < 10) {
        const client = `c${random.below(2) === 0 ? random.below(3) : 3 + now}` as ClientId;
        const operation = pickOf(LOADS[seed % LOADS.length] as KvOperation[], random);
        // A tenth of the requests are retries.
        if (dice > 0 || request === null)
          request = { client, clientTime: now + 1, key: 'k', operation, after, needs: null };
        const reply = replica.accept(request, now);
        if (reply.kind === 'accepted' && dice % 2 === 0) after = Math.max(after, reply.stamp.acceptTime);
      } else if (dice < 13 || other === replica) fold(replica, now);
      else if (dice < 19) tryPull(replica, other, now);
      else {
        const asked = replica.nextPull(other.id, { writesMax: 2, bytesMax: 1_000_000 });
        replica.integrate(other.id, asked, serve(other, asked, now), now);
        replica.interrupted(other.id);
      }
      site.flush();
      // The two may prune a replaced write at different times, which clients do not see.
      const conflicts =
        now % 5 === 0 && replica.reader.readiness.serves('ranges')
          ? conflictsOf(replica).map(
              ({ lost, rule, winner }) => `${nameStamp(lost.stamp)} ${rule} ${winner && nameStamp(winner.stamp)}`,
            )
          : [];
      shown.push(
        [
          ...store(replica),
          ...[...replica.log(null)].filter((it) => !replica.status.isEvidence(it)).map(nameStamp),
          ...conflicts,
        ].join('\n'),
      );
    });
    expect(sites[0]?.replica.status.base).toBeGreaterThan(0);
    return shown;
  };
  // In these two, a put replaces a due write from beyond the next write of its client.
  const seeds = new Set([56, 96, ...Array(searchLength('SEEDS', 12, 400)).keys()]);
  test.each([...seeds])('seed %i', (seed) => {
    const plain = play(seed, Number.POSITIVE_INFINITY);
    for (const [step, shown] of play(seed, 2).entries()) expect(shown, `step ${step}`).toBe(plain[step]);
  });
});
