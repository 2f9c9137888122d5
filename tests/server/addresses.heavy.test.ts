import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { EmbeddedReplica } from '../../src/server/library.js';
import { addressOf, Shop } from './access/shop.js';

/* Links between replicas with certificates, when an address leads to something else than the peer. */

async function exchange(a: EmbeddedReplica, b: EmbeddedReplica, key: string): Promise<void> {
  for (const [from, to] of [
    [a, b],
    [b, a],
  ] as const) {
    await from
      .session()
      .collection('shop/')
      .put(`${key}/${addressOf(from)}/${addressOf(to)}`, 'tea');
    const there = to.session().collection('shop/');
    await expect.poll(() => there.get(`${key}/${addressOf(from)}/${addressOf(to)}`), { timeout: 40_000 }).toBe('tea');
  }
}

test('two tills keep syncing after they have swapped their addresses', { timeout: 120_000 }, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const shop = new Shop();
  const depot = await shop.open('depot');
  const open = (id: string, listen = 0) => shop.open(id, [depot], { dataDir: join(folder, id), listen });
  const before = [await open('one'), await open('two')];
  const [first, second] = before.map(({ address }) => address?.port);
  for (const till of before) await exchange(depot, till, 'evening');
  for (const till of before) await till.close();
  const one = await open('one', second);
  await exchange(depot, one, 'morning');
  await exchange(depot, await open('two', first), 'morning');
});

test.each(['the depot', 'a web server'])(
  'a van syncs if its address is that of %s',
  { timeout: 120_000 },
  async (owner) => {
    const web = createServer().listen(0, '127.0.0.1');
    await once(web, 'listening');
    onTestFinished(() => void web.close());
    const shop = new Shop();
    const depot = await shop.open('depot');
    const advertise = owner === 'the depot' ? addressOf(depot) : `127.0.0.1:${(web.address() as AddressInfo).port}`;
    await exchange(depot, await shop.open('van', [depot], { advertise }), 'sale');
  },
);
