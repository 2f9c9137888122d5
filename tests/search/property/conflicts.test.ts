import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { type ConflictsFrom, cursorBehindLoser } from '../../../src/kv/core/messages/conflict.js';
import type { VersionVector } from '../../../src/kv/core/version-vector.js';
import { type AcceptStamp, nameStamp } from '../../../src/kv/core/write.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { introduce, type KvReplica, LIMITS, pull, replicaOf, serve } from '../../kv/core/replicas.js';
import { searchLength } from '../../support/length.js';

/*
 * Random histories of replicas that write, sync and are partitioned, and of readers that list conflicts at any of them.
 */

const value = (text: string): Uint8Array => new TextEncoder().encode(text);
const operation: fc.Arbitrary<KvOperation> = fc.constantFrom<KvOperation>(
  { kind: 'put', value: value('1') },
  { kind: 'put', value: value('text') },
  { kind: 'delete' },
  { kind: 'increment', by: 1 },
  { kind: 'putIfAbsent', value: value('2') },
  { kind: 'merge', value: value('3'), expects: value('1'), procedure: 'keep-both@1' },
  { kind: 'merge', value: value('3'), expects: null, procedure: 'first-wins@1' },
);
const replica = fc.nat({ max: 2 });
const step = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant('write' as const),
      at: replica,
      client: fc.constantFrom('ana', 'ben', 'cem'),
      key: fc.constantFrom('k', 'l'),
      operation,
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('repeat' as const), at: replica, back: fc.nat({ max: 3 }) }) },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant('pull' as const), to: replica, from: replica, isCut: fc.boolean() }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('ask' as const),
      who: fc.nat({ max: 1 }),
      at: replica,
      most: fc.integer({ min: 1, max: 3 }),
      behind: fc.nat({ max: 3 }),
    }),
  },
);

/** A reader of conflicts that resumes from its cursor at any replica that can serve it. */
class Poller {
  from: ConflictsFrom = { kind: 'start' };
  readonly losers = new Set<string>();
  readonly #pairs = new Set<string>();

  /** A new reader that has read all conflicts of the replica. */
  static ofAll(at: KvReplica, judge: Judge): Poller {
    const fresh = new Poller();
    for (let more = true; more; ) more = fresh.ask(at, judge, 100);
    return fresh;
  }

  /** Forgets the conflicts that the replica does not list, if it has everything that this reader was told. */
  forgetRetracted(at: KvReplica, judge: Judge): void {
    if (this.from.kind !== 'cursor' || !at.seen().dominates(this.from.cursor.target)) return;
    const listed = Poller.ofAll(at, judge).#pairs;
    for (const pair of this.#pairs) if (!listed.has(pair)) this.#pairs.delete(pair);
  }

  /** Takes at most so many of a reply; true if it may have more. */
  ask(at: KvReplica, judge: Judge, most: number, behind = Number.POSITIVE_INFINITY): boolean {
    const reply = at.reader.conflicts({ prefix: '', from: this.from, needs: null, conflictsMax: most });
    if (reply.kind === 'missing') return false;
    if (reply.kind === 'refused') throw new Error(reply.message);
    const taken = reply.conflicts.slice(0, behind);
    for (const { key, lost, rule, winner, concurrent } of taken) {
      const pair = `${nameStamp(lost.stamp)} ${winner === null ? '' : nameStamp(winner.stamp)}`;
      expect(this.#pairs.has(pair), `${key}: ${pair} is told again`).toBe(false);
      this.#pairs.add(pair);
      this.losers.add(nameStamp(lost.stamp));
      if (winner === null) continue;
      if (rule === 'overwritten') judge.checkUnseen(lost.stamp, winner.stamp);
      else if (concurrent !== 'unknown') judge.check(lost.stamp, winner.stamp, concurrent === 'yes');
    }
    const last = taken.at(-1);
    if (this.from.kind === 'cursor' && taken.length < reply.conflicts.length) {
      if (last === undefined) return true;
      const cursor = cursorBehindLoser(this.from.cursor, reply.cursor, last.lost.stamp);
      this.from = { kind: 'cursor', cursor };
      return true;
    }
    this.from = { kind: 'cursor', cursor: reply.cursor };
    return reply.more;
  }
}

type Shown = ReturnType<KvReplica['read']>;

/** What each replica claimed, and showed under the key, when it accepted a write. */
class Judge {
  readonly #claimed = new Map<string, VersionVector>();
  readonly #shown = new Map<string, Shown>();

  accepted(stamp: AcceptStamp, claimed: VersionVector, shown: Shown): void {
    if (this.#claimed.has(nameStamp(stamp))) return;
    this.#claimed.set(nameStamp(stamp), claimed);
    this.#shown.set(nameStamp(stamp), shown);
  }

  /** An update of what its writer had seen is no conflict. */
  checkUnseen(lost: AcceptStamp, winner: AcceptStamp): void {
    const shown = this.#shown.get(nameStamp(winner));
    const isSeen = shown?.kind === 'found' && nameStamp(shown.stamp) === nameStamp(lost);
    expect(isSeen, `${nameStamp(winner)} was written over ${nameStamp(lost)}`).toBe(false);
  }

  check(one: AcceptStamp, other: AcceptStamp, isConcurrent: boolean): void {
    const knew = (later: AcceptStamp, { origin, acceptTime }: AcceptStamp): boolean =>
      this.#claimed.get(nameStamp(later))?.covers(origin, acceptTime) === true;
    const isKnown = knew(one, other) || knew(other, one);
    expect(isConcurrent, `${nameStamp(one)} and ${nameStamp(other)}`).toBe(!isKnown);
  }
}

const RUNS = searchLength('BARISTA_CONFLICT_RUNS', 75, 3_000);

function play(steps, history: 'pruned' | 'whole'): void {
  const replicas = ['a', 'b', 'c'].map((id) => replicaOf(id, { history })) as [KvReplica, KvReplica, KvReplica];
  introduce(replicas);
  const judge = new Judge();
  const pollers = [new Poller(), new Poller()];
  const requests: { client: ClientId; clientTime: number; key: string; operation: KvOperation }[] = [];
  const accept = (at: number, request: (typeof requests)[number] | undefined): void => {
    const home = replicas[at];
    if (request === undefined || home === undefined) return;
    const claimed = home.seen();
    const shown = home.read({ key: request.key, needs: null }, 0);
    const reply = home.accept({ ...request, after: 0, needs: null }, 0);
    if (reply.kind === 'accepted') judge.accepted(reply.stamp, claimed, shown);
  };
  for (const [i, it] of steps.entries()) {
    if (it.kind === 'write') {
      requests.push({ client: it.client as ClientId, clientTime: i + 1, key: it.key, operation: it.operation });
      accept(it.at, requests.at(-1));
    } else if (it.kind === 'repeat') accept(it.at, requests.at(-1 - it.back));
    else if (it.kind === 'ask') {
      const [poller, at] = [pollers[it.who] as Poller, replicas[it.at] as KvReplica];
      poller.ask(at, judge, it.most, it.behind);
      if (history === 'whole') poller.forgetRetracted(at, judge);
    } else if (it.to !== it.from) {
      const [to, from] = [replicas[it.to] as KvReplica, replicas[it.from] as KvReplica];
      if (it.isCut) {
        const request = to.nextPull(from.id, { ...LIMITS, writesMax: 2 });
        to.integrate(from.id, request, serve(from, request), 0);
        to.interrupted(from.id);
      } else pull(to, from);
    }
  }
  const [a, b, c] = replicas;
  for (const [to, from] of [
    [a, b],
    [a, c],
    [b, a],
    [c, a],
  ] as const)
    pull(to, from);
  for (const poller of pollers) {
    for (let more = true; more; ) more = poller.ask(b, judge, 2);
    for (const loser of Poller.ofAll(b, judge).losers) expect(poller.losers, 'what was told').toContain(loser);
  }
}

const seed = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test('each conflict is reported exactly once to each reader, with correct causality', { timeout: 600_000 }, () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 10 }), (steps) => play(steps, 'pruned')),
    { numRuns: RUNS, seed },
  );
});

