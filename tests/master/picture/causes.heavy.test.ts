import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { draw } from './draw.js';

const CHAIN = ['a', 'b', 'c', 'd'];

/** The captions that say which writes a replica has or gets. */
const FACTS =
  /stamped (?<stamped>\S+)|(?<reader>\w) has (?<read>\d+@\S+)|(?<alone>\w) (?:syncs in the background|advances its vector|pulls from [\w, ]+) \[.*?\] → \[(?<after>.*?)\]|sync in the background(?<shared>(?: \w: \[.*?\] → \[.*?\])+)/g;

/** Reads a picture from the top, and returns the captions with a write that no link can have brought yet. */
function effectsWithoutCause(text) {
  const stamped = new Set();
  const held = Object.fromEntries(CHAIN.map((id) => [id, new Set()]));
  const covered = (vector) =>
    [...stamped].filter(
      (it) => Number.parseInt(it, 10) <= Number(new RegExp(`${it.at(-3)}#1:(\\d+)`).exec(vector)?.[1]),
    );
  const upstream = (id, write) => CHAIN[CHAIN.indexOf(id) + Math.sign(CHAIN.indexOf(write.at(-3)) - CHAIN.indexOf(id))];
  return [...text.matchAll(FACTS)].flatMap(({ 0: caption, groups: fact }) => {
    if (fact.stamped) {
      stamped.add(fact.stamped);
      held[fact.stamped.at(-3)].add(fact.stamped);
      return [];
    }
    if (fact.reader) return held[fact.reader].has(fact.read) ? [] : caption;

    const row = fact.alone
      ? [[fact.alone, fact.after]]
      : [...fact.shared.matchAll(/(\w): .*? → \[(.*?)\]/g)].map((it) => it.slice(1));
    for (const [id, vector] of row) for (const write of covered(vector)) held[id].add(write);
    return row.every(([id]) => [...held[id]].every((write) => held[upstream(id, write)].has(write))) ? [] : caption;
  });
}

const start = (order, options) => [
  `options ${options}`,
  `joinServers ${order.join(' ')}`,
  'chain a b c d',
  ...CHAIN.map((id) => `joinClient at-${id} ${id}`),
];
const PERIODIC = '--anti-entropy 200ms --update-notices off';

test('a write crosses a chain in the order of its links', async () => {
  const { text } = await draw([...start(CHAIN, PERIODIC), 'put at-d k v', 'sleep 2000'].join('\n'));
  expect(text.match(/\w(?= syncs in)/g)).toEqual(['c', 'b', 'a']);
  expect(effectsWithoutCause(text.replace('c syncs', 'a syncs'))).not.toEqual([]);
});

test('no picture shows a write before its way there', async () => {
  const step = fc.constantFrom(
    ...CHAIN.flatMap((id) => [`put at-${id} k v`, `get at-${id} k`]),
    ...['sleep 3', 'sleep 900', 'sync b c', 'sync b a', 'stabilize', 'breakConnection b c', 'createConnection b c'],
  );
  const options = fc.constantFrom(PERIODIC, '--anti-entropy 20ms', '--anti-entropy 20ms --delay 10ms');
  const property = fc.property(
    fc.shuffledSubarray(CHAIN, { minLength: 4 }),
    options,
    fc.array(step, { maxLength: 12, size: 'max' }),
    async (order, words, steps) => {
      const { text } = await draw([...start(order, words), ...steps].join('\n'));
      expect(effectsWithoutCause(text), text).toEqual([]);
    },
  );
  await fc.assert(property, { numRuns: 200 });
});
