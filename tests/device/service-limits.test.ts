import { expect, test } from 'vitest';
import { parseMessage } from '../../src/device/service/parse.js';
import { Suspects } from '../../src/device/service/suspects.js';
import { MINUTE, World } from './world.js';

/* The limits of a server, against a device that does not observe them itself. */

const MIB = 2 ** 20;
const times = (length, make) => Array.from({ length }, (_, at) => make(at));
const HELLO = { type: 'hello', version: 1, user: 'ana', device: 'a'.repeat(24), writers: [['a'.repeat(12), 0]] };
const SYNC = { resumes: true, follow: [''], loaded: [], cursor: null };
const putting = (key, value = 'x') => [key, { kind: 'put', value }, 0];

/** A welcomed connection, and the messages that it gets. `prepare` sets up the servers. */
async function welcomed({ prepare = (_servers) => {}, sync = undefined, ...options } = {}) {
  const world = new World(options);
  const [a, b] = await world.cluster('a', 'b');
  await prepare({ world, a, b });
  const heard = [];
  const connection = a.service.connect({ send: (text) => heard.push(JSON.parse(text)), close: () => {} }, a.authorize);
  const send = (message) => connection.receive(JSON.stringify(message));
  send({ ...HELLO, sync });
  await world.pass(1_000);
  const { mark } = heard[0];
  const push = (batches, more = {}) => {
    const writes = batches.map((parts, at) => ({ number: at + 1, tag: 1, made: 0, after: 0, parts, ...more }));
    send({ type: 'push', after: [mark.number, mark.tag], heard: 0, authorized: writes.length, writes });
  };
  const errors = () => heard.flatMap(({ error }) => error?.code ?? []);
  return { world, a, heard, send, push, errors };
}

test.each([
  ['a token of 16 KiB', 16 * 1_024, (length) => ({ ...HELLO, token: 'x'.repeat(length) })],
  ['256 prefixes', 256, (count) => ({ ...HELLO, sync: { ...SYNC, follow: times(count, (at) => `${at}/`) } })],
  ['8 MiB', 8 * MIB - 24, (length) => ({ type: 'ping', pad: 'x'.repeat(length) })],
])('a message has at most %s', (_, max, messageOf) => {
  parseMessage(JSON.stringify(messageOf(max)));
  expect(() => parseMessage(JSON.stringify(messageOf(max + 1)))).toThrow();
});

test('a connection names at most 131,072 writers', async () => {
  const { send, errors } = await welcomed();
  const writer = (number) => ['b'.repeat(12), number];
  send({ type: 'writers', writers: times(131_071, (at) => writer(at + 1)) });
  expect(errors()).toEqual([]);
  send({ type: 'writers', writers: [writer(131_072)] });
  expect(errors()).toEqual(['ERR_PROTOCOL']);
});

test('a connection ends when its token expires', async () => {
  const prepare = ({ a }) => Object.assign(a.grant, { expiresAt: Date.now() + 0.1 * MINUTE });
  const { world, send, errors } = await welcomed({ prepare });
  send({ type: 'ping' });
  expect(errors()).toEqual([]);
  await world.pass(0.1 * MINUTE);
  send({ type: 'ping' });
  expect(errors()).toEqual(['ERR_DENIED']);
});

test('at most 8 requests are in flight', async () => {
  const { world, heard, send, push } = await welcomed();
  push([[putting('k')]]);
  await world.pass(10);
  for (let id = 1; id <= 9; id++) send({ type: 'ask', id, request: { kind: 'progress', holders: 2, stable: false } });
  expect(heard.filter(({ type }) => type === 'answer')).toMatchObject([{ id: 9, error: { code: 'ERR_OVERLOADED' } }]);
});

