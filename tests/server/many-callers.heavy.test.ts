import { Server } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SILENT_LOG } from '../../src/base/log.js';
import { promised } from '../../src/base/outcome.js';
import { BaristaSql } from '../../src/gateways/barista-sql/service.js';
import { Session } from '../../src/gateways/barista-sql/session.js';
import { PostgresProxy } from '../../src/group/postgres/proxy/proxy.js';
import { Turns } from '../../src/net/turns.js';
import { METHODS } from '../../src/rpc/services.js';
import { World } from '../device/world.js';
import { memoryService } from '../rpc/memory-service.js';
import { startServer } from '../rpc/replica.js';
import { callFrame } from '../rpc/wire.js';
import { call, webReplica } from './web/site.js';

/* Limits in the thousands. Streams stand in for sockets, of which a process may not have so many. */

/** Returns a function that hands streams to the last server that has begun to listen. */
function connecting() {
  const listen = vi.spyOn(Server.prototype, 'listen');
  const sockets = [];
  onTestFinished(() => {
    listen.mockRestore();
    for (const socket of sockets) socket.destroy();
  });
  return (count) => {
    while (sockets.length < count) {
      const socket = Object.assign(new PassThrough(), {
        remotePort: sockets.length,
        setNoDelay() {},
        setTimeout() {},
        setKeepAlive() {},
      });
      sockets.push(socket);
      listen.mock.contexts.at(-1).emit('connection', socket);
    }
    return sockets;
  };
}

test("PostgreSQL's proxy has at most 5,000 connections", async () => {
  const connect = connecting();
  const proxy = new PostgresProxy({ socket: 'unused', gate: 'open', primary: null, peers: {} }, {}, SILENT_LOG);
  onTestFinished(() => proxy.close());
  await proxy.listen({ host: '127.0.0.1', port: 0 });
  expect(`${connect(5_001).at(-1).read()}`).toContain('the limit is 5000');
});

test('a web connection that becomes idle closes the oldest of 4,096 others', async () => {
  const connect = connecting();
  let idle = [];
  const authorize = () => {
    idle = connect(4_096);
    return { user: 'ana', read: [''] };
  };
  const hub = await webReplica({ authorize });
  await call(hub.web, '/keys', { headers: { connection: 'keep-alive' } });
  await expect.poll(() => idle.slice(0, 2).map(({ destroyed }) => destroyed)).toEqual([true, false]);
});

test('a connection that waits for its turn is read no further than 256 KiB', async () => {
  const connect = connecting();
  const spies = [
    vi.spyOn(Turns.prototype, 'mayContinue').mockReturnValue(false),
    vi.spyOn(Turns.prototype, 'wait').mockReturnValue(),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
  await startServer({ service: memoryService() });
  const [socket] = connect(1);
  socket.write = () => true;
  const calls = Buffer.concat(Array(3_000).fill(callFrame(METHODS.get, { key: 'k', needs: null })));
  let sent = 0;
  for (; sent < 2 ** 21 && !socket.isPaused(); sent += calls.length) socket.emit('data', calls);
  expect(sent).toBeGreaterThan(256 * 1_024);
  expect(sent).toBeLessThan(256 * 1_024 + 3 * calls.length);
});

test('the gateway of Barista SQL keeps the passwords of at most 10,000 sessions', async () => {
  const passwords = [];
  const spies = [
    vi.spyOn(Session.prototype, 'open').mockResolvedValue(),
    vi.spyOn(Session.prototype, 'call').mockImplementation(async function () {
      passwords.push(this.login.password);
    }),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
  const service = new BaristaSql({ reachedAt: async () => 'here' });
  const connectionOf = (at) => ({ client_id: `c${at}`, user: 'ann', database: 'shop' });
  for (let at = 0; at <= 10_000; at++)
    await service.answer({ name: 'open_connection', params: { ...connectionOf(at), password: 'secret' } }, false);
  for (const at of [1, 0])
    await service.answer({ name: 'begin_txn', connection: connectionOf(at), query: '', parameters: [] }, false);
  expect(passwords).toEqual(['secret', null]);
});

test('one digest covers at most about 65,536 keys', async () => {
  const world = new World();
  const a = world.server('a');
  const keyOf = (at) => `${100_000 + at}`;
  for (let at = 0; at < 70_000; at++) a.put(keyOf(at), 'x');
  const request = { after: null, upTo: null, ends: [], keysMax: 1_000, asOf: 0 };
  const { ranges } = await world.until(promised((done) => a.driver.digest(request, done)));
  expect(ranges.length).toBeLessThan(69);
});
