import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createCluster } from '../../src/testing/library.js';
import { Network } from '../../src/testing/network.js';

const HOUR_MS = 3_600_000;
const countAt = async (replica, prefix) => (await replica.session().collection(prefix).scan().toArray()).length;
const linkOf = async (replica, peer) => (await replica.status()).links.find((link) => link.peer === peer);

function fill(replica, prefix, count) {
  const values = replica.session().collection(prefix);
  return Promise.all(Array.from({ length: count }, (_, i) => values.put(`${i}`, 'x'.repeat(1_000))));
}

/** A longer `advance` would skip the heartbeats. */
async function pass(cluster, ms) {
  for (let left = ms; left > 0; left -= 60_000) await cluster.advance(Math.min(left, 60_000));
}

/** Makes every connection to the shop fail. */
function hideShop() {
  const { open } = Network.prototype;
  const spy = vi.spyOn(Network.prototype, 'open').mockImplementation(function (from, to, address, onLost) {
    return open.call(this, from, address.startsWith('shop.') ? null : to, address, onLost);
  });
  onTestFinished(() => spy.mockRestore());
}

async function openShop({ isBehindNat = false } = {}) {
  if (isBehindNat) hideShop();
  const cluster = createCluster();
  onTestFinished(cluster.close);
  const office = await cluster.openReplica({ id: 'office', peers: [] });
  const shop = await cluster.openReplica({ id: 'shop', peers: ['office'] });
  await cluster.converge();
  return { cluster, office, shop };
}

test('a pause stops both directions in mid-transfer, is no stall at either end, and ends at once', async () => {
  const { cluster, office, shop } = await openShop();
  const till = await cluster.openReplica({ id: 'till', peers: ['shop'] });
  cluster.setLink([shop, office], { bytesPerSecond: 20_000, delayMs: 100 });
  await Promise.all([fill(office, 'price/', 300), fill(shop, 'sale/', 300)]);
  await cluster.advance(5_000);
  await shop.throttle('office', { paused: true });
  await cluster.advance(3_000);
  const arrived = () => Promise.all([countAt(shop, 'price/'), countAt(office, 'sale/')]);
  const before = await arrived();
  expect(Math.max(...before)).toBeLessThan(200);

  for (const ms of [120_000, 3 * HOUR_MS]) {
    await cluster.advance(ms);
    expect(await arrived()).toEqual(before);
    const healthy = { lastError: null, backlog: { stalledMs: 0 } };
    expect(await linkOf(shop, 'office')).toMatchObject({ ...healthy, throttle: { paused: true } });
    expect(await linkOf(office, 'shop')).toMatchObject({ ...healthy, pausedByPeer: true });
    for (const replica of [shop, office])
      expect((await replica.status()).notices.join()).not.toMatch(/none has arrived|fails/);
  }
  expect(await countAt(till, 'sale/')).toBe(300);

  await shop.throttle('office', { paused: false });
  await cluster.advance(20_000);
  expect(await arrived()).toEqual([300, 300]);
  expect((await linkOf(office, 'shop')).pausedByPeer).toBeUndefined();
});

test.each([9_000, 100_000])('the peer goes on fetching an attachment once a pause of %i ms ends', async (pauseMs) => {
  const { cluster, office, shop } = await openShop();
  cluster.setLink([shop, office], { bytesPerSecond: 20_000, delayMs: 10 });
  await shop.session().attachments('photo/').put('1', randomBytes(400_000));
  await cluster.advance(2_000);
  await shop.throttle('office', { paused: true });
  await cluster.advance(pauseMs);

  cluster.setLink([shop, office], { bytesPerSecond: 1_000_000, delayMs: 10 });
  await shop.throttle('office', { paused: false });
  const resumedAt = cluster.now;
  await cluster.converge();
  expect(cluster.now - resumedAt).toBeGreaterThan(300);
  expect(cluster.now - resumedAt).toBeLessThan(5_000);
});

