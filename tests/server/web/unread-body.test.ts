import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DISCARD_MS, DISCARDS_MAX } from '../../../src/server/web/limits.js';
import { JWT, webReplica } from './site.js';

/** Sends the headers of an upload without a token, and waits for the refusal. `whenClosed` resolves to true after an error. */
async function refusedUpload({ web }, bytes, connection = 'close') {
  const socket = connect({ host: '127.0.0.1', port: Number(new URL(web).port) }).on('error', () => {});
  onTestFinished(() => void socket.destroy());
  const closed = new Promise((resolve) => socket.on('close', resolve));
  socket.write(`PUT /keys/k HTTP/1.1\r\nhost: localhost\r\nconnection: ${connection}\r\n`);
  socket.write(`content-length: ${bytes}\r\n\r\n`);
  expect(`${await once(socket, 'data')}`).toMatch(/^HTTP\/1.1 401 /);
  return Object.assign(socket.resume(), { whenClosed: closed });
}

test('a refusal is sent at once, and the connection closes only after the body', async () => {
  const socket = await refusedUpload(await webReplica({ jwt: JWT }), 20e6);
  expect((await new Promise((resolve) => socket.write(Buffer.alloc(20e6), resolve))) ?? null).toBeNull();
  expect(await socket.whenClosed).toBe(false);
});

test('a connection with keep-alive serves the request that follows a refused body', async () => {
  const socket = await refusedUpload(await webReplica({ jwt: JWT }), 3, 'keep-alive');
  let received = '';
  socket.on('data', (data) => (received += data));
  socket.write('abcGET /nothing HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n');
  await socket.whenClosed;
  expect(received).toContain('HTTP/1.1 404 ');
});

test('a refused body is discarded only for a limited time', async () => {
  const replica = await webReplica({ jwt: JWT });
  const timers = vi.spyOn(globalThis, 'setTimeout');
  onTestFinished(() => timers.mockRestore());
  const socket = await refusedUpload(replica, 1e12, 'keep-alive');
  const [expire] = timers.mock.calls.findLast(([, ms]) => ms === DISCARD_MS);
  expire();
  await socket.whenClosed;
  expect(socket.destroyed).toBe(true);
});

test('too many refused bodies close the oldest connection', async () => {
  const replica = await webReplica({ jwt: JWT });
  // The time limit would close it too.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => vi.useRealTimers());
  const sockets = [];
  for (let n = 0; n <= DISCARDS_MAX; n++) sockets.push(await refusedUpload(replica, 1));
  await sockets[0].whenClosed;
  expect(sockets.filter(({ destroyed }) => destroyed)).toHaveLength(1);
});
