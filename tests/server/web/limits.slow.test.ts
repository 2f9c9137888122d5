import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { MESSAGE_BYTES_MAX } from '../../../src/device/protocol/limits.js';
import { PENDING_BYTES_MAX, PENDING_MAX } from '../../../src/server/web/limits.js';
import { call, deviceAt, eventually, hello, socketTo, webReplica } from './site.js';

/** A replica with a device. `check` asserts that the device still writes, and has never lost its connection. */
async function withBystander(options) {
  const replica = await webReplica(options);
  const device = await deviceAt(replica.web, { user: 'bob' });
  await device.synced();
  const links = new Set();
  device.subscribe(() => links.add(device.status.link));
  const check = async () => {
    await (await device.counters('').increment('n')).accepted();
    expect([...links]).toEqual(['online']);
  };
  return { url: replica.web, check };
}

test('malformed and oversized messages end only their own connection', async () => {
  const { url, check } = await withBystander();
  for (const [message, code] of [
    ['{', 'ERR_PROTOCOL'],
    [Buffer.from('{}'), 'ERR_PROTOCOL'],
    ['{"type":"ping"}', 'ERR_PROTOCOL'],
    [JSON.stringify(hello({ version: 2 })), 'ERR_VERSION_MISMATCH'],
  ]) {
    const socket = await socketTo(url);
    socket.send(message);
    await socket.closed;
    expect(socket.messages).toMatchObject([{ type: 'error', error: { code } }]);
  }
  const body = 'x'.repeat(MESSAGE_BYTES_MAX + 1);
  const socket = await socketTo(url);
  socket.send(body);
  expect(await socket.closed).toBe(1009);
  const { channel } = (await call(url, '/device/open', { method: 'POST' })).json;
  const headers = { 'barista-channel': `${channel} 0`, connection: 'keep-alive' };
  expect((await call(url, '/device/send', { method: 'POST', headers, body })).error.code).toBe('ERR_FRAME_TOO_LARGE');
  await check();
});

test('a device beyond the limit is told so, and gets in when there is room', async () => {
  const { url, check } = await withBystander({ devicesMax: 2 });
  const second = await socketTo(url);
  expect((await second.ask(hello())).type).toBe('welcome');
  const third = await deviceAt(url);
  await eventually(() => expect(third.status.error?.code).toBe('ERR_OVERLOADED'));
  second.close();
  await (await third.collection('').put('k', 'v')).accepted();
  await check();
});

test('one user cannot take all places', async () => {
  const { url, check } = await withBystander({ devicesMax: 4 });
  const sockets = await Promise.all([1, 2, 3, 4].map(() => socketTo(url)));
  const replies = [];
  for (const socket of sockets) replies.push((await socket.ask(hello())).type);
  expect(replies).toEqual(['welcome', 'welcome', 'welcome', 'error']);
  expect((await (await socketTo(url)).ask(hello({ user: 'cleo' }))).type).toBe('welcome');
  await sockets[0].closed;
  await check();
});

test('unfinished messages of unauthenticated connections have a memory limit', async () => {
  const { url, check } = await withBystander();
  const part = 'x'.repeat(MESSAGE_BYTES_MAX - 1024);
  const fitting = Math.floor(PENDING_BYTES_MAX / part.length);
  const sockets = await Promise.all(Array.from({ length: fitting + 2 }, () => socketTo(url)));
  for (const socket of sockets) socket.send(part, { fin: false });
  await eventually(() =>
    expect(sockets.filter((socket) => socket.readyState === socket.OPEN).length).toBeLessThanOrEqual(fitting),
  );
  await check();
});

test('connections that never authenticate do not lock devices out', async () => {
  const { url, check } = await withBystander();
  const first = await socketTo(url);
  for (let n = 1; n < PENDING_MAX; n++) await call(url, '/device/open', { method: 'POST' });
  const late = await deviceAt(url);
  await (await late.collection('').put('k', 'v')).accepted();
  await first.closed;
  await check();
});

test('a request that breaks off writes nothing', async () => {
  const { url, check } = await withBystander();
  const socket = connect(new URL(url).port, '127.0.0.1').resume();
  onTestFinished(() => socket.destroy());
  socket.end('PUT /keys/half HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\nhalf');
  await once(socket, 'close');
  await check();
  expect((await call(url, '/keys/half')).status).toBe(404);
});
