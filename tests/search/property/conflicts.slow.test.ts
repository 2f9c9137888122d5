import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { OPERATIONS, play, playStory, withOperation } from './conflict-steps.js';
import { World } from './conflict-world.js';

const BLIND = ['number', 'text', 'large', 'brief', 'delete'];

const replica = fc.nat({ max: 2 });
const who = fc.nat({ max: 1 });
const key = fc.constantFrom('k', 'k', 'k', 'l');
const stepOf = (weight, kind, fields = {}) => ({
  weight,
  arbitrary: fc.record({ kind: fc.constant(kind), ...fields }),
});

/** Histories with these operations. `isCut`: pulls may be interrupted. */
function histories(names, { isCut = true, hasDevices = false } = {}) {
  const operation = fc.constantFrom(...names);
  const isBatch = fc.constantFrom(false, false, false, true);
  const step = fc.oneof(
    stepOf(14, 'write', { at: replica, client: fc.constantFrom('ana', 'ben', 'cem'), key, operation, isBatch }),
    stepOf(2, 'retry', { at: replica, back: fc.nat({ max: 3 }) }),
    stepOf(1, 'dismiss', { at: replica, back: fc.nat({ max: 1 }) }),
    stepOf(6, 'pull', { at: replica, from: replica, isCut: isCut ? fc.boolean() : fc.constant(false) }),
    stepOf(6, 'ask', { at: replica, who, most: fc.integer({ min: 1, max: 3 }), taken: fc.nat({ max: 3 }) }),
    stepOf(3, 'tick'),
    stepOf(2, 'sync'),
    stepOf(3, 'compact', { at: replica }),
    stepOf(1, 'restart', { at: replica }),
    stepOf(hasDevices ? 8 : 0, 'edit', { who, key, operation }),
    stepOf(hasDevices ? 5 : 0, 'push', { who, at: replica }),
  );
  return fc.array(step, { maxLength: 50, size: 'max' });
}

const search = {
  numRuns: searchLength('BARISTA_CONFLICT_RUNS', 20, 2_000),
  // These checks ask for equal lists, which is more than is promised. Fresh seeds go to conflict-contract.slow.test.ts.
  seed: 1,
};
const ALL = Object.keys(OPERATIONS);
const mixes = (options) =>
  fc.oneof(
    ...[ALL, BLIND, [...BLIND, 'increment', 'putIfAbsent'], ['text', 'delete', 'patchA', 'patchAB', 'patchB']].map(
      (names) => histories(names, options),
    ),
  );
const LONG = { timeout: 3_600_000 };

test('each replica lists the conflicts of the whole history, and each reader receives them', LONG, async () => {
  await fc.assert(
    fc.property(mixes(), (steps) => play(steps)),
    search,
  );
});

test('replicas list the same conflicts when devices write offline', LONG, async () => {
  await fc.assert(
    fc.property(mixes({ hasDevices: true }), (steps) => play(steps)),
    search,
  );
});

// A long history soon overwrites each key, and so rarely compacts one that has expired or was never written.
test(
  'replicas list the same conflicts if one compacts the first writes of a key while a device is offline',
  LONG,
  async () => {
    const scenes = fc.subarray(ALL, { minLength: 2, maxLength: 4 }).chain((names) => {
      const operation = fc.constantFrom(...names);
      const step = fc.oneof(
        stepOf(2, 'write', { at: replica, client: fc.constantFrom('ana', 'ben'), key: fc.constant('k'), operation }),
        stepOf(2, 'edit', { who, key: fc.constant('k'), operation }),
        stepOf(1, 'push', { who, at: replica }),
      );
      const steps = fc.array(step, { maxLength: 4, size: 'max' });
      return fc
        .tuple(steps, replica, steps)
        .map(([before, at, after]) => [...before, { kind: 'sync' }, { kind: 'compact', at }, ...after]);
    });
    await fc.assert(
      fc.property(scenes, (steps) => play(steps)),
      search,
    );
  },
);

// An interrupted pull delivers different writes if some are pruned, so the two clusters would not do the same.
test('a cluster that prunes and compacts lists the same conflicts as one that does neither', LONG, async () => {
  const compare = (steps) => {
    const [pruned, whole] = [new World('pruned'), new World('whole')];
    for (const step of steps.map(withOperation)) {
      // Compaction reads and stores the clocks, which decide the stamps after a restart. Both clusters must have the same.
      if (step.kind === 'compact' || step.kind === 'restart')
        for (const world of [pruned, whole]) world.storeClocks(step.at);
      pruned.step(step);
      if (step.kind !== 'compact') whole.step(step);
      const lists = pruned.lists();
      const isDropped = (name, at) => !lists[at].some((it) => it.name === name) && pruned.mayHaveDropped(name);
      expect(lists).toEqual(whole.lists().map((list, at) => list.filter(({ name }) => !isDropped(name, at))));
    }
  };
  await fc.assert(fc.property(mixes({ isCut: false }), compare), search);
});

const STORIES = readFileSync(new URL('conflict-stories.txt', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .slice(1);

test.each(STORIES)('%s', (story) => playStory(story));
