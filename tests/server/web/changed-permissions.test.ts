import { expect, test } from 'vitest';
import { nameStamp } from '../../../src/kv/core/model/write.js';
import { call, deviceAt, eventually, hello, httpServer, socketTo, webReplica } from './site.js';

test('disconnect stops the authorizations of its user that are in progress', async () => {
  const [replica, server, held] = [await webReplica(null), await httpServer(), []];
  let teams = ['a/', 'b/'];
  const authorize = async ({ token }) => {
    const write = teams;
    if (write.length === 2) await new Promise((resolve) => held.push(resolve));
    return { user: token, write };
  };
  const devices = await replica.serveDevices(server, { authorize });
  const device = await deviceAt(server.url, { token: 'ana', follow: ['a/', 'b/'] });
  const puts = [
    call(server.url, '/keys/b/1', { method: 'PUT', token: 'ana' }),
    call(server.url, '/attachments/b/2', { method: 'PUT', token: 'ana', headers: { 'barista-user': 'ana' } }),
    call(server.url, '/keys/b/3', { method: 'PUT', token: 'bo' }),
  ];
  await eventually(() => expect(held).toHaveLength(4));

  teams = ['a/'];
  devices.disconnect('ana');
  for (const release of held) release();
  expect((await Promise.all(puts)).map(({ status }) => status)).toEqual([503, 503, 204]);
  await device.synced();
  expect([device.status.denied, devices.connected]).toEqual([['b/'], 1]);
});

test('the losses of a hello reveal nothing about keys that the user may not read', async () => {
  const replica = await webReplica({ authorize: () => ({ user: 'ana', read: ['own/'] }) });
  const losses = [];
  for (const key of ['own/k', 'secret/k'])
    losses.push([key, nameStamp((await replica.session().put(key, 'v')).stamp), Date.now()]);
  const socket = await socketTo(replica.web);
  await socket.ask(hello({ sync: { follow: ['own/'], loaded: [], cursor: null, losses } }));
  const { retracted } = await eventually(() => socket.messages.find(({ end }) => end).end);
  expect(retracted).toEqual([`${losses[0][1]} own/k`]);
});
