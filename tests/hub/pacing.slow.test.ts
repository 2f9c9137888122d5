import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PAGE_BYTES_MAX } from '../../src/hub/limits.js';
import { feedPage } from '../../src/hub/worker/feed-pages.js';
import { binary, openReplica } from '../../src/server/library.js';
import { MISSING } from '../group/postgres/installed.js';
import { Chain } from './chain.js';
import { serverForAll } from './postgres-server.js';
import { until } from './until.js';

const RATE = 50_000;
const listOf = (count, bytes) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`price/${i}`, randomBytes(bytes)]));

describe.skipIf(MISSING !== null)("a site's throttle and pages", () => {
  const server = serverForAll();

  async function openSite(options) {
    const chain = await Chain.start(await server().newDatabase());
    await chain.add('shop', { prefixes: ['own/'] });
    const site = { id: 'till', cluster: 'shop', hub: [chain.worker.at], hubToken: chain.tokens.get('shop') };
    const till = await openReplica({ ...site, ...options });
    onTestFinished(() => till.close());
    const traffic = async () => (await till.status()).hubTraffic;
    const rateOf = async (direction) => {
      const [before, begunAt] = [(await traffic())[direction], performance.now()];
      await sleep(3_000);
      return (1_000 * ((await traffic())[direction] - before)) / (performance.now() - begunAt);
    };
    return { chain, till, traffic, rateOf, own: till.session().collection('own/', binary) };
  }

  test('an upload keeps to the limit, stops in a pause without an alarm, and completes after it', async () => {
    const { chain, till, traffic, rateOf, own } = await openSite({ hubThrottle: { bytesPerSecond: RATE } });
    await Promise.all(Array.from({ length: 1_500 }, (_, i) => own.put(`${i}`, randomBytes(1_000))));
    await until('the upload has begun', async () => (await traffic()).sentBytes > 10_000);
    const rate = await rateOf('sentBytes');
    expect(rate).toBeLessThan(1.2 * RATE);
    expect(rate).toBeGreaterThan(RATE / 25);

    await till.throttleHub({ paused: true });
    await until('the connection is closed', () => chain.worker.connections === 0);
    await sleep(1_000);
    expect(chain.worker.connections).toBe(0);
    expect(await till.status()).toMatchObject({ notices: [], hubThrottle: { bytesPerSecond: RATE, paused: true } });
    await expect(till.dropArchived({ prefix: 'own/', before: 'own/z' })).rejects.toMatchObject({ reason: 'paused' });

    await till.throttleHub({ paused: false, bytesPerSecond: null });
    await until('the hub has everything', async () => Object.keys(await chain.content('shop')).length === 1_500);
  });

  test('a feed keeps to the limit, and an alarm does not wait for its end', async () => {
    const { chain, till, traffic, own } = await openSite({ hubThrottle: { bytesPerSecond: RATE } });
    await chain.send('all', listOf(3_000, 1_000));
    await until('the download has begun', async () => (await traffic()).receivedBytes > 50_000);
    const begunAt = performance.now();
    await own.put('alarm', Buffer.from('fire'));
    await until('the hub has the alarm', async () => (await chain.content('shop'))['own/alarm'] === 'fire');
    expect((await traffic()).receivedBytes).toBeLessThan(RATE * (8 + (performance.now() - begunAt) / 1_000));
    expect(await till.session().collection('price/', binary).get('0')).toBeUndefined();
  });

  test('alarms do not wait for the pages of a feed, whose connection ends with it', async () => {
    const { chain, till, traffic, own } = await openSite({ hubThrottle: { bytesPerSecond: RATE } });
    await chain.send('all', listOf(3_000, 1_000));
    await until('the pages have grown', async () => (await traffic()).receivedBytes > 3 * RATE);
    await until('the feed has its own connection', () => chain.worker.connections === 2);
    // A page of the feed lasts three seconds, so the two would take turns on one connection.
    const before = (await traffic()).receivedBytes;
    for (let alarm = 0; alarm < 5; alarm++) {
      await own.put('alarm', Buffer.from(`${alarm}`));
      await until('the hub has the alarm', async () => (await chain.content('shop'))['own/alarm'] === `${alarm}`);
    }
    expect((await traffic()).receivedBytes - before).toBeLessThan(4 * 3 * RATE);

    await till.throttleHub({ paused: true });
    await until('both connections are closed', () => chain.worker.connections === 0);
    expect((await till.status()).notices).toEqual([]);
    await till.throttleHub({ paused: false, bytesPerSecond: null });
    const prices = till.session().collection('price/', binary);
    await until('the site has the list', async () => (await prices.get('2999')) !== undefined);
    expect(await prices.scan().toArray()).toHaveLength(3_000);
    await until('one connection is left', () => chain.worker.connections === 1);
  });

  test('a long page of several feeds equals the short pages that it joins', async () => {
    const { chain } = await openSite({ hubThrottle: { paused: true } });
    await chain.add('other', { feeds: ['all', 'north'] });
    await chain.send('all', listOf(2_500, 10));
    await chain.send('north', { 'price/5': 'north', 'price/2400': 'north' });
    const request = { call: 'feed', feed: 'all', feeds: ['all', 'north'], after: 0 };
    const short = [await feedPage(chain.engine, { ...request, bytesMax: PAGE_BYTES_MAX })];
    while (!short.at(-1).head.isLast)
      short.push(
        await feedPage(chain.engine, { ...request, after: short.at(-1).head.seqs.at(-1), bytesMax: PAGE_BYTES_MAX }),
      );

    const { head, rows } = await feedPage(chain.engine, { ...request, bytesMax: 2 * PAGE_BYTES_MAX });
    expect(short.length).toBeGreaterThan(2);
    expect(rows).toEqual(short.flatMap((page) => page.rows));
    expect(head).toMatchObject({ isLast: true, seqs: short.flatMap((page) => page.head.seqs), overridden: [5, 2_400] });
    expect(head.needs).toEqual([['north', (await chain.engine.heads()).get('north')]]);
  });
});
