import { expect, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { succeed } from '../../src/base/outcome.js';
import { json } from '../../src/client/session/json-codec.js';
import { Drafts } from '../../src/device/core/drafts.js';
import { memoryStorage } from './memory-storage.js';
import { World } from './world.js';

/* `useField` writes each keystroke as a draft. */

const docs = (device) => device.collection('', json());
const type = async (device, field, count, from = 0) => {
  for (let at = from + 1; at <= from + count; at++) await docs(device).writeDraft('k', 'x'.repeat(at), field);
};
const pushedOf = ({ net }) => net.sent.flatMap(({ writes = [] }) => writes);

/** A server whose hook records each patch, and a device that has the key `k` and is offline. */
async function offline() {
  const judged = [];
  const validate = ([{ operation }], _, done) => {
    judged.push(JSON.parse(new TextDecoder().decode(operation.value)));
    done(succeed(undefined));
  };
  const world = new World({ validate });
  const [a] = await world.cluster('a');
  a.put('k', '{}');
  const ana = await world.device([a]);
  await ana.sync();
  await ana.offline();
  const tab = (options) =>
    world.device([a], { storage: memoryStorage(ana.storage.data), net: { up: false }, ...options });
  return { world, a, ana, judged, tab, value: () => JSON.parse(a.get('k')) };
}

test('a typed text takes a few records, also across a restart', async () => {
  const { world, ana, tab, value } = await offline();
  await type(ana, 'note', 500);
  expect(ana.storage.data.outbox.size).toBeLessThan(12);
  await world.pass(1_000);
  expect(ana.status.pending).toBe(2);
  await ana.close();

  const reopened = await tab();
  await type(reopened, 'note', 500, 500);
  await reopened.sync();
  expect([value().note.length, pushedOf(reopened).length, reopened.problems]).toEqual([1_000, 4, []]);
});

test('any other write is sent, and keeps the draft before it', async () => {
  const { ana, judged } = await offline();
  for (const state of ['new', 'submitted', 'approved']) await docs(ana).merge('k', { state });
  await type(ana, 'note', 20);
  await docs(ana).merge('k', { state: 'closed' });
  await type(ana, 'note', 20, 20);
  await ana.sync();
  expect(judged.map(({ state, note }) => state ?? note.length)).toEqual([
    'new',
    'submitted',
    'approved',
    20,
    'closed',
    40,
  ]);
});

test('a draft that only repeats the last one is written in its place', async () => {
  const { ana, value } = await offline();
  await type(ana, 'note', 20);
  for (let at = 0; at < 20; at++) await docs(ana).writeDraft('k', 'x'.repeat(20), 'note');
  await ana.sync();
  expect(value().note).toHaveLength(20);
});

test('two tabs type in turn into two fields', async () => {
  const { world, ana, tab, value } = await offline();
  const other = await tab({ leads: false });
  for (let at = 0; at < 100; at++) {
    await type(ana, 'roof', 1, at);
    await type(other, 'door', 1, at);
  }
  ana.core.refresh(() => undefined);
  await world.pass(1_000);
  other.core.refresh(() => undefined);
  await world.pass(0);
  const typed = { roof: 'x'.repeat(100), door: 'x'.repeat(100) };
  expect([await docs(other).get('k'), other.status.pending]).toEqual([typed, 4]);
  await ana.sync();
  expect(value()).toEqual(typed);
});

test.each(['the same tab', 'another tab that syncs too'])('%s keeps a draft whose push got no reply', async (who) => {
  const { world, ana, tab, value } = await offline();
  const typist = who === 'the same tab' ? ana : await tab();
  await type(typist, 'note', 20);
  ana.net.drops = ({ type }) => type !== 'welcome';
  ana.net.up = true;
  ana.core.wake();
  await world.pass(100);
  await ana.offline();
  const sent = pushedOf(ana).map(({ number }) => number);
  expect(value().note).toHaveLength(20);

  await type(typist, 'note', 50, 20);
  await world.pass(1_000);
  expect([...ana.storage.data.outbox.keys()]).toEqual(expect.arrayContaining(sent));
  ana.net.drops = () => false;
  await ana.sync();
  expect([value().note.length, ana.problems]).toEqual([70, []]);
});

test('a full storage uploads its drafts, and keeps them afterwards', async () => {
  const { world, ana, value } = await offline();
  await type(ana, 'note', 21);
  ana.storage.fails = new BaristaError('ERR_STORAGE', 'the disk is full');
  ana.net.up = true;
  ana.core.wake();
  await world.pass(100);
  expect(value().note).toHaveLength(21);

  await ana.offline();
  ana.storage.fails = null;
  await type(ana, 'note', 20, 21);
  await world.pass(1_000);
  expect(ana.storage.data.outbox.has(21)).toBe(true);
  await ana.sync();
  expect([value().note.length, ana.problems]).toEqual([41, []]);
});

test('the last keystroke wins on a link that is slower than the typist', async () => {
  const { world, ana, value } = await offline();
  await ana.sync();
  for (let at = 0; at < 200; at++) {
    await type(ana, 'note', 1, at);
    if (at % 25 === 0) await world.pass(1);
  }
  await ana.sync();
  expect([value().note.length, ana.problems]).toEqual([200, []]);
  expect(pushedOf(ana).length).toBeLessThan(100);
});

test('a copy of the storage may send a draft that the original has dropped', async () => {
  const { world, a, ana, tab, value } = await offline();
  await type(ana, 'note', 3);
  const copied = structuredClone(ana.storage.data);
  await type(ana, 'note', 30, 3);
  await world.pass(1_000);
  expect(ana.storage.data.outbox.has(3)).toBe(false);
  await (await world.device([a], { storage: memoryStorage(copied) })).sync();

  await ana.sync();
  await ana.close();
  expect([value().note.length, (await tab()).problems]).toEqual([33, []]);
});

test('a draft does not replace that of the same field under another key', async () => {
  const { a, ana, value } = await offline();
  await docs(ana).put('other', {});
  await type(ana, 'note', 20);
  await docs(ana).writeDraft('other', 'y', 'note');
  await ana.sync();
  expect([value().note, JSON.parse(a.get('other')).note]).toEqual(['x'.repeat(20), 'y']);
});

test('drafts may be sent although a full storage cannot record that', () => {
  const update = () => {
    throw new BaristaError('ERR_STORAGE', 'the disk is full');
  };
  const outbox = { highest: 1, after: () => [{ number: 1, draft: 'note', parts: [['k']] }] };
  const drafts = new Drafts({ meta: { store: 'pad', mark: 0, first: 1 }, outbox, update });
  expect(drafts.sendable).toBe(0);
  drafts.release().next();
  expect(drafts.sendable).toBe(1);
});
