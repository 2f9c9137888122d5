import { createCipheriv } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { connect as connectSocket, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { openReplica } from '../../../src/server/library.js';

export const MIB = 1024 * 1024;

/** Incompressible bytes that depend only on the seed. */
export function noise(size, seed = 1) {
  return createCipheriv('aes-128-ctr', Buffer.alloc(16, seed), Buffer.alloc(16)).update(Buffer.alloc(size));
}

/** Compares without printing megabytes. */
export function expectBytes(actual, expected) {
  expect([actual.length, Buffer.compare(actual, expected)]).toEqual([expected.length, 0]);
}

export function folder() {
  const path = mkdtempSync(join(tmpdir(), 'barista-attachments-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

export const at = ({ address }) => `127.0.0.1:${address.port}`;

export async function replica(id, options = {}) {
  const opened = await openReplica({ id, listen: 0, antiEntropyMs: 30, ...options });
  onTestFinished(() => opened.close());
  return opened;
}

export async function client(...targets) {
  const connected = await connect({ endpoints: targets.map(at), attemptMs: 10_000 });
  onTestFinished(() => connected.close());
  return connected;
}

/** Serves devices of user ana. Her token `ana` may write photos and orders, and `reader` may only read them. */
export async function webOf(served, access = {}) {
  const server = createHttpServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  const read = ['photo/', 'order/'];
  const authorize = ({ token }) => ({ ana: { user: 'ana', write: read }, reader: { user: 'ana', read } })[token];
  return { address: server.address(), devices: await served.serveDevices(server, { authorize, ...access }) };
}

export const photos = (store) => store.session({ timeoutMs: 60_000 }).attachments('photo/');

export const until = (look) => vi.waitUntil(look, { timeout: 120_000, interval: 20 });

/**
 * The error of reading an attachment whose content does not arrive; its bytes if it does. The short timeout also limits
 * each request, so a read whose request was too slow is repeated.
 */
export function failureOf(attachment) {
  return until(() => attachment.bytes({ timeoutMs: 300 }).catch((error) => error.code !== 'ERR_TIMEOUT' && error));
}

/** The names of the complete contents in a data directory. */
export function contentsIn(dataDir) {
  if (!readdirSync(dataDir).includes('attachments')) return [];
  return readdirSync(join(dataDir, 'attachments')).filter((name) => !name.includes('.'));
}

/**
 * A proxy like a modem with a large buffer: in each direction all its connections share one queue, which accepts any
 * amount and drains at `bytesPerMs`. `queuedMax` is the most that either queue has held.
 */
export async function sharedLink(target, bytesPerMs = Number.POSITIVE_INFINITY) {
  const sockets = new Set();
  const link = {
    address: { port: 0 },
    bytesPerMs,
    carried: 0,
    queuedMax: 0,
    isDown: false,
    /** Breaks all connections. */
    cut: () => {
      for (const socket of sockets) socket.destroy();
    },
  };
  const queue = () => {
    let [freeAt, queued, last] = [0, 0, Promise.resolve()];
    return (to, chunk) => {
      queued += chunk.length;
      link.queuedMax = Math.max(link.queuedMax, queued);
      const dueAt = Math.max(freeAt, performance.now()) + chunk.length / link.bytesPerMs;
      freeAt = dueAt;
      last = last.then(async () => {
        const waitMs = dueAt - performance.now();
        if (waitMs > 1) await new Promise((resolve) => setTimeout(resolve, waitMs));
        queued -= chunk.length;
        link.carried += chunk.length;
        if (chunk.length === 0) to.end();
        else if (to.writable) to.write(chunk);
      });
    };
  };
  const [up, down] = [queue(), queue()];
  const server = createServer({ noDelay: true }, (near) => {
    if (link.isDown) return void near.destroy();
    const far = connectSocket({ host: '127.0.0.1', port: target().address.port, noDelay: true });
    for (const [from, to, send] of [
      [near, far, up],
      [far, near, down],
    ]) {
      sockets.add(from);
      from.on('error', () => undefined).on('data', (chunk) => send(to, chunk));
      from.on('close', () => sockets.delete(from) && send(to, Buffer.alloc(0)));
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  link.address.port = server.address().port;
  onTestFinished(() => {
    server.close();
    link.cut();
  });
  return link;
}
