import { rmSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { json } from '../../../src/client/session/json-codec.js';
import { memoryStorage } from '../../device/memory-storage.js';
import { deviceAt, dialWith, eventually, scratch, webReplica } from './site.js';

const authorize = ({ user }) => ({ user, write: [''] });
const portOf = (replica) => Number(new URL(replica.web).port);
const valuesOf = async (store) =>
  Object.fromEntries((await store.collection('').scan().toArray()).map(({ key, value }) => [key, value]));

const dialWithHeaders = (headers) =>
  dialWith(
    class extends WebSocket {
      constructor(url) {
        super(url, { headers });
      }
    },
    fetch,
  );
const PROXIED = dialWithHeaders({ 'x-forwarded-for': '192.0.2.1' });

/** Waits until the stores agree on these values, and no device has a pending write or a problem. */
async function expectAll(replica, devices, values) {
  for (const device of devices) device.reconnect();
  for (const store of [replica.session(), ...devices])
    await eventually(async () => expect(await valuesOf(store)).toEqual(values));
  for (const device of devices) await device.synced();
  expect(devices.flatMap(({ problems }) => problems)).toEqual([]);
}

describe.each([
  ['in memory', () => ({})],
  ['in memory, with a logical clock', () => ({ clock: 'logical' })],
  ['with another directory', () => ({ dataDir: scratch() })],
])('after a development server restarts %s', (_, optionsOf) => {
  test('devices show its data, and their writes count once, also after a second restart', async () => {
    const first = await webReplica({ authorize }, optionsOf());
    const restart = () => webReplica({ authorize, listen: portOf(first) }, optionsOf());
    for (const key of ['menu', 'gone', 'edited']) await first.session().put(key, 'old');
    const storage = memoryStorage();
    const [ana, idle] = [await deviceAt(first.web), await deviceAt(first.web)];
    const closed = await deviceAt(first.web, { user: 'ben', storage });
    for (const device of [ana, closed]) await device.counters('').increment('sold');
    await ana.collection('', json()).put('order', { a: 1 });
    for (const device of [ana, closed, idle]) await device.synced();
    await first.close();
    for (const device of [ana, closed]) await device.counters('').increment('sold', 10);
    await ana.collection('', json()).merge('order', { b: 2 }, { create: false });
    await closed.collection('').put('edited', 'pending');
    await closed.close();

    const second = await restart();
    await second.session().put('menu', 'new');
    const devices = [ana, idle, await deviceAt(first.web, { user: 'ben', storage })];
    const own = { sold: '22', order: '{"a":1,"b":2}', edited: 'pending' };
    await expectAll(second, devices, { ...own, menu: 'new' });
    await second.close();
    await expectAll(await restart(), devices, own);
  });
});

test('a pending put that loses to the new seed data is listed', async () => {
  const first = await webReplica();
  const device = await deviceAt(first.web);
  await first.session().put('menu', 'old');
  await eventually(async () => expect(await valuesOf(device)).toEqual({ menu: 'old' }));
  device.pause();
  await device.collection('').put('menu', 'mine');
  await first.close();
  await new Promise((resolve) => setTimeout(resolve, 200));
  const second = await webReplica({ listen: portOf(first) });
  await second.session().put('menu', 'seed');
  device.resume();
  await device.synced();
  expect(device.problems).toMatchObject([{ kind: 'lost', writes: [{ key: 'menu', value: 'mine' }] }]);
});

test('a device names the restart if the directory of a running server is deleted, and then recovers', async () => {
  const dataDir = scratch();
  const first = await webReplica({}, { dataDir });
  const device = await deviceAt(first.web);
  await (await device.counters('').increment('sold')).accepted();
  rmSync(dataDir, { recursive: true });
  await eventually(async () => expect((await first.status()).notices).toHaveLength(1));
  await device.counters('').increment('sold');
  await eventually(() => expect(device.status.error?.message).toContain('until it is restarted'));
  await first.close();
  await expectAll(await webReplica({ listen: portOf(first) }, { dataDir }), [device], { sold: '2' });
});

test('devices recover after a whole cluster restarts in memory, also through a proxy', async () => {
  const start = async (listen) => {
    const peer = await webReplica(null, { id: 'peer', listen: 0 });
    const hub = await webReplica({ authorize, listen }, { listen: 0, peers: [`127.0.0.1:${peer.address.port}`] });
    return { peer, hub };
  };
  const first = await start(0);
  await (await first.peer.session().put('menu', 'old')).replicated(2);
  const device = await deviceAt(first.hub.web, { dial: PROXIED });
  await device.collection('').put('own', 'kept');
  await device.synced();
  for (const replica of Object.values(first)) await replica.close();
  await expectAll((await start(portOf(first.hub))).hub, [device], { own: 'kept' });
});

test.each([
  ['behind a proxy', { dial: PROXIED }, {}],
  ['in a public page', { dial: dialWithHeaders({ origin: 'https://app.example' }) }, { origins: ['*'] }],
  ['of a server that forbids rewinding', {}, { rewind: false }],
])('a device %s keeps its state, and its advice works', async (_, options, access) => {
  const web = { authorize, ...access };
  const first = await webReplica(web);
  await first.session().put('menu', 'old');
  const device = await deviceAt(first.web, options);
  await device.synced();
  await first.close();
  const [listen, again] = [portOf(first), { dataDir: scratch() }];
  const second = await webReplica({ ...web, listen }, again);
  device.reconnect();
  await eventually(() => expect(device.status.link).toBe('behind'));
  expect(device.status.error.advice).toContain('rewind: true');
  await device.collection('').put('own', 'kept');
  expect(await valuesOf(device)).toEqual({ menu: 'old', own: 'kept' });
  await second.close();
  await expectAll(await webReplica({ ...web, listen, rewind: true }, again), [device], { own: 'kept' });
});
