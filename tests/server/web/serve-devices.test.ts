import { once } from 'node:events';
import { Agent } from 'node:http';
import { describe, expect, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { call, deviceAt, dialWith, eventually, hello, httpServer, socketTo, webReplica } from './site.js';

const authorize = ({ token }) => token === 'good' && { user: 'ana', write: ['ana/'] };

test('the program keeps its routes and WebSockets, whenever it adds them', async () => {
  const replica = await webReplica(null);
  const server = await httpServer((request, response) => response.end(`own ${request.url}`));
  const served = await replica.serveDevices(server, { path: '/sync', authorize });
  const h2c = { headers: { connection: 'Upgrade', upgrade: 'h2c' } };
  expect((await call(server.url, '/page', h2c)).text).toBe('own /page');
  // This server closes the sockets of all other paths.
  new WebSocketServer({ server, path: '/reload' }).on('connection', (socket) => socket.close(1000, 'own'));
  const device = await deviceAt(`${server.url}/sync`, { token: 'good', follow: ['ana/'] });
  await (await device.collection('ana/').put('k', 'v')).accepted();
  expect(`${(await once(new WebSocket(`${server.url.replace('http', 'ws')}/reload`), 'close'))[1]}`).toBe('own');
  expect((await call(server.url, '/sync/keys/ana/k', { token: 'good', ...h2c })).text).toBe('v');
  for (const path of ['/keys/k', '/sync/keysmith', '/synchronous'])
    expect((await call(server.url, path)).text).toBe(`own ${path}`);
  expect(served.connected).toBe(1);
  await replica.close();
  expect([served.connected, (await call(server.url, '/sync/keys')).text]).toEqual([0, 'own /sync/keys']);
});

test('disconnect applies changed permissions', async () => {
  const replica = await webReplica(null);
  const server = await httpServer();
  let read = ['a/', 'b/'];
  const served = await replica.serveDevices(server, { authorize: async ({ user }) => ({ user, read }) });
  const device = await deviceAt(server.url, { follow: read });
  await device.synced();
  read = ['a/'];
  served.disconnect('ana');
  await eventually(() => expect(device.status.denied).toEqual(['b/']));
});

test.each([
  ['ERR_DENIED', () => null],
  ['ERR_DENIED', () => ({ user: 'bob' })],
  ['ERR_DENIED', () => ({ user: 'ana', expiresAt: 1 })],
  ['ERR_CONN', () => true],
  ['ERR_CONN', () => ({ user: 'ana', read: 'password' })],
  ['ERR_CONN', () => Promise.reject(new Error('password'))],
  ['ERR_CONN', () => new Promise(() => {})],
])('%s follows from the hook %s', async (code, hook) => {
  const replica = await webReplica({ authorize: hook, hookTimeoutMs: 20 });
  const socket = await socketTo(replica.web);
  expect(await socket.ask(hello())).toEqual({
    type: 'error',
    error: { code, message: expect.not.stringContaining('password') },
  });
  await socket.closed;
});

test('invalid arguments are rejected', async () => {
  const replica = await webReplica(null);
  const server = await httpServer();
  for (const words of [
    [() => {}],
    [server, { path: 'sync' }],
    [server, { authorise: authorize }],
    [server, { authorize, open: true }],
    [server, { open: 'false' }],
  ]) {
    await expect(replica.serveDevices(...words)).rejects.toMatchObject({ code: 'ERR_OPTION' });
  }
  await expect(webReplica({ listen: server.address().port })).rejects.toMatchObject({ code: 'ERR_PORT_IN_USE' });
  await replica.close();
  await expect(replica.serveDevices(server)).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});

describe('a closing server', () => {
  class Blocked {
    constructor() {
      throw new Error('blocked');
    }
  }
  const closed = (server) => new Promise((resolve) => server.close(resolve));

  test.each([
    ['a WebSocket', undefined],
    ['polls', dialWith(Blocked, fetch)],
  ])('ends %s, and serves the device again once it listens', async (_, dial) => {
    const [replica, server] = [
      await webReplica(null),
      await httpServer((_, response) => response.writeHead(404, { connection: 'close' }).end()),
    ];
    const { port } = server.address();
    const mounts = [await replica.serveDevices(server), await replica.serveDevices(server, { path: '/other' })];
    const devices = [await deviceAt(server.url, { dial }), await deviceAt(`${server.url}/other`, { dial })];
    for (const device of devices) await device.synced();
    await closed(server);
    expect(mounts.map(({ connected }) => connected)).toEqual([0, 0]);
    const write = await devices[0].collection('').put('k', 'v');
    await once(server.listen(port, '127.0.0.1'), 'listening');
    await write.accepted();
    await replica.close();
    await closed(server);
  });

  test('refuses a device on a connection that was busy, and closes that', async () => {
    const [replica, held] = [await webReplica(null), []];
    const server = await httpServer((_, response) => held.push(response));
    await replica.serveDevices(server);
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const page = call(server.url, '/page', { agent });
    await eventually(() => expect(held).toHaveLength(1));
    const closing = closed(server);
    const opening = call(server.url, '/device/open', { method: 'POST', agent });
    held[0].end('whole');
    expect((await page).text).toBe('whole');
    expect(await opening).toMatchObject({ status: 503, headers: { connection: 'close' } });
    await closing;
  });

  test('ends sockets that have sent no hello, also in closeAllConnections', async () => {
    const [replica, server] = [await webReplica(null), await httpServer()];
    const methods = [server.close, server.closeAllConnections];
    const devices = await replica.serveDevices(server);
    for (const end of [() => server.closeAllConnections(), () => server[Symbol.asyncDispose]()]) {
      const socket = await socketTo(server.url);
      await Promise.all([end(), socket.closed]);
    }
    devices.close();
    expect([server.close, server.closeAllConnections]).toEqual(methods);
  });
});