test.each([1_000, 1_700, 2_400])('a pause %i ms into a fetch leaves the attachment to another peer', async (ms) => {
  const { cluster, office, shop } = await openShop();
  const till = await cluster.openReplica({ id: 'till', peers: ['office', 'shop'] });
  await cluster.converge();
  await shop.throttle('office', { bytesPerSecond: 20_000 });
  const photo = randomBytes(400_000);
  await office.session().attachments('photo/').put('1', photo);
  await cluster.advance(ms);
  await shop.throttle('office', { paused: true });
  await cluster.converge();
  await Promise.all([office.close(), till.close()]);
  expect(photo.equals(await (await shop.session().attachments('photo/').get('1')).bytes())).toBe(true);
});

test('writes that only a paused link could carry have a notice that says so', async () => {
  const { cluster, shop } = await openShop();
  await shop.throttle('office', { paused: true });
  await fill(shop, 'sale/', 1);
  await cluster.advance(60_000);
  expect((await shop.status()).notices).toEqual([expect.stringContaining('the link to replica office is paused')]);
});

test('a link that both ends have paused needs both to resume', async () => {
  const { cluster, office, shop } = await openShop();
  await Promise.all([shop.throttle('office', { paused: true }), office.throttle('shop', { paused: true })]);
  await fill(shop, 'sale/', 1);
  await shop.throttle('office', { paused: false });
  await cluster.advance(HOUR_MS);
  expect(await countAt(office, 'sale/')).toBe(0);
  await office.throttle('shop', { paused: false });
  await cluster.advance(5_000);
  expect(await countAt(office, 'sale/')).toBe(1);
});

test('a shop behind NAT tells the office of its pause, also after a restart of either', async () => {
  let { cluster, office, shop } = await openShop({ isBehindNat: true });
  await cluster.advance(30_000);
  expect((await linkOf(office, 'shop')).oneWay).toBe('in');
  await shop.throttle('office', { paused: true });
  await fill(office, 'price/', 1);
  const expectPause = async (...spans) => {
    for (const ms of spans) {
      await pass(cluster, ms);
      expect(await linkOf(office, 'shop')).toMatchObject({ lastError: null, pausedByPeer: true });
      expect((await office.status()).notices.join()).not.toMatch(/unreachable/);
    }
  };
  await expectPause(1_000, 70_000, 100_000, HOUR_MS);
  office = await cluster.restart(office);
  await expectPause(5_000, HOUR_MS);
  expect(await countAt(shop, 'price/')).toBe(0);

  await shop.throttle('office', { paused: false });
  await cluster.advance(5_000);
  expect(await countAt(shop, 'price/')).toBe(1);
  expect((await linkOf(office, 'shop')).pausedByPeer).toBeUndefined();
  await shop.close();
  shop = await cluster.openReplica({ id: 'shop', peers: ['office'], throttle: { office: { paused: true } } });
  await expectPause(5_000, HOUR_MS);
});

test.for([
  ['that the office can reach', {}],
  ['behind NAT', { isBehindNat: true }],
])('a paused shop %s that loses power is unreachable within minutes', async ([, options]) => {
  const { cluster, office, shop } = await openShop(options);
  await shop.throttle('office', { paused: true });
  await pass(cluster, HOUR_MS);
  expect((await linkOf(office, 'shop')).pausedByPeer).toBe(true);
  cluster.partition(shop);
  await pass(cluster, 200_000);
  const { pausedByPeer, lastError } = await linkOf(office, 'shop');
  expect(pausedByPeer).toBeUndefined();
  expect(lastError).toMatch(/ERR_CONN|ERR_TIMEOUT/);
});

test('a shop behind NAT syncs at once when the office ends a long pause', async () => {
  const { cluster, office, shop } = await openShop({ isBehindNat: true });
  await office.throttle('shop', { paused: true });
  await Promise.all([fill(office, 'price/', 1), fill(shop, 'sale/', 1)]);
  await pass(cluster, HOUR_MS);
  expect(await countAt(office, 'sale/')).toBe(0);
  await office.throttle('shop', { paused: false });
  await cluster.advance(10_000);
  expect([await countAt(shop, 'price/'), await countAt(office, 'sale/')]).toEqual([1, 1]);
  expect((await linkOf(office, 'shop')).lastError).toBeNull();
});

