import { describe, expect, test } from 'vitest';
import { deviceClientOf } from '../../../src/base/device-id.js';
import type { ClientId } from '../../../src/base/ids.js';
import { pickOf, seededRandom } from '../../../src/base/random.js';
import { searchLength } from '../../support/length.js';
import { Counted } from './counted.js';
import { conflictsOf, exchange, get, introduce } from './replicas.js';
import { append, DELETE, increment, lasting, MINUTE, patch, put, putIfAbsent, Sites } from './sites.js';

describe('compaction leaves the same state whether or not it sums counters', () => {
  const KEYS = ['a', 'b', 'c'];
  const OTHERS = [
    ...[put('7'), put('text'), DELETE, append('1'), putIfAbsent('3'), patch({ x: 1 }), lasting('5', 20_000)],
    ...[increment(Number.MAX_SAFE_INTEGER), increment(-Number.MAX_SAFE_INTEGER)],
  ];
  const DEVICE = deviceClientOf('0'.repeat(24), '1'.repeat(12), 'ann');

  function play(seed: number, sumsCounters: boolean) {
    const random = seededRandom(seed);
    const world = Sites.today({
      sumsCounters,
      compactionWrites: pickOf([1, 4, 1_024], random),
      longWritesMin: pickOf([2, 16], random),
    });
    world.horizonMs = pickOf([MINUTE, 60 * MINUTE], random);
    const sites = world.cluster('x', 'y', 'z');
    const hasDevices = seed % 4 === 0;
    if (hasDevices) sites[0].replica.reader.claimed.expectDevices();
    const states = [];
    let request = null;
    for (let step = 1; step <= 300; step++) {
      const [site, other, dice] = [pickOf(sites, random), pickOf(sites, random), random.below(40)];
      world.now += pickOf([1, 1, 1, 300, 4_000], random);
      if (dice < 26) {
        const others = [[], Array(5).fill(DELETE), [pickOf(OTHERS, random)]][seed % 3];
        const operation = others[25 - dice] ?? increment(random.below(9) - 3);
        const part = { key: pickOf(KEYS, random), operation };
        const sender = { client: `c${random.below(3)}` as ClientId, clientTime: step, after: 0, needs: null };
        const saw = { times: new Map(), seen: site.replica.seen(), isTimed: true, isEarlier: () => true };
        const made = site.replica.reading(site.now) - 2_048 * random.below(5_000);
        if (dice === 2) request = { ...sender, parts: [part, { key: 'total', operation: increment(1) }] };
        else if (dice === 3 && hasDevices) request = { ...sender, client: DEVICE, parts: [part], after: made, saw };
        // Otherwise the last request is retried.
        else if (dice > 0 || request === null) request = { ...sender, ...part };
        site.replica.accept(request, site.now);
      } else if (dice < 29) world.exchange(...sites.slice(0, step % 150 < 100 ? 3 : 2));
      else if (dice === 29) site.restart();
      else if (dice === 30 && site !== other) site.pullSome(other, 2);
      else if (dice === 31 && site !== other) site.pull(other);
      else {
        if (dice === 32) world.run(sites, 10_000);
        site.compact();
        const { storage, replica } = site;
        states.push({
          entries: [...storage.keys()].map((key) => JSON.stringify([storage.base(key), storage.history(key)])),
          compacted: String(storage.loadState()?.baseVector),
          conflicts: replica.reader.readiness.serves('ranges') && conflictsOf(replica),
        });
      }
    }
    return states;
  }

  test.each([...Array(searchLength('SEEDS', 24, 600)).keys()])('seed %i', (seed) => {
    const general = play(seed, false);
    for (const [at, state] of play(seed, true).entries()) expect(state, `compaction ${at}`).toEqual(general[at]);
  });
});

describe('the work of compacting counters', () => {
  /** Compacts `rounds` writes on each of `keys` keys. */
  function compact(operation, keys: number, rounds: number, core = {}) {
    const pair = ['a', 'b'].map((id) => new Counted(id, { core: { compactionWrites: 100, ...core } }));
    const [site, replicas] = [pair[0], pair.map(({ replica }) => replica)];
    introduce(replicas);
    for (let i = 0; i < keys * rounds; i++) site.write(`k${i % keys}`, operation);
    exchange(replicas);
    const sizes = [];
    const work = site.workOf(() => {
      while (site.storage.size > 0) {
        const before = site.storage.size;
        site.replica.compact(0);
        sizes.push(before - site.storage.size);
      }
    });
    return { site, work, longestStep: Math.max(...sizes) };
  }

  test('summing examines the increments less than half as often', () => {
    const [summed, general] = [true, false].map((sumsCounters) => compact(increment(2), 50, 12, { sumsCounters }));
    expect(get(summed.site.replica, 'k7')).toBe('24');
    expect(summed.work).toBeLessThan(general.work / 2);
  });

  test('a step takes twice as many increments as other writes', () => {
    expect(compact(append('x'), 1_000, 1).longestStep).toBe(100);
    expect(compact(increment(1), 1_000, 1).longestStep).toBe(200);
    expect(compact(increment(1), 1, 1_000).longestStep).toBe(200);
  });
});
