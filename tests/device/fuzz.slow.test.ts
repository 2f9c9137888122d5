import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseMessage } from '../../src/device/service/parse.js';
import { cases } from '../support/length.js';
import { World } from './world.js';

const hello = (device, sync) => ({
  type: 'hello',
  version: 1,
  user: 'eve',
  device,
  writers: [[device.slice(12), 0]],
  token: 'eve',
  sync: sync && { resumes: true, ...sync },
});
const CURSOR = { seen: [['a#1', 5]], recent: [1, 1] };
const OPERATIONS = [
  { kind: 'put', value: 'text', ttlMs: 60_000 },
  { kind: 'putIfAbsent', value: ['AAE='] },
  { kind: 'delete' },
  { kind: 'increment', by: 2 },
  { kind: 'append', value: 'more' },
  { kind: 'setAdd', member: 'm' },
  { kind: 'merge', value: '{}', procedure: 'json-merge-patch@1', expects: false },
  { kind: 'merge', value: 'v', procedure: 'if-there@1', reads: ['eve/a'] },
];

/** The messages of a valid connection. Each write is a batch of three operations. */
const conversation = (device) => [
  hello(device, {
    follow: ['eve/', 'ana/'],
    loaded: ['eve/'],
    cursor: CURSOR,
    ranges: [
      ['', 1],
      ['eve/m', 2],
    ],
  }),
  { type: 'ack' },
  {
    type: 'push',
    after: [0, 0],
    heard: 0,
    writes: OPERATIONS.map((operation, at) => ({
      number: at + 1,
      tag: 7,
      made: 1_000,
      after: 0,
      parts: [
        [`eve/${device}/${at}/a`, { kind: 'put', value: 'a' }, 0],
        [`eve/shared/${at}`, operation, 0],
        [`eve/${device}/${at}/b`, { kind: 'put', value: 'b' }, 0],
      ],
    })),
  },
  { type: 'ask', id: 1, request: { kind: 'progress', holders: 1, stable: true } },
  { type: 'ask', id: 2, request: { kind: 'conflicts', prefix: 'eve/' } },
  { type: 'ping' },
];

const EDGES = [
  undefined,
  null,
  true,
  false,
  0,
  1,
  -1,
  0.5,
  2 ** 32,
  2 ** 37 - 1,
  2 ** 53 - 1,
  1e308,
  '',
  '=',
  '\ud800',
  'ana/secret',
  'eve/\0',
  '\0barista-mark/',
  '__proto__',
  'total',
  'a#1',
  'k'.repeat(5_000),
  [],
  [[]],
  ['A==='],
  {},
  { kind: 'total', value: 'x' },
  { kind: 'put', value: 'x', expires: 1 },
];

/** Each place of a JSON value, as its container and its name there. */
function placesOf(value) {
  if (typeof value !== 'object' || value === null) return [];
  return Object.keys(value).flatMap((name) => [[value, name], ...placesOf(value[name])]);
}

const position = fc.noBias(fc.nat(1_000_000));
const mutations = fc.array(
  fc.tuple(
    position,
    position,
    fc.oneof(
      { weight: 5, arbitrary: fc.constantFrom(...EDGES) },
      { weight: 1, arbitrary: fc.jsonValue({ maxDepth: 2 }) },
    ),
  ),
  { minLength: 1, maxLength: 2 },
);

/** Replaces values in the messages. The hello and the push have most fields, and get most mutations. */
function mutated(messages, changes) {
  const copy = structuredClone(messages);
  for (const [message, place, value] of changes) {
    const places = placesOf(copy[[0, 0, 2, 2, 2, 2, 3, 4][message % 8]]);
    const [container, name] = places[place % places.length];
    container[name] = structuredClone(value);
  }
  return copy.map((message) => JSON.stringify(message));
}

function outcomeOf(text) {
  try {
    return parseMessage(text).type;
  } catch ({ code }) {
    return code;
  }
}

test('the parser returns a message or a protocol error for any text', async () => {
  const valid = conversation('e'.repeat(24));
  expect(valid.map((message) => outcomeOf(JSON.stringify(message)))).toEqual(valid.map(({ type }) => type));
  const expected = new Set([...valid.map(({ type }) => type), 'outdated', 'ERR_PROTOCOL', 'ERR_VERSION_MISMATCH']);
  await fc.assert(
    fc.property(mutations, position, fc.string({ unit: 'binary', maxLength: 3 }), (changes, at, noise) => {
      for (const text of mutated(valid, changes)) {
        const spliced = text.slice(0, at % text.length) + noise + text.slice((at % text.length) + 1);
        if (!expected.has(outcomeOf(text)) || !expected.has(outcomeOf(spliced))) return false;
      }
      return true;
    }),
    cases(2_000),
  );
  expect(outcomeOf('['.repeat(200_000) + ']'.repeat(200_000))).toBe('ERR_PROTOCOL');
});

test('a mutated connection applies whole writes or none, within its permissions, and disturbs nobody', async () => {
  const world = new World();
  const [server, peer] = await world.cluster('a', 'b');
  const bystander = await world.device([server], { follow: ['ana/'] });
  await bystander.collection('ana/').put('secret', 'of ana');
  await bystander.sync();
  const authorize = (_user, _token, done) =>
    done({ ok: true, value: { user: 'eve', read: ['eve/'], write: ['eve/'], expiresAt: null } });
  let runs = 0;
  const outcomes = new Set();
  await fc.assert(
    fc.property(mutations, async (changes) => {
      const device = `${++runs}`.padStart(24, '0');
      const valid = conversation(device);
      const texts = mutated(valid, changes);
      const replies = [];
      const connection = server.service.connect({ send: (text) => replies.push(text), close: () => {} }, authorize);
      for (const text of texts) {
        connection.receive(text);
        await world.pass(2);
      }
      connection.close();
      expect(replies.filter((text) => /of ana|ERR_INTERNAL/.test(text))).toEqual([]);
      for (const [at, { parts }] of valid[2].writes.entries()) {
        const ends = [parts[0], parts[2]];
        const sent = JSON.stringify(JSON.parse(texts[2]).writes?.[at]?.parts) ?? '';
        if (!ends.every((part) => sent.includes(JSON.stringify(part)))) continue;
        const outcome = ends.map(([key]) => server.get(key) ?? '').join('');
        expect(['', 'ab']).toContain(outcome);
        outcomes.add(outcome);
      }
    }),
    cases(1_000),
  );
  expect([...outcomes].sort()).toEqual(['', 'ab']);
  await world.exchange(server, peer);
  await world.compact([server, peer]);
  expect(peer.core.reader.claimed.seen.missing(server.core.reader.claimed.seen)).toBeNull();
  expect(bystander.net.sent.filter(({ type }) => type === 'hello')).toHaveLength(1);
  await bystander.collection('ana/').put('later', 'works');
  await bystander.sync();
  expect([await bystander.values('ana/'), bystander.problems]).toEqual([{ secret: 'of ana', later: 'works' }, []]);
});