// Pruning can add or hide a conflict (known-issues.md), which long histories would show.
test('so it is in long unpruned histories, except that a retracted conflict may return', {
  timeout: 600_000,
}, () => {
  // A reader that stops within a reply can miss a conflict that is retracted meanwhile, and then returns.
  const unpaged = (it) => (it.kind === 'ask' ? { ...it, most: 100, behind: 100 } : it);
  const steps = fc.array(step, { maxLength: 60 });
  fc.assert(
    fc.property(steps, (all) => play(all.map(unpaged), 'whole')),
    { numRuns: RUNS, seed },
  );
});

test('an update of a value from an unfinished transfer is no conflict, before or after the transfer completes', () => {
  const [a, c] = [replicaOf('a'), replicaOf('c')];
  introduce([a, c]);
  let clientTime = 0;
  const write = (at, client, key) =>
    at.accept(
      { client, clientTime: ++clientTime, key, operation: { kind: 'put', value: value('1') }, after: 0, needs: null },
      0,
    );
  write(a, 'ana', 'k');
  pull(c, a);
  write(a, 'ben', 'k');
  write(a, 'cem', 'k');
  write(a, 'ana', 'l');
  const request = c.nextPull(a.id, { ...LIMITS, writesMax: 2 });
  c.integrate(a.id, request, serve(a, request), 0);
  c.interrupted(a.id);
  write(c, 'dan', 'k');
  const losers = (at) => [...Poller.ofAll(at, new Judge()).losers];
  expect(losers(c)).toEqual([]);
  pull(c, a);
  pull(a, c);
  expect([losers(a), losers(c)]).toEqual([[], []]);
});

const writing = (at, client, key, kind, more = {}) => ({
  kind: 'write',
  at,
  client,
  key,
  operation: { kind, value: value('1'), ...more },
});
const asking = (at, behind) => ({ kind: 'ask', who: 0, at, most: 1, behind });

test('a conflict that a late write causes is reported once to a reader that stopped within a reply', () => {
  const merging = (expects) =>
    writing(0, 'ana', 'k', 'merge', {
      value: value('3'),
      expects,
      procedure: 'first-wins@1',
    });
  const put = writing(0, 'ana', 'k', 'put');
  const lateRetry = { kind: 'repeat', at: 1, back: 0 };
  play(
    [
      put,
      merging(value('1')),
      merging(null),
      merging(null),
      put,
      lateRetry,
      merging(value('1')),
      asking(0, 0),
      asking(0, 1),
    ],
    'whole',
  );
});

test('a loss is reported to a reader that was not told of an earlier, retracted loss of that write', () => {
  play(
    [
      writing(1, 'ana', 'l', 'putIfAbsent'),
      writing(2, 'cem', 'l', 'put'),
      asking(0, 0),
      writing(0, 'ana', 'l', 'put'),
      { kind: 'pull', to: 1, from: 2, isCut: false },
      writing(0, 'ana', 'k', 'put'),
      asking(1, 0),
      { kind: 'repeat', at: 1, back: 1 },
      asking(1, 0),
    ],
    'whole',
  );
});
