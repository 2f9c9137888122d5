import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { PING_MS, SILENCE_MS_MAX } from '../../src/hub/limits.js';
import { MISSING } from '../group/postgres/installed.js';
import { Chain } from './chain.js';
import { PostgresServer } from './postgres-server.js';
import { until } from './until.js';

const BYTES_PER_SECOND = 2_000;
const WAIT = { timeoutMs: 240_000, everyMs: 500 };

/** Starts a proxy to a worker. `carry` gets both directions of each connection, and the connection's number. */
async function proxyTo(worker, carry) {
  const proxy = { connections: 0 };
  const server = createServer((site) => {
    const hub = connect(worker.address.port, '127.0.0.1');
    proxy.connections += 1;
    for (const [from, to] of [
      [site, hub],
      [hub, site],
    ]) {
      from.on('error', () => undefined);
      carry(from, to, proxy.connections).catch(() => undefined);
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return Object.assign(proxy, { hub: { workers: [`127.0.0.1:${server.address().port}`] } });
}

describe.skipIf(MISSING !== null)("a site's link", () => {
  let server = null;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server?.end());

  test('a value that takes longer than the timeout passes in each direction at 2 kB/s', async () => {
    const chain = await Chain.start(await server.newDatabase());
    const slow = await proxyTo(chain.worker, async (from, to) => {
      for await (const chunk of from) {
        for (let at = 0; at < chunk.length; at += 500) {
          const part = chunk.subarray(at, at + 500);
          await pause((1_000 * part.length) / BYTES_PER_SECOND);
          to.write(part);
        }
      }
    });
    await chain.send('all', { photo: randomBytes((BYTES_PER_SECOND * (SILENCE_MS_MAX + 1.5 * PING_MS)) / 1_000) });
    await chain.replica('ship', 'bridge', { hub: slow.hub });
    await until('the value has returned', async () => (await chain.engine.get('ship', 'photo')) !== null, WAIT);
    expect(slow.connections).toBe(1);
  });

  test('a connection that goes silent is replaced', async () => {
    const chain = await Chain.start(await server.newDatabase());
    let isSilent = false;
    const nat = await proxyTo(chain.worker, async (from, to, number) => {
      for await (const chunk of from) if (!isSilent || number > 1) to.write(chunk);
    });
    const till = await chain.replica('shop', 'till', { hub: nat.hub });
    await till.session.put('before', '1');
    await chain.untilSent(till);
    isSilent = true;
    await till.session.put('after', '2');
    await until('the write has arrived', async () => (await chain.content('shop')).after === '2', WAIT);
    await until('the worker has dropped the old connection', () => chain.worker.connections === 1, WAIT);
    // The silent connection, the probe that finds the path open, and the replacement.
    expect(nat.connections).toBe(3);
  });
});
