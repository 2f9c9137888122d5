import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { writeError, writeStartup } from '../../../src/group/postgres/proxy/messages.js';
import { PostgresProxy } from '../../../src/group/postgres/proxy/proxy.js';
import { message } from './sockets.js';

test.each([
  ['PostgreSQL', 'ann', '53300'],
  ['the proxy', 'barista', '28000'],
])('a client that %s refuses leaves no connection, though it sends Terminate', async (_, user, code) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-refused-'));
  const path = join(folder, 'socket');
  const postgres = createServer((socket) => socket.once('data', () => socket.end(writeError('53300', 'full'))));
  const proxy = new PostgresProxy({ socket: path, gate: 'open', primary: null, peers: {} }, {}, SILENT_LOG);
  const accepted = [];
  const note = ({ socket }) => accepted.push(socket);
  subscribe('net.server.socket', note);
  onTestFinished(() => {
    unsubscribe('net.server.socket', note);
    proxy.close();
    postgres.close();
    rmSync(folder, { recursive: true, force: true });
  });
  await once(postgres.listen(path), 'listening');
  const { port } = await proxy.listen({ host: '127.0.0.1', port: 0 });

  const client = connect({ host: '127.0.0.1', port, allowHalfOpen: true });
  client.write(writeStartup(0x30000, new Map([['user', user]])));
  expect(`${await once(client, 'data')}`).toContain(code);
  client.end(message('X'));
  await expect.poll(() => accepted[0].destroyed, { timeout: 10_000 }).toBe(true);
});