test('a limit holds on a distant link, and is no stall', async () => {
  const { cluster, office, shop } = await openShop();
  cluster.setLink(shop, { bytesPerSecond: 250_000, delayMs: 300 });
  await shop.throttle('office', { bytesPerSecond: 5_000 });
  await fill(office, 'price/', 700);
  await cluster.advance(100_000);
  expect(await countAt(shop, 'price/')).toBeGreaterThan(420);
  expect(await countAt(shop, 'price/')).toBeLessThan(510);
  expect((await linkOf(shop, 'office')).backlog.stalledMs).toBe(0);
});

test('a limit holds after an idle hour', async () => {
  const { cluster, office, shop } = await openShop();
  await shop.throttle('office', { bytesPerSecond: 5_000 });
  await cluster.advance(HOUR_MS);
  await fill(office, 'price/', 300);
  await cluster.advance(20_000);
  expect(await countAt(shop, 'price/')).toBeGreaterThan(50);
  expect(await countAt(shop, 'price/')).toBeLessThan(130);
});

test('an upload does not wait for a download', async () => {
  const { cluster, office, shop } = await openShop();
  cluster.partition(shop);
  await fill(office, 'chart/', 500);
  await fill(shop, 'alarm/', 1);
  cluster.setLink(shop, { bytesPerSecond: 2_000, delayMs: 300 });
  cluster.heal();
  await cluster.advance(15_000);
  expect(await countAt(office, 'alarm/')).toBe(1);
  await fill(shop, 'alarm/', 2);
  await cluster.advance(8_000);
  expect(await countAt(office, 'alarm/')).toBe(2);
  expect(await countAt(shop, 'chart/')).toBeLessThan(50);
});

test('a pause outlasts a restart', async () => {
  const { cluster, shop } = await openShop();
  await shop.throttle('office', { paused: true });
  expect((await linkOf(await cluster.restart(shop), 'office')).throttle.paused).toBe(true);
});

test('a shop behind NAT that pays off a large value is present, until it is gone', async () => {
  const { cluster, office, shop } = await openShop({ isBehindNat: true });
  await shop.throttle('office', { bytesPerSecond: 2_000 });
  await shop.session().put('sale', 'tea');
  await cluster.advance(60_000);
  await office.session().put('catalogue', 'x'.repeat(1_000_000));
  await cluster.advance(2_000);
  await office.session().put('price', '2.50');
  await pass(cluster, 120_000);
  expect(await linkOf(office, 'shop')).toMatchObject({ lastError: null, oneWay: 'in' });
  expect((await office.status()).notices.join()).not.toMatch(/accepted none|unreachable/);

  await shop.close();
  await pass(cluster, 180_000);
  expect((await linkOf(office, 'shop')).lastError).not.toBeNull();
});

test.each([
  ['takes the faster of two lines', false, 40_000],
  ['crosses a shared uplink about once', true, 1.45 * 125_000],
])('the backlog of a shop behind NAT %s', async (_, isShared, withinMs) => {
  hideShop();
  const cluster = createCluster();
  onTestFinished(cluster.close);
  const [a, b] = [await cluster.openReplica({ id: 'a' }), await cluster.openReplica({ id: 'b' })];
  const shop = await cluster.openReplica({ id: 'shop', peers: ['a', 'b'] });
  cluster.setLink(isShared ? shop : [shop, a], { bytesPerSecond: 16_000, delayMs: 40 });
  if (!isShared) cluster.setLink([shop, b], { bytesPerSecond: 2_000_000, delayMs: 40 });
  for (let i = 0; i < 10; i++)
    await shop
      .session()
      .put('tea', `${i}`)
      .then(() => cluster.advance(2_000));
  await fill(shop, 'stock/', 2_000);
  await pass(cluster, withinMs);
  expect([await countAt(a, 'stock/'), await countAt(b, 'stock/')]).toEqual([2_000, 2_000]);
});
