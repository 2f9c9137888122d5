import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { loadList } from '../../src/hub/lists.js';
import { Downloads } from '../../src/hub/site/downloads.js';
import { FeedFollower } from '../../src/hub/site/feed-follower.js';
import { FeedUpdate } from '../../src/hub/site/feed-update.js';
import { LocalStore } from '../../src/hub/site/local-store.js';
import { numbersOf, reachedOf } from '../../src/hub/site/reached.js';
import { feedPage } from '../../src/hub/worker/feed-pages.js';
import { MISSING } from '../group/postgres/installed.js';
import { Chain, untilHas } from './chain.js';
import { serverForAll } from './postgres-server.js';
import { until } from './until.js';

const listOf = (count, priceOf) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`price/${i}`, priceOf(i)]));

describe.skipIf(MISSING !== null)('the feeds of a site', () => {
  const server = serverForAll();
  const newChain = async () => Chain.start(await server().newDatabase());
  const load = (chain, values) => {
    const list = new Map(Object.entries(values).map(([key, value]) => [key, Buffer.from(value)]));
    return loadList(chain.engine, 'all', list, { isReplacing: true, isDryRun: false });
  };

  /** Begins an update of a replica without a hub. The test decides when each step happens. */
  const beginUpdate = async ({ engine }, { driver }, feeds) => {
    const [heads, downloads] = [await engine.heads(), new Downloads({ call: (it) => feedPage(engine, it) }, Date.now)];
    const store = new LocalStore(driver, randomBytes(6).toString('hex'), Date.now);
    const update = new FeedUpdate(store, new Map(feeds.map((feed) => [feed, heads.get(feed)])));
    const step = () => update.step(downloads);
    const finish = async () => (await step()) || finish();
    return { step, finish };
  };

  test('a list is downloaded once, although a full disk undoes the attempts to apply it', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till', { hub: null });
    await chain.send('all', listOf(3, String));
    let [pages, isFull] = [0, true];
    class FullStore extends LocalStore {
      write = (parts) => void (isFull || super.write(parts));
      settle = () => (isFull ? Promise.reject(new Error('full')) : super.settle());
    }
    const downloads = new Downloads({ call: (it) => ++pages && feedPage(chain.engine, it) }, Date.now);
    const follower = new FeedFollower(new FullStore(till.driver, 'full', Date.now), downloads);
    follower.heads = await chain.engine.heads();
    const view = { lacking: () => new Map() };
    for (let step = 0; step < 10; step++) {
      isFull = step < 9;
      follower.review(view);
      await follower.step(view).catch(() => undefined);
    }
    expect([pages, await till.content()]).toEqual([1, listOf(3, String)]);
  });

  test('a replica and its peer switch to a list of several pages atomically', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    const peer = await chain.replica('shop', 'peer', { peers: [till], hub: null });
    const shown = new Set();
    for (const [price, count] of [
      ['1', 5_000],
      ['2', 4_500],
      ['3', 5_000],
    ]) {
      await load(
        chain,
        listOf(count, () => price),
      );
      const watch = async ({ session }) => {
        const keys = [0, 1_500, 3_000, 4_499, 4_999].map((i) => `price/${i}`);
        const found = await session.collection('').getMany(keys);
        const values = keys.map((key) => found.get(key) ?? '-').join('');
        shown.add(values);
        return values.startsWith(price);
      };
      await Promise.all(
        [till, peer].map((replica) => until('the list has arrived', () => watch(replica), { everyMs: 0 })),
      );
    }
    shown.delete('-----');
    expect([...shown]).toEqual(['11111', '2222-', '33333']);
  });

  test('unchanged entries are neither downloaded nor sent back', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    const list = listOf(2_000, (i) => `${i}`);
    await load(chain, list);
    await chain.untilHubHas('shop', list);
    await chain.untilCaughtUp('shop');
    const { rows, feedEntries } = chain.worker.tally;
    await load(chain, Object.assign(list, { 'price/7': 'new' }));
    await untilHas(till, list);
    await chain.untilCaughtUp('shop');
    expect([chain.worker.tally.rows - rows, chain.worker.tally.feedEntries - feedEntries]).toEqual([1, 1]);
  });

  test('a list arrives over a link that drops before a full page has passed', async () => {
    const chain = await newChain();
    const link = await chain.link();
    link.downMax = 40_000;
    const till = await chain.replica('shop', 'till', { hub: link.hub });
    const list = listOf(1_500, () => randomBytes(100).toString('hex'));
    await load(chain, list);
    await untilHas(till, list);
    expect(link.connections).toBeGreaterThan(4);
  });

  test('after each change of its feeds, a site has their values, and keeps its own', async () => {
    const chain = await newChain();
    await chain.add('other', { feeds: ['north', 'south'] });
    await chain.add('shop', { feeds: ['all', 'north'] });
    await chain.send('all', { tea: 'usual', stock: '100' });
    await chain.send('north', { soup: 'north' });
    await chain.send('south', { soup: 'south', tea: 'south' });
    const till = await chain.replica('shop', 'till');
    await untilHas(till, { tea: 'usual', stock: '100', soup: 'north' });
    await till.session.increment('stock', -30);
    await chain.add('shop', { feeds: ['all', 'south'] });
    await untilHas(till, { tea: 'south', stock: '70', soup: 'south' });
    await chain.add('shop', { feeds: ['all', 'north'] });
    await untilHas(till, { tea: 'usual', stock: '70', soup: 'north' });
    await chain.untilCaughtUp('shop');
  });

  test('a key that has moved to an earlier feed keeps its value at a new site, and when the feeds change', async () => {
    const chain = await newChain();
    await chain.add('new', { feeds: ['all', 'north'] });
    await chain.add('shop');
    await chain.send('north', { soup: 'north', stock: '5', gone: 'north' });
    await chain.send('north', { soup: null, stock: null, gone: null });
    await chain.send('all', { soup: 'usual', stock: '100' });
    await untilHas(await chain.replica('new', 'till'), { soup: 'usual', stock: '100' });
    const till = await chain.replica('shop', 'till');
    await untilHas(till, { soup: 'usual', stock: '100' });
    await till.session.increment('stock', -30);
    await chain.send('north', { tea: 'north' });
    await chain.add('shop', { feeds: ['all', 'north'] });
    await untilHas(till, { soup: 'usual', stock: '70', tea: 'north' });
    await chain.untilCaughtUp('shop');
  });

  test('the last feed that has a key decides its value, whatever the order of the changes', async () => {
    const chain = await newChain();
    await chain.add('shop', { feeds: ['all', 'north'] });
    const till = await chain.replica('shop', 'till');
    await chain.send('north', { tea: 'north' });
    await untilHas(till, { tea: 'north' });
    await chain.send('all', { tea: 'usual', step: '1' });
    await untilHas(till, { tea: 'north', step: '1' });
    await chain.send('north', { tea: null });
    await untilHas(till, { tea: 'usual', step: '1' });
    await chain.send('north', { tea: 'dear' });
    await chain.add('shop', { feeds: ['north', 'all'] });
    await chain.send('north', { step: '2', last: '1' });
    await untilHas(till, { tea: 'usual', step: '1', last: '1' });
    await chain.send('all', { tea: null, step: null });
    await untilHas(till, { tea: 'dear', step: '2', last: '1' });
    await chain.send('north', { tea: null });
    await untilHas(till, { step: '2', last: '1' });
  });

  test('a list that appears during an update of another feed takes effect whole', async () => {
    const [chain, feeds] = [await newChain(), ['all', 'north']];
    await chain.add('shop', { feeds });
    const till = await chain.replica('shop', 'till', { hub: null });
    await chain.send('all', { tea: 'usual' });
    const update = await beginUpdate(chain, till, feeds);
    await chain.send('north', { tea: 'north', soup: 'north' });
    await update.finish();
    expect(await till.content()).toEqual({ tea: 'north', soup: 'north' });
  });

  test('a late update of one feed does not hide the newer value that a peer has from another', async () => {
    const [chain, feeds] = [await newChain(), ['all', 'north']];
    await chain.add('shop', { feeds });
    const start = (id, options) => chain.replica('shop', id, { dataDir: join(chain.folder, id), ...options });
    const [a, b] = [await start('a', { hub: null }), await start('b', { hub: null })];
    await chain.send('all', { tea: 'usual' });
    const late = await beginUpdate(chain, a, feeds);
    await late.step();
    await chain.send('north', { tea: 'north' });
    await (await beginUpdate(chain, b, feeds)).finish();
    await pause(2);
    await late.finish();
    await b.stop();
    const linked = await start('b', { hub: null, peers: [a] });
    await untilHas(linked, { tea: 'usual' });
    await linked.stop();
    await start('b', { peers: [a] });
    await untilHas(a, { tea: 'north' });
  });

  test('lists of several pages overlay each other, also where one has far larger values', async () => {
    const chain = await newChain();
    await chain.add('shop', { feeds: ['all', 'north'] });
    const [usual, north] = [listOf(2_500, (i) => `${i}`), listOf(1_200, (i) => `${i}`.padEnd(900, '.'))];
    await chain.send('north', north);
    await chain.send('all', usual);
    const till = await chain.replica('shop', 'till');
    await untilHas(till, { ...usual, ...north });
    await chain.send(
      'north',
      listOf(1_200, () => null),
    );
    await untilHas(till, usual);
  });

  test('entries that a restored engine has lost are reported, and the next one makes all sites equal', async () => {
    const chain = await newChain();
    await chain.add('b');
    const a = await chain.replica('a', 'till');
    await chain.send('all', { tea: '2.00' });
    await chain.untilHubHas('a', { tea: '2.00' });
    const restore = await chain.backUp();
    await chain.send('all', { tea: '2.50' });
    await chain.untilHubHas('a', { tea: '2.50' });
    await restore();
    const b = await chain.replica('b', 'till');
    await untilHas(b, { tea: '2.00' });
    await chain.untilStatus('a', { problem: expect.stringContaining('entries of the feed all that the hub has lost') });
    await chain.send('all', { milk: '1' });
    for (const till of [a, b]) await untilHas(till, { tea: '2.00', milk: '1' });
    await chain.untilCaughtUp('a');
  });

  test('a lost entry does not return from a peer to a replica that has recovered only its number', async () => {
    const chain = await newChain();
    // The hub gets the site's marker of the feed, but not its prices.
    await chain.add('shop', { prefixes: ['stock/'] });
    const start = (id, options) => chain.replica('shop', id, { dataDir: join(chain.folder, id), ...options });
    const lost = await start('lost');
    const left = await start('left', { peers: [lost], hub: null });
    const peer = await start('peer', { peers: [lost], hub: null });
    await chain.send('all', { tea: '2.00' });
    await untilHas(left, { tea: '2.00' });
    await left.stop();
    const restore = await chain.backUp();
    await chain.send('all', { tea: '2.50' });
    await untilHas(peer, { tea: '2.50' });
    await peer.session.put('open', 'yes');
    await untilHas(lost, { tea: '2.50', open: 'yes' });
    await peer.stop();
    await restore();
    await lost.session.put('stock/tea', '7');
    await chain.untilHubHas('shop', { 'stock/tea': '7' });
    await lost.stop();
    await chain.send('all', { milk: '1' });
    const again = await start('left');
    await untilHas(again, { tea: '2.00', 'stock/tea': '7', milk: '1' });
    await start('peer', { peers: [again], hub: null });
    await untilHas(again, { tea: '2.00', 'stock/tea': '7', milk: '1', open: 'yes' });
  });

  test('a price that has changed back holds against the earlier change, which a peer brings after a recovery', async () => {
    const chain = await newChain();
    await chain.add('shop', { prefixes: ['stock/'] });
    const start = (id, options) => chain.replica('shop', id, { dataDir: join(chain.folder, id), ...options });
    const lost = await start('lost');
    const left = await start('left', { peers: [lost], hub: null });
    const peer = await start('peer', { peers: [lost], hub: null });
    await chain.send('all', { tea: '2.00' });
    await untilHas(left, { tea: '2.00' });
    await left.stop();
    await chain.send('all', { tea: '2.50' });
    await untilHas(peer, { tea: '2.50' });
    await peer.session.put('open', 'yes');
    await untilHas(lost, { tea: '2.50', open: 'yes' });
    await peer.stop();
    await chain.send('all', { tea: '2.00' });
    await untilHas(lost, { tea: '2.00', open: 'yes' });
    await lost.session.put('stock/tea', '7');
    await chain.untilHubHas('shop', { 'stock/tea': '7' });
    await lost.stop();
    await chain.send('all', { milk: '1' });
    const recovered = await start('left');
    await untilHas(recovered, { tea: '2.00', 'stock/tea': '7', milk: '1' });
    // Without the hub, nothing corrects the price again.
    await recovered.stop();
    const again = await start('left', { hub: null });
    await start('peer', { peers: [again], hub: null });
    await untilHas(again, { tea: '2.00', 'stock/tea': '7', milk: '1', open: 'yes' });
  });

  test('the numbers that two replicas have reached apart are both kept', async () => {
    const chain = await newChain();
    const start = (id, options) =>
      chain.replica('shop', id, { dataDir: join(chain.folder, id), hub: null, ...options });
    const [a, b] = [await start('a'), await start('b')];
    for (const [replica, tea] of [
      [a, '2.00'],
      [b, '2.50'],
    ]) {
      await chain.send('all', { tea });
      await (await beginUpdate(chain, replica, ['all'])).finish();
    }
    await b.stop();
    await start('b', { peers: [a] });
    const numbers = () => numbersOf(reachedOf(new LocalStore(a.driver, 'reader', Date.now)), 'all');
    await expect.poll(numbers, { timeout: 20_000 }).toHaveLength(2);
  });

  test('a site that sends only some prefixes gets its prices again after it was emptied', async () => {
    const chain = await newChain();
    await chain.add('shop', { prefixes: ['stock/'] });
    await chain.send('all', { price: '2', 'stock/tea': '100' });
    const lost = await chain.replica('shop', 'till', { dataDir: join(chain.folder, 'lost') });
    await untilHas(lost, { price: '2', 'stock/tea': '100' });
    await lost.session.increment('stock/tea', -30);
    await chain.untilHubHas('shop', { 'stock/tea': '70' });
    await lost.stop();
    await untilHas(await chain.replica('shop', 'till'), { price: '2', 'stock/tea': '70' });
  });
});
