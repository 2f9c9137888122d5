import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';
import { binary, openReplica } from '../../src/server/library.js';
import { until } from '../hub/until.js';
import { lastRelease } from './releases/released.js';

const RATE = 50_000;
/** What an idle link stays below. A busy machine is slower than the limit, so paused-links.heavy.test.ts has the exact rate. */
const IDLE_RATE = 2_000;
/** Received bytes may run ahead by a second and a batch, which counts within a measurement of four. */
const MOST_RATE = 1.5 * RATE;
const BIN = 'dist/src/bin/main.cjs';

/** A shop with a neighbour on its own network, and an office. The neighbour is not linked with the office. */
async function openShop({ onTestFinished }, options = {}, openOffice = openReplica) {
  const dataDir = mkdtempSync(join(tmpdir(), 'barista-throttle-'));
  const opened = [];
  onTestFinished(async () => {
    await Promise.all(opened.map((replica) => replica.close()));
    rmSync(dataDir, { recursive: true, force: true });
  });
  const open = async (all, openOne = openReplica) => opened[opened.push(await openOne({ listen: 0, ...all })) - 1];
  const [office, till] = [await open({ id: 'office' }, openOffice), await open({ id: 'till' })];
  const peers = [office, till].map(({ address }) => `127.0.0.1:${address.port}`);
  const reopen = (more) => open({ id: 'shop', dataDir, peers, ...more });
  const shop = await reopen(options);
  await (await shop.session().put('first', 'sale')).stable({ timeoutMs: 30_000 });
  return { office, till, shop, reopen, dataDir };
}

function fill(replica, count, bytes) {
  const values = replica.session().collection('k/', binary);
  return Promise.all(Array.from({ length: count }, (_, i) => values.put(`${i}`, randomBytes(bytes))));
}

const countAt = async (replica) => (await replica.session().collection('k/', binary).scan().toArray()).length;
const linkOf = async (replica, peer) => (await replica.status()).links.find((link) => link.peer === peer);

const PHOTO_BYTES = 3_000_000;
const BEHIND_NAT = { advertise: '127.0.0.1:1' };
const putPhoto = (replica, key = '1') => replica.session().attachments('photo/').put(key, randomBytes(PHOTO_BYTES));

function photoArrives(replica) {
  const photos = replica.session().attachments('photo/');
  return until('the photo has arrived', async () => (await (await photos.get('1'))?.bytes())?.length === PHOTO_BYTES);
}

/** The rate of a link in one direction, over four seconds or until `leastBytes` have moved. */
async function rateAt(shop, direction, { peer = 'office', leastBytes = RATE } = {}) {
  const bytes = async () => (await linkOf(shop, peer)).traffic[direction];
  await sleep(1_500);
  const [before, begunAt] = [await bytes(), performance.now()];
  await sleep(4_000);
  await until('data moves', async () => (await bytes()) >= before + leastBytes);
  return (1_000 * ((await bytes()) - before)) / (performance.now() - begunAt);
}

