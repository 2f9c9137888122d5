import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { searchLength } from '../../support/length.js';
import { World } from './conflict-world.js';

const value = (text: string): Uint8Array => new TextEncoder().encode(text);
const patch = (text: string, procedure = 'json-merge-patch@1') => ({
  kind: 'merge',
  value: value(text),
  expects: null,
  procedure,
});
const OPERATIONS = {
  number: { kind: 'put', value: value('1') },
  text: { kind: 'put', value: value('text') },
  large: { kind: 'put', value: value('x'.repeat(300)) },
  brief: { kind: 'put', value: value('2'), ttlMs: 2 },
  delete: { kind: 'delete' },
  increment: { kind: 'increment', by: 1 },
  putIfAbsent: { kind: 'putIfAbsent', value: value('2') },
  setAdd: { kind: 'setAdd', member: 'm' },
  keepBoth: { kind: 'merge', value: value('3'), expects: value('1'), procedure: 'keep-both@1' },
  firstWins: { kind: 'merge', value: value('3'), expects: null, procedure: 'first-wins@1' },
  patchA: patch('{"a":1}'),
  patchAB: patch('{"a":2,"b":2}'),
  patchB: patch('{"b":3}', 'json-merge-patch-existing@1'),
};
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

const withOperation = (step) => ({ ...step, operation: OPERATIONS[step.operation] });

function play(steps): void {
  const world = new World('pruned');
  for (const step of steps) world.step(withOperation(step));
  world.end();
}

const search = {
  numRuns: searchLength('BARISTA_CONFLICT_RUNS', 20, 2_000),
  seed: Number(process.env['BARISTA_FIRST_SEED'] ?? 1),
};
const ALL = Object.keys(OPERATIONS);
const mixes = (options) =>
  fc.oneof(
    ...[ALL, BLIND, [...BLIND, 'increment', 'putIfAbsent'], ['text', 'delete', 'patchA', 'patchAB', 'patchB']].map(
      (names) => histories(names, options),
    ),
  );
const LONG = { timeout: 3_600_000 };

test('each replica lists the conflicts of the whole history, and each reader receives them', LONG, () => {
  fc.assert(fc.property(mixes(), play), search);
});

test('so it is with devices', LONG, () => {
  fc.assert(fc.property(mixes({ hasDevices: true }), play), search);
});

// An interrupted pull delivers different writes if some are pruned, so the two clusters would not do the same.
test('a cluster that prunes and compacts lists the same conflicts as one that does neither', LONG, () => {
  const compare = (steps) => {
    const [pruned, whole] = [new World('pruned'), new World('whole')];
    for (const step of steps.map(withOperation)) {
      // Compaction reads and stores the clocks, which decide the stamps after a restart. Both clusters must have the same.
      if (step.kind === 'compact' || step.kind === 'restart')
        for (const world of [pruned, whole]) world.storeClocks(step.at);
      pruned.step(step);
      if (step.kind !== 'compact') whole.step(step);
      expect(pruned.lists()).toEqual(whole.lists());
    }
  };
  fc.assert(fc.property(mixes({ isCut: false }), compare), search);
});

const STORY_FIELDS = {
  write: ['at', 'client', 'operation', 'isBatch'],
  retry: ['at', 'back'],
  dismiss: ['at', 'back'],
  pull: ['at', 'from', 'isCut'],
  ask: ['at', 'who', 'most', 'taken'],
  compact: ['at'],
  edit: ['who', 'operation'],
  push: ['who', 'at'],
};
const STORIES = readFileSync(new URL('conflict-stories.txt', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .slice(1);

test.each(STORIES)('%s', (story) => {
  const parsed = (word) => (/^(\d+|true)$/.test(word) ? JSON.parse(word) : word);
  // A step is on the key k, unless it names another, as in `write:l`.
  const stepIn = ([name, ...words]) => {
    const [kind, key = 'k'] = name.split(':');
    return { kind, key, ...Object.fromEntries(words.map((word, i) => [STORY_FIELDS[kind][i], parsed(word)])) };
  };
  play(story.split('; ').map((step) => stepIn(step.split(' '))));
});
