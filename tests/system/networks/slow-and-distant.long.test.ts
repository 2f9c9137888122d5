import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { openReplica } from '../../../src/server/library.js';
import { Chain } from '../../hub/chain.js';
import { serverForAll } from '../../hub/postgres-server.js';
import { TestAuthority } from '../../net/tls/certificates.js';
import { slowLink } from '../../rpc/slow-link.js';
import { deviceAt, webReplica } from '../../server/web/site.js';
import { freePort } from '../../support/ports.js';

/* A link of 2 kB/s with 2 seconds of delay each way. A relay makes it, because not every kernel can delay packets. */

const MANNER = { bytesPerMs: 2, delayMs: 2_000, pieceBytes: 1_400 };
const PATIENCE = { timeout: 200_000, interval: 500 };
const authority = new TestAuthority('default');
const database = serverForAll();

async function replica(id: string, options = {}) {
  const opened = await openReplica({ id, listen: 0, tls: authority.options('replica', id), ...options });
  onTestFinished(() => opened.close());
  return opened;
}

/** Sends a small value, and then one that takes the link half a minute. The second must cross only once. */
async function expectUncut(link, put, get): Promise<void> {
  await put('small', 'tea');
  await expect.poll(() => get('small'), PATIENCE).toBe('tea');
  const carried = () => link.carried.to + link.carried.from;
  const [before, large] = [carried(), randomBytes(60_000).toString('base64')];
  await put('large', large);
  await expect.poll(async () => (await get('large')) === large, PATIENCE).toBe(true);
  expect(carried() - before).toBeLessThan(1.2 * large.length);
}

test('replicas, a site and a device carry a large value without a cut', async () => {
  const ofReplicas = async (isUpload: boolean, isWeb: boolean) => {
    const depot = await replica('depot', { web: { listen: 0, links: true } });
    const link = await slowLink(
      isWeb ? { host: '127.0.0.1', port: Number(new URL(depot.web).port) } : depot.address,
      MANNER,
    );
    const peers = [`${isWeb ? 'ws://' : ''}127.0.0.1:${link.address.port}`];
    const till = await replica('till', { peers, advertise: `127.0.0.1:${await freePort()}` });
    const [from, to] = (isUpload ? [till, depot] : [depot, till]).map((one) => one.session());
    await expectUncut(
      link,
      (key, value) => from.put(key, value),
      async (key) => (await to.get(key)).value,
    );
  };
  const ofSite = async () => {
    const chain = await Chain.start(await database().newDatabase());
    const link = await slowLink(chain.worker.address, MANNER);
    const { session } = await chain.replica('shop', 'till', {
      hub: { workers: [`127.0.0.1:${link.address.port}`], pace: undefined },
    });
    await expectUncut(
      link,
      (key, value) => session.put(key, value),
      async (key) => (await chain.content('shop'))[key],
    );
    expect(link.connections).toBe(1);
  };
  const ofDevice = async () => {
    const server = await webReplica();
    const link = await slowLink({ host: '127.0.0.1', port: Number(new URL(server.web).port) }, MANNER);
    const device = await deviceAt(`http://127.0.0.1:${link.address.port}`, { follow: [] });
    await expectUncut(link, (key, value) => device.collection('').put(key, value), server.stored);
  };
  await Promise.all([
    ofReplicas(true, false),
    ofReplicas(false, false),
    ofReplicas(true, true),
    ofReplicas(false, true),
    ofSite(),
    ofDevice(),
  ]);
});
