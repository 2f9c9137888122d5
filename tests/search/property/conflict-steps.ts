import { World } from './conflict-world.js';

/* The steps of the histories that the search over conflicts plays, and their notation in conflict-stories.txt. */

const value = (text: string): Uint8Array => new TextEncoder().encode(text);
const patch = (text: string, procedure = 'json-merge-patch@1') => ({
  kind: 'merge',
  value: value(text),
  expects: null,
  procedure,
});
export const OPERATIONS = {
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

export const withOperation = (step) => ({ ...step, operation: OPERATIONS[step.operation] });

export function play(steps, world = new World('pruned')): void {
  for (const step of steps) world.step(withOperation(step));
  world.end();
}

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

export function playStory(story: string, world?: World): void {
  const parsed = (word) => (/^(\d+|true)$/.test(word) ? JSON.parse(word) : word);
  // A step is on the key k, unless it names another, as in `write:l`.
  const stepIn = ([name, ...words]) => {
    const [kind, key = 'k'] = name.split(':');
    return { kind, key, ...Object.fromEntries(words.map((word, i) => [STORY_FIELDS[kind][i], parsed(word)])) };
  };
  const steps = story.split('; ').map((step) => stepIn(step.split(' ')));
  play(steps, world);
}