describe.concurrent('a throttle at the shop', () => {
  test.for([
    ['a download', 'receivedBytes', 1_000, 2_000, {}],
    ['an upload', 'sentBytes', 1_000, 2_000, {}],
    ['an upload from behind NAT', 'sentBytes', 1_000, 2_000, { advertise: '127.0.0.1:1' }],
    ['an upload of values that outlast a timeout', 'sentBytes', 10, 400_000, {}],
  ])('limits %s until it is lifted, without a failure', async ([, direction, count, bytes, options], context) => {
    const { office, till, shop } = await openShop(context, options);
    await shop.throttle('office', { bytesPerSecond: RATE });
    const [sender, receiver] = direction === 'sentBytes' ? [shop, office] : [office, shop];
    await fill(sender, count, bytes);
    expect(await rateAt(shop, direction)).toBeLessThan(MOST_RATE);
    expect(await linkOf(shop, 'office')).toMatchObject({
      lastError: null,
      throttle: { bytesPerSecond: RATE, paused: false },
    });
    expect((await linkOf(office, 'shop')).lastError).toBeNull();
    if (sender === shop) await until('the neighbour has everything', async () => (await countAt(till)) === count);
    expect(await countAt(receiver)).toBeLessThan(count);

    await shop.throttle('office', { bytesPerSecond: null });
    await until('the backlog has arrived', async () => (await countAt(receiver)) === count, { timeoutMs: 20_000 });
    expect((await linkOf(shop, 'office')).throttle).toBeUndefined();
  });

  test.for(['sentBytes', 'receivedBytes'])('limits the %s of attachments', async (direction, context) => {
    const { office, shop } = await openShop(context, { throttle: { office: { bytesPerSecond: RATE } } });
    await (direction === 'sentBytes' ? shop : office).session().attachments('photo/').put('1', randomBytes(3_000_000));
    expect(await rateAt(shop, direction)).toBeLessThan(MOST_RATE);
  });

  test('limits and counts an attachment that the peer pushes', async (context) => {
    const { office, shop } = await openShop(context, BEHIND_NAT);
    await office.throttle('shop', { bytesPerSecond: RATE });
    await putPhoto(shop);
    expect(await rateAt(office, 'receivedBytes', { peer: 'shop' })).toBeLessThan(MOST_RATE);

    await office.throttle('shop', { bytesPerSecond: null });
    await photoArrives(office);
    expect((await linkOf(office, 'shop')).traffic.receivedBytes).toBeGreaterThan(PHOTO_BYTES);
  });

  test('lets attachments move in both directions at once behind NAT', async (context) => {
    const { office, shop } = await openShop(context, { ...BEHIND_NAT, throttle: { office: { bytesPerSecond: RATE } } });
    await Promise.all([putPhoto(shop, 'up'), putPhoto(office, 'down')]);
    const traffic = async () => (await linkOf(shop, 'office')).traffic;
    const least = ({ sentBytes, receivedBytes }, before = { sentBytes: 0, receivedBytes: 0 }) =>
      Math.min(sentBytes - before.sentBytes, receivedBytes - before.receivedBytes);
    await until('both have begun', async () => least(await traffic()) > RATE);
    const before = await traffic();
    await until('both have advanced', async () => least(await traffic(), before) > RATE);
    expect(Math.max(...Object.values(await traffic()))).toBeLessThan(PHOTO_BYTES / 2);
  });

  test('limits, counts and pauses the attachments that an office of the last release fetches, and no others', async (context) => {
    const released = await import(lastRelease('library.js'));
    const { office, till, shop, dataDir } = await openShop(context, {}, released.openReplica);
    await shop.throttle('office', { bytesPerSecond: RATE });
    await putPhoto(shop);
    expect(await rateAt(shop, 'sentBytes')).toBeLessThan(MOST_RATE);

    // The office is in the middle of a turn. The till and the backup call from the same host.
    await shop.throttle('office', { paused: true, bytesPerSecond: null });
    await photoArrives(till);
    const file = `${dataDir}.backup`;
    context.onTestFinished(() => rmSync(file, { force: true }));
    await execa('node', [BIN, 'backup', file, '--at', `127.0.0.1:${shop.address.port}`]);
    expect(statSync(file).size).toBeGreaterThan(PHOTO_BYTES);
    expect((await linkOf(shop, 'office')).traffic.sentBytes).toBeLessThan(PHOTO_BYTES / 2);

    await shop.throttle('office', { paused: false });
    await photoArrives(office);
    expect((await linkOf(shop, 'office')).traffic.sentBytes).toBeGreaterThan(PHOTO_BYTES);
  });

  test('lets small writes reach a shop behind NAT while it uploads one large value', async (context) => {
    const { office, shop } = await openShop(context, { advertise: '127.0.0.1:1' });
    await until('the office has the first write', async () => (await linkOf(office, 'shop'))?.oneWay === 'in');
    await shop.throttle('office', { bytesPerSecond: 10_000 });
    const sent = async () => (await linkOf(shop, 'office')).traffic.sentBytes;
    const before = await sent();
    await fill(shop, 1, 800_000);
    await until('the upload runs', async () => (await sent()) > before + 15_000);
    for (const key of ['price', 'discount']) {
      await office.session().put(key, '5');
      await until('it has arrived', async () => (await shop.session().get(key)).value === '5', { timeoutMs: 20_000 });
    }
    expect(await countAt(office)).toBe(0);
    expect((await linkOf(office, 'shop')).lastError).toBeNull();
    await shop.throttle('office', { bytesPerSecond: null });
    await until('the value has arrived', async () => (await countAt(office)) === 1);
  });

  test.for([{}, BEHIND_NAT])('stops a large upload at a pause, and repeats it later: %j', async (options, context) => {
    const { office, shop } = await openShop(context, options);
    await shop.throttle('office', { bytesPerSecond: 10_000 });
    const sent = async () => (await linkOf(shop, 'office')).traffic.sentBytes;
    const before = await sent();
    await fill(shop, 1, 800_000);
    await until('the upload runs', async () => (await sent()) > before + 15_000);
    await shop.throttle('office', { paused: true });
    expect(await rateAt(shop, 'sentBytes', { leastBytes: 0 })).toBeLessThan(IDLE_RATE);
    const link = context.expect.poll(() => linkOf(office, 'shop'), { timeout: 20_000 });
    await link.toMatchObject({ pausedByPeer: true });

    await shop.throttle('office', { bytesPerSecond: null, paused: false });
    await until('the value has arrived', async () => (await countAt(office)) === 1, { timeoutMs: 20_000 });
  });

  test.for([{}, BEHIND_NAT])('lets an upload advance between frequent pauses: %j', async (options, context) => {
    const { office, shop } = await openShop(context, options);
    await shop.throttle('office', { bytesPerSecond: RATE, paused: true });
    // The whole upload takes five seconds, so it ends only if each resumption continues it.
    await fill(shop, 120, 2_000);
    const hasArrived = async () => {
      await sleep(5_000);
      await shop.throttle('office', { paused: false });
      await sleep(2_000);
      await shop.throttle('office', { paused: true });
      return (await countAt(office)) === 120;
    };
    await until('all values have arrived', hasArrived, { timeoutMs: 120_000 });
  });

  test('does not make a shop behind NAT unreachable while its first upload is one large value', async (context) => {
    const office = await openReplica({ id: 'office', listen: 0 });
    context.onTestFinished(() => office.close());
    const shop = await openReplica({
      id: 'shop',
      listen: 0,
      advertise: '127.0.0.1:1',
      peers: [`127.0.0.1:${office.address.port}`],
      throttle: { office: { bytesPerSecond: 5_000, paused: true } },
    });
    context.onTestFinished(() => shop.close());
    await fill(shop, 1, 800_000);
    await shop.throttle('office', { paused: false });
    const link = context.expect.poll(() => linkOf(office, 'shop'), { timeout: 20_000 });
    await link.toMatchObject({ oneWay: 'in', lastError: null });
    expect(await countAt(office)).toBe(0);
  });

  test('shows as paused in the fleet at both ends, behind NAT too, until the peer is gone', async (context) => {
    const { office, shop } = await openShop(context, { advertise: '127.0.0.1:1' });
    const fleetAt = async ({ address }) => {
      const words = [BIN, 'fleet', '--json', '--timeout', '30s', '--at', `127.0.0.1:${address.port}`];
      const { exitCode, stdout } = await execa('node', words, { reject: false });
      const rows = stdout.split('\n').map((line) => JSON.parse(line));
      return { exitCode, ...Object.fromEntries(rows.map(({ id, state }) => [id, state])) };
    };
    const poll = (replica) => context.expect.poll(() => fleetAt(replica), { timeout: 30_000, interval: 500 });
    await poll(office).toMatchObject({ shop: 'connected', till: 'connected' });
    await shop.throttle('office', { paused: true });
    await poll(office).toEqual({ exitCode: 0, office: 'connected', shop: 'paused', till: 'paused' });
    await poll(shop).toEqual({ exitCode: 0, office: 'paused', shop: 'connected', till: 'connected' });
    await office.close();
    await poll(shop).toMatchObject({ exitCode: 1, office: 'absent' });
  });

  test('is set by the command, shown in the status, and kept across a restart unless an option replaces it', async (context) => {
    const { shop, reopen, dataDir } = await openShop(context);
    const run = (line) =>
      execa('node', [BIN, ...line.split(' '), '--at', `127.0.0.1:${shop.address.port}`], { reject: false });
    expect((await run('throttle office --rate 512kbit --pause')).exitCode).toBe(0);
    expect((await run('status')).stdout).toContain('throttle office 64 kB/s, paused');
    expect((await run('throttle offce --pause')).stderr).toContain('has no link to replica offce');
    expect((await run('throttle --hub --pause')).stderr).toContain('has no hub');
    expect((await run('throttle office --rate 20')).stderr).toContain('such as 20kB');
    await expect(shop.throttle('office', { bytesPerSecond: 10 })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await shop.close();

    const again = await reopen({ throttle: { office: { bytesPerSecond: 9_000 }, offce: { paused: true } } });
    await until('the link is back', async () => (await linkOf(again, 'office')) !== undefined);
    expect((await linkOf(again, 'office')).throttle).toEqual({ bytesPerSecond: 9_000, paused: true });
    await until('the typo is reported', async () => /names replica offce/.test((await again.status()).notices));
    await again.close();
    writeFileSync(join(dataDir, 'throttles.json'), '[{"peer": 5}]');
    await expect(reopen()).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
  });
});