test.each([
  ['48 pushes', 48, 'x'],
  ['8 MiB of pushes', 9, 'x'.repeat(1_000_000)],
])('at most %s wait for their replies', async (_, max, value) => {
  const { push, errors } = await welcomed({ validate: () => {} });
  for (let count = 0; count < max; count++) push([[putting('k', value)]]);
  expect(errors()).toEqual([]);
  push([[putting('k', value)]]);
  expect(errors()).toEqual(['ERR_PROTOCOL']);
});

test.each([
  ['a key of more than 4 KiB', [putting('k'.repeat(4_097))], 'ERR_INVALID_KEY'],
  ['more than 128 operations', times(129, (at) => putting(`k${at}`)), 'ERR_BATCH'],
])('a write with %s is refused for good', async (_, parts, code) => {
  const { world, heard, push } = await welcomed({ sync: SYNC });
  push([parts]);
  await world.pass(1_000);
  expect(heard.findLast(({ end }) => end).end.refused).toEqual([[1, code, expect.any(String)]]);
});

test('at most 16 refusals wait for the device to hear of them', async () => {
  const { world, heard, push } = await welcomed({ prepare: ({ a }) => Object.assign(a.grant, { write: [] }) });
  push(times(20, () => [putting('k')]));
  await world.pass(1_000);
  expect(heard.at(-1)).toMatchObject({ mark: { number: 16 }, error: expect.anything() });
});

test('and so do at most 16 warnings that a write was sent again out of order', async () => {
  const adding = { kind: 'setAdd', member: 'tea' };
  const { world, heard, push } = await welcomed({ prepare: ({ a }) => a.apply('menu', adding) });
  push(
    times(20, () => [['menu', adding, 2 ** 52]]),
    { again: true },
  );
  await world.pass(1_000);
  expect(heard.at(-1)).toMatchObject({ mark: { number: 16 }, error: expect.anything() });
});

test.each([
  ['1,000 conflicts', 1_001, 1, 1_000],
  ['about 1 MiB', 4, 600_000, 2],
])('an answer has at most %s', async (_, count, length, expected) => {
  const prepare = ({ world, a, b }) => {
    for (const server of [a, b]) for (let at = 0; at < count; at++) server.put(`k${at}`, server.id.repeat(length));
    return world.exchange(a, b);
  };
  const { world, heard, send } = await welcomed({ prepare });
  send({ type: 'ask', id: 1, request: { kind: 'conflicts', prefix: '' } });
  await world.pass(1_000);
  const { conflicts, more } = heard.at(-1).value;
  expect([conflicts.length, more]).toEqual([expected, true]);
});

test('the form of a user who may not read the key is not kept, since its outcome would depend on the value', async () => {
  const fitWith = async (read) => {
    const { world, a, push } = await welcomed({ prepare: ({ a }) => Object.assign(a.grant, { read }) });
    const form = { edited: '{"a":{"b":1,"c":2}}', whole: ['/a'] };
    push([[['k', { kind: 'merge', procedure: 'json-merge-patch@1', value: '{"a":{"b":1}}', form }, 0]]]);
    await world.pass(1_000);
    return [...a.core.log(null)].find(({ key }) => key === 'k').operation.fit;
  };
  expect([await fitWith(['']), await fitWith([])]).toEqual([expect.anything(), undefined]);
});

test('the total of a first download counts no reserved key', async () => {
  const prepare = ({ a }) => {
    for (const key of ['\u0000hub/secret', 'k1', 'k2']) a.put(key, 'x');
  };
  const { heard } = await welcomed({ prepare, sync: SYNC });
  expect(heard.flatMap(({ total }) => total ?? [])).toEqual([2]);
});

test.each([
  ['65,536 keys that it follows', [''], 1, 65_536],
  ['256 other keys, once they were examined', [], 2, 256],
])('a connection remembers at most %s', (_, followed, takes, max) => {
  const suspects = new Suspects(followed, [], []);
  for (let at = 0; at <= max; at++) suspects.add(`k${at}`);
  expect(times(takes, () => suspects.take().size).at(-1)).toBe(max);
});
