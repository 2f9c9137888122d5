import { expect, test } from 'vitest';
import { dismissal } from '../../src/kv/machine/kv-conflicts.js';
import { World } from './world.js';

const RECORD = '\u0000hub/secret';

/** Two servers, and a device of the first that may read every key. `heard` has the messages that it was sent. */
async function site() {
  const world = new World();
  const [a, b] = await world.cluster('a', 'b');
  const heard = [];
  const drops = (message) => heard.push(JSON.stringify(message)) < 0;
  const pad = await world.device([a], { net: { drops } });
  await pad.sync();
  return { world, a, b, pad, heard };
}

test('a device is not sent a reserved key that changes while it is connected', async () => {
  const { a, pad, heard } = await site();
  for (const key of [RECORD, 'menu/tea']) a.put(key, '2');
  await pad.sync();
  expect(heard.join()).toContain('menu/tea');
  expect(heard.join()).not.toContain('secret');
});

test('a device lists no conflict on a reserved key', async () => {
  const { world, a, b, pad } = await site();
  for (const server of [a, b]) for (const key of [RECORD, 'menu/tea']) server.put(key, server.id);
  await world.exchange(a, b);
  const conflicts = await world.until(pad.collection('').conflicts());
  expect(conflicts.map(({ key }) => key)).toEqual(['menu/tea']);
});

test('a device that names a loss on a reserved key does not learn its outcome', async () => {
  const { world, a, pad } = await site();
  const keys = [RECORD, 'menu/tea'];
  const hello = pad.net.sent.find(({ type }) => type === 'hello');
  const losses = keys.map((key) => [key, '1@b#1', Date.now()]);
  for (const key of keys) a.put(key, '2');
  for (const key of keys) a.apply(key, dismissal('1@b#1'));
  const heard = [];
  const connection = a.service.connect({ send: (text) => heard.push(JSON.parse(text)), close: () => {} }, a.authorize);
  connection.receive(JSON.stringify({ ...hello, sync: { ...hello.sync, losses } }));
  await world.pass(1_000);
  expect(heard.flatMap(({ end }) => end?.retracted ?? [])).toEqual(['1@b#1 menu/tea']);
});

test('a device that was offline is not told that a reserved key was deleted', async () => {
  const { world, a, b, pad, heard } = await site();
  for (const key of [RECORD, 'menu/tea']) a.put(key, '2');
  await pad.sync();
  await pad.offline();
  for (const key of [RECORD, 'menu/tea']) a.put(key, null);
  await world.compact([a, b]);
  // After a restart, the server knows no recent changes, and walks the keys.
  world.server('a', a.storage);
  await pad.sync();
  expect(await pad.values()).toEqual({});
  expect(heard.join()).not.toContain('secret');
});
