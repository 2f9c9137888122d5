import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SignJWT } from 'jose';
import { onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { dialThrough } from '../../../src/device/node/dial.js';
import { openOn } from '../../../src/device/open.js';
import { PORTABLE_DEFLATE } from '../../../src/device/portable-deflate.js';
import { dialWith as dialOn } from '../../../src/device/transport.js';
import { openReplica } from '../../../src/server/library.js';
import { memoryStorage } from '../../device/memory-storage.js';

export const SECRET = 'a secret of at least thirty-two bytes';
export const JWT = { secret: SECRET, read: ['menu/'], write: ['user/{sub}/'] };

/** The transport of a page. */
export const dialWith = (WebSocket, fetch) => dialOn(WebSocket, fetch, PORTABLE_DEFLATE);

export const eventually = (check) => vi.waitFor(check, { timeout: 60_000, interval: 10 });

export function scratch() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-web-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

export function tokenOf(claims, { key = Buffer.from(SECRET), alg = 'HS256', kid } = {}) {
  const exp = Math.floor(Date.now() / 1_000) + 3_600;
  return new SignJWT({ exp, ...claims }).setProtectedHeader({ alg, kid }).sign(key);
}

/** Opens a replica with a web port. `warnings` collects its log. */
export async function webReplica(web = {}, more = {}) {
  const warnings = [];
  const log = { info: () => {}, warn: (_, message) => warnings.push(message) };
  const replica = await openReplica({ id: 'hub', log, ...(web && { web: { listen: 0, ...web } }), ...more });
  onTestFinished(() => replica.close());
  const stored = async (key) => (await replica.session().get(key)).value;
  return Object.assign(replica, { warnings, stored });
}

export async function deviceAt(server, { dial = dialThrough(undefined), ...options } = {}) {
  const platform = { dial, start: ({ core }) => core.lead(true) };
  const defaults = { name: 'pad', user: 'ana', servers: [server].flat(), follow: [''], storage: memoryStorage() };
  const device = await openOn(platform, { ...defaults, ...options });
  onTestFinished(() => device.close());
  return device;
}

/** Starts an HTTP server on loopback. */
export async function httpServer(listener) {
  const server = createServer(listener).listen(0, '127.0.0.1');
  const sockets = new Set();
  server.on('connection', (socket) => sockets.add(socket.on('error', () => {})));
  await once(server, 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return Object.assign(server, { url: `http://127.0.0.1:${server.address().port}` });
}

/** Unlike `fetch`, sends the path and all headers as they are. */
export async function call(url, path, { method = 'GET', token, headers = {}, body, send = request, ...more } = {}) {
  const all = { ...(token && { authorization: `Bearer ${token}` }), ...headers };
  const sent = send(url, { path, method, headers: all, agent: false, ...more });
  // The upload of a refused body may outlast the test.
  const [response] = await once(sent.on('error', () => {}).end(body), 'response');
  const bytes = Buffer.concat(await response.toArray());
  const json =
    response.headers['content-type'] === 'application/json' && bytes.length > 0 ? JSON.parse(bytes) : undefined;
  return { status: response.statusCode, headers: response.headers, bytes, text: `${bytes}`, json, error: json?.error };
}

export const hello = ({ device = 'a'.repeat(24), sync, ...more } = {}) => ({
  ...{ type: 'hello', version: 1, user: 'ana', device, writers: [[device.slice(12), 0]] },
  sync: sync && { resumes: true, ...sync },
  ...more,
});

/** Opens a WebSocket to the device route. Rejects with the status if the upgrade is refused. */
export async function socketTo(url, options = {}) {
  const socket = new WebSocket(`${url.replace('http', 'ws')}/device`, options);
  onTestFinished(() => socket.terminate());
  const messages = [];
  socket.on('error', () => {}).on('message', (data) => messages.push(JSON.parse(data)));
  const closed = new Promise((resolve) => socket.on('close', resolve));
  await once(socket, 'open');
  const ask = async (message) => {
    const reply = once(socket, 'message');
    socket.send(JSON.stringify(message));
    return JSON.parse((await reply)[0]);
  };
  return Object.assign(socket, { messages, closed, ask });
}
