import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { revisionKey } from '../../src/base/history-keys.js';
import { promised } from '../../src/base/outcome.js';
import { openDevice } from '../../src/device/node/library.js';
import { resetSite } from '../../src/hub/admin.js';
import { decodeCursor } from '../../src/hub/site/cursor.js';
import { appliedOf, markerPart } from '../../src/hub/site/feeds.js';
import { LocalStore } from '../../src/hub/site/local-store.js';
import { restoreSite } from '../../src/server/backup/restore-site.js';
import { MISSING } from '../group/postgres/installed.js';
import { freePort } from '../support/ports.js';
import { Chain, compactAll, lowerLimits, untilHas, writeMany } from './chain.js';
import { allRows, digest, ODD_KEYS, ODD_VALUES } from './engine-conformance.js';
import { PostgresServer, sql } from './postgres-server.js';
import { until } from './until.js';

const BYTES = { encode: (value) => value, decode: (bytes) => bytes };
const noise = (bytes) => randomBytes(bytes / 2).toString('hex');
const sale = (i) => ({ kind: 'put', key: `sale/${100_000 + i}`, value: noise(200) });

describe.skipIf(MISSING !== null)('sites and their hub', () => {
  let server = null;
  beforeAll(async () => {
    server = await PostgresServer.start();
  });
  afterAll(() => server?.end());

  const newChain = async () => Chain.start(await server.newDatabase());
  const untilReported = (chain, site, expected) =>
    until('the site has reported', async () => expect((await chain.engine.site(site)).report).toMatchObject(expected));

  test('the hub gets the current value of every kind of write, and each site has its own rows', async () => {
    const chain = await newChain();
    const [one, other] = [await chain.replica('shop 1 ☕', 'till 1'), await chain.replica('shop-2', 'till')];
    await one.session.batch([
      { kind: 'put', key: 'menu', value: '{"tea":2}' },
      { kind: 'increment', key: 'sold', by: 2 },
      { kind: 'put', key: 'gone', value: 'x' },
    ]);
    await other.session.put('menu', 'theirs');
    await chain.untilSent(one);
    await one.session.increment('sold', 3);
    await one.session.merge('menu', '{"cake":4}', 'json-merge-patch@1');
    await one.session.addToSet('staff', 'ana');
    await one.session.delete('gone');
    const { stamp } = await one.session.put('hold', 'x', { ttlMs: 3_600_000 });
    expect(await chain.untilSent(one)).toEqual({ menu: '{"tea":2,"cake":4}', sold: '5', staff: '["ana"]', hold: 'x' });
    const { expires, ...row } = await chain.engine.get(one.site, 'hold');
    expect([row.stamp, Math.round((expires - Date.now()) / 3_600_000)]).toEqual([
      `${stamp.acceptTime}@${stamp.origin}`,
      1,
    ]);
    expect(await chain.untilSent(other)).toEqual({ menu: 'theirs' });
    await untilReported(chain, one.site, { replica: 'till 1', backlog: 0, problem: null });
  });

  test("a site's kept history has the writes of its feeds, and does not reach the hub", async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await promised((done) => till.driver.keepHistory({ prefix: '', keepMs: 86_400_000 }, done));
    for (const price of ['2', '3']) {
      await chain.send('all', { price });
      await untilHas(till, { price });
    }
    await till.session.put('sale', 'tea');
    await chain.untilHubHas('shop', { price: '3', sale: 'tea' });
    expect((await till.session.history('price')).writes.map(({ value }) => value)).toEqual(['2', '3']);
    expect(await chain.engine.get('shop', revisionKey('sale', (await till.session.get('sale')).stamp))).toBeNull();
  });

  test('every key and value passes down a feed, up to the hub, and through a restore', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    const values = Object.fromEntries([
      ...ODD_KEYS.map((key) => [key, Buffer.from(key)]),
      ...ODD_VALUES.map((value, i) => [`v${i}`, value]),
    ]);
    const digestsOf = (entries) => Object.fromEntries(entries.map(({ key, value }) => [key, digest(value)]));
    const expected = digestsOf(Object.entries(values).map(([key, value]) => ({ key, value })));
    await chain.send('all', values);
    await until(
      'the hub has them',
      async () => expect(digestsOf(await allRows(chain.engine, 'shop'))).toEqual(expected),
      { everyMs: 500 },
    );
    await chain.untilCaughtUp('shop');
    await till.stop();
    const dataDir = join(chain.folder, 'restored');
    await restoreSite(chain.engine, await chain.engine.site('shop'), 'till', dataDir);
    const restored = await chain.replica('shop', 'till', { dataDir, hub: null });
    expect(digestsOf(await restored.sessionWith(BYTES).collection('').scan().toArray())).toEqual(expected);
  });

  test('a site receives its own feeds, also one that it is given later', async () => {
    const chain = await newChain();
    await chain.add('oslo', { feeds: ['all', 'north'] });
    await chain.add('rome', { feeds: ['all'] });
    const many = Object.fromEntries(Array.from({ length: 1_200 }, (_, i) => [`item/${i}`, `${i}`]));
    await chain.send('all', { ...many, 'price/tea': '2', 'price/milk': '1' });
    await chain.send('north', { 'price/soup': '5' });
    const [oslo, rome] = [await chain.replica('oslo', 'till'), await chain.replica('rome', 'till')];
    await untilHas(oslo, { ...many, 'price/tea': '2', 'price/milk': '1', 'price/soup': '5' });
    await chain.send('all', { 'price/tea': '3', 'price/milk': null });
    await untilHas(oslo, { ...many, 'price/tea': '3', 'price/soup': '5' });
    await untilHas(rome, { ...many, 'price/tea': '3' });
    await chain.add('rome', { feeds: ['all', 'north'] });
    await untilHas(rome, { ...many, 'price/tea': '3', 'price/soup': '5' });
    await untilReported(chain, 'rome', { applied: [...(await chain.engine.heads())].sort() });
  });

  test('a late duplicate of an old price is corrected', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await chain.send('all', { 'price/tea': '2' });
    const old = await chain.engine.feed('all', 0);
    await chain.send('all', { 'price/tea': '3' });
    await untilHas(till, { 'price/tea': '3' });
    const store = new LocalStore(till.driver, 'late', Date.now);
    store.write([
      { key: 'price/tea', operation: { kind: 'put', value: old[0].value } },
      markerPart('all', 0, old[0].seq),
    ]);
    expect(appliedOf(store, 'all')).toBe(old[0].seq);
    await untilHas(till, { 'price/tea': '3' });
  });

  test('one replica sends for its site, and another takes over when it stops', async () => {
    const chain = await newChain();
    const a = await chain.replica('shop', 'a');
    await a.session.put('first', '1');
    await chain.untilSent(a);
    const b = await chain.replica('shop', 'b', { peers: [a] });
    await b.session.increment('sold');
    await until('the hub has the write of b', async () => (await chain.content('shop')).sold === '1');
    // The hub may have the write of b before b has that of a.
    await untilHas(b, { first: '1', sold: '1' });
    await until('one stands by', () => a.uplink.state.isSending !== b.uplink.state.isSending);
    await a.stop();
    await b.session.increment('sold');
    await chain.send('all', { price: '2' });
    await untilHas(b, { first: '1', sold: '2', price: '2' });
    await chain.untilSent(b);
    expect((await chain.engine.site('shop')).position.copy).toBe(1);
  });

  test('after an outage, a restart and a compaction, a site sends only what changed', async () => {
    lowerLimits({ aloneWritesMax: 0 });
    const chain = await newChain();
    const options = { dataDir: join(chain.folder, 'till'), retryWindowMs: 0 };
    const before = await chain.replica('shop', 'till', options);
    await writeMany(before.session, 2_000, sale);
    await before.session.put('lasting', 'until further notice');
    await chain.untilSent(before);
    await before.stop();
    const offline = await chain.replica('shop', 'till', { ...options, hub: null });
    for (let i = 0; i < 50; i++) await offline.session.increment('sold');
    await offline.session.delete(sale(7).key);
    await offline.session.put(sale(8).key, 'corrected');
    await offline.session.put('lasting', 'for a moment', { ttlMs: 1 });
    await pause(5);
    await compactAll(offline);
    await offline.stop();
    const rows = chain.worker.tally.rows;
    const after = await chain.replica('shop', 'till', options);
    expect(await chain.untilSent(after)).toMatchObject({ sold: '50' });
    expect(chain.worker.tally.rows - rows).toBe(4);
  });

  test('a catch-up completes over a link that drops before a full page has passed', async () => {
    const chain = await newChain();
    const link = await chain.link();
    link.cut();
    const till = await chain.replica('shop', 'till', { hub: link.hub });
    await writeMany(till.session, 3_000, sale);
    Object.assign(link, { isDown: false, bytesMax: 40_000 });
    await chain.untilSent(till);
    expect(link.connections).toBeGreaterThan(8);
    expect(chain.worker.tally.rows).toBeLessThanOrEqual(3_000);
  });

  test('a copy resumes after a restart, with the deletes that happened meanwhile', async () => {
    const chain = await newChain();
    const options = { dataDir: join(chain.folder, 'till') };
    const offline = await chain.replica('shop', 'till', { ...options, hub: null });
    await writeMany(offline.session, 4_000, sale);
    await offline.stop();
    // The second page fails, and a smaller one is the last to commit.
    let commits = 0;
    const commit = (...words) =>
      [1, 3].includes(++commits) ? chain.engine.commit(...words) : Promise.reject(new Error('full'));
    const failing = await chain.startWorker({ engine: { ...chain.engine, commit } });
    const first = await chain.replica('shop', 'till', { ...options, hub: { workers: [failing.at] } });
    await until('pages fail', () => commits > 3);
    const sent = Object.keys(await chain.content('shop'));
    const { walked } = decodeCursor((await chain.engine.site('shop')).position.cursor);
    expect(walked.upTo).toBe(sent.at(-1));
    for (const key of [sent[0], sent.at(-1)]) await first.session.delete(key);
    await first.stop();
    await chain.untilSent(await chain.replica('shop', 'till', options));
    expect(chain.worker.tally.rows).toBeLessThan(3_100);
  });

  test('a page whose answer was lost is not sent again', async () => {
    const chain = await newChain();
    let rows = 0;
    const commit = async (site, page) => {
      rows += page.rows.filter(({ key }) => !key.startsWith('\0')).length;
      await chain.engine.commit(site, page);
      throw new Error('connection reset');
    };
    const worker = await chain.startWorker({ engine: { ...chain.engine, commit } });
    const till = await chain.replica('shop', 'till', { hub: { workers: [worker.at] } });
    for (const key of ['a', 'b', 'c']) {
      await till.session.put(key, '1');
      await chain.untilSent(till);
    }
    expect(rows).toBe(3);
  });

  test('while the engine rejects writes, a site works, gets its feeds and reports why it cannot send', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    // The backlog is exact only after the first copy.
    await chain.untilSent(till);
    await sql(
      chain.url,
      `create function no_room() returns trigger language plpgsql as $$ begin raise disk_full using message = 'No space left on device'; end $$;
       create trigger no_room before insert on hub.values for each row execute function no_room()`,
    );
    await writeMany(till.session, 300, sale);
    await untilReported(chain, 'shop', { backlog: 300, problem: expect.stringContaining('No space left on device') });
    await chain.send('all', { price: '2' });
    await until('the price has arrived', async () => (await till.content()).price === '2');
    expect(till.warnings.filter((warning) => warning.includes('No space'))).toHaveLength(1);
    await sql(chain.url, 'drop trigger no_room on hub.values');
    await chain.untilSent(till);
    await untilReported(chain, 'shop', { backlog: 0, problem: null });
  });

  test('a site catches up after a crash of the engine', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await till.session.put('before', '1');
    await chain.untilSent(till);
    await server.crash();
    await till.session.put('during', '2');
    await until('the replica shows the outage', () => till.uplink.state.error?.code === 'ERR_ENGINE');
    await until('the worker is not ready', async () => (await fetch(`http://${chain.worker.at}/ready`)).status === 503);
    expect(till.uplink.state.backlog).toBe(1);
    await server.run();
    await until('the hub answers', () => chain.content('shop'));
    await chain.untilSent(till);
    expect(chain.worker.tally.rows).toBe(2);
  });

  test('after the engine is restored from a backup, sites resend the difference and get new prices', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await till.session.put('old', '1');
    await till.session.put('gone', '1');
    await chain.untilSent(till);
    const restore = await chain.backUp();
    await till.session.delete('gone');
    for (const price of ['2', '3', '4']) await chain.send('all', { price });
    await untilHas(till, { old: '1', price: '4' });
    await chain.untilSent(till);
    await restore();
    await chain.send('all', { price: '5' });
    await untilHas(till, { old: '1', price: '5' });
    await chain.untilSent(till);
  });

  test('a reset removes the rows that the site does not have, except expired ones', async () => {
    const chain = await newChain();
    const lost = await chain.replica('shop', 'till');
    await writeMany(lost.session, 3, sale);
    await lost.session.put('receipt', 'x', { ttlMs: 1 });
    await until('the hub has the receipt', async () => (await chain.engine.get('shop', 'receipt')) !== null);
    await lost.stop();
    await resetSite(chain.engine, 'shop');
    const empty = await chain.replica('shop', 'till');
    await empty.session.put('new', '1');
    await chain.untilHubHas('shop', { new: '1' });
    await chain.untilCaughtUp('shop');
    expect([await empty.content(), await chain.engine.get('shop', 'receipt')]).toEqual([
      { new: '1' },
      expect.anything(),
    ]);
  });

  test('a restored site continues where the lost one ended, without a new copy', async () => {
    const chain = await newChain();
    const terms = { history: 'whole', retryWindowMs: 5_000 };
    const lost = await chain.replica('shop', 'till', terms);
    await writeMany(lost.session, 1_500, sale);
    await lost.session.increment('sold', 4);
    await lost.session.put('hold', 'x', { ttlMs: 3_600_000 });
    const rows = await chain.untilSent(lost);
    await chain.untilCaughtUp('shop');
    await lost.stop();
    const dataDir = join(chain.folder, 'restored');
    const restored = await restoreSite(chain.engine, await chain.engine.site('shop'), 'new-till', dataDir);
    expect(restored).toMatchObject({ keys: 1_502, terms });
    const sent = chain.worker.tally.rows;
    const till = await chain.replica('shop', 'new-till', { ...terms, dataDir });
    expect(await till.content()).toEqual(rows);
    expect((await till.session.get('hold')).expires).toBeDefined();
    await till.session.increment('sold');
    await till.session.delete(sale(0).key);
    expect(await chain.untilSent(till)).toMatchObject({ sold: '5' });
    expect(chain.worker.tally.rows - sent).toBe(2);
    const namesake = await chain.replica('shop', 'till', { ...terms, peers: [till] });
    await until('a new replica with the lost ID has joined', async () => (await namesake.content()).sold === '5');
  });

  test.each(['till', 'new-till'])("after a restore as %s, a device's writes still count once", async (id) => {
    const chain = await newChain();
    const web = { listen: { host: '127.0.0.1', port: await freePort() } };
    const lost = await chain.replica('shop', 'till', { web });
    const servers = [`http://127.0.0.1:${web.listen.port}`];
    const device = await openDevice({
      name: 'pad',
      user: 'ana',
      servers,
      follow: [''],
      dataDir: join(chain.folder, 'pad'),
    });
    try {
      await (await device.counters('sold/').increment('tea')).accepted();
      await until('the hub has the sale', async () => (await chain.content('shop'))['sold/tea'] === '1');
      await chain.untilCaughtUp('shop');
      await lost.stop();
      const dataDir = join(chain.folder, 'restored');
      await restoreSite(chain.engine, await chain.engine.site('shop'), id, dataDir);
      const till = await chain.replica('shop', id, { dataDir, web });
      await (await device.counters('sold/').increment('tea', 10)).accepted();
      await chain.send('all', { price: '2' });
      await until('the device has the price', async () => (await device.collection('').get('price')) === '2');
      expect(await till.content()).toEqual({ 'sold/tea': '11', price: '2' });
      await until('the hub has both sales', async () => (await chain.content('shop'))['sold/tea'] === '11');
    } finally {
      await device.close();
    }
  });

  test('a restore of a site that is still sending fails, and disturbs nothing', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await till.session.put('a', '1');
    await chain.untilSent(till);
    const site = await chain.engine.site('shop');
    await till.session.put('b', '2');
    await chain.untilSent(till);
    const dataDir = join(chain.folder, 'restored');
    await expect(restoreSite(chain.engine, site, 'other', dataDir)).rejects.toThrow('site shop is still sending');
    expect(existsSync(dataDir) ? readdirSync(dataDir) : []).toEqual([]);
    await till.session.put('c', '3');
    await chain.untilSent(till);
  });

  test('once tombstones were dropped, a site still deletes the rows, and expired ones stay', async () => {
    const chain = await newChain();
    const options = { dataDir: join(chain.folder, 'till'), retryWindowMs: 0 };
    lowerLimits({ aloneWritesMax: 0, tombstonesMax: 10 });
    const before = await chain.replica('shop', 'till', options);
    await before.session.put('receipt', 'x', { ttlMs: 1 });
    await writeMany(before.session, 100, sale);
    await chain.untilSent(before);
    await before.stop();
    const offline = await chain.replica('shop', 'till', { ...options, hub: null });
    for (let i = 0; i < 60; i++) await offline.session.delete(sale(i).key);
    await writeMany(offline.session, 60, (i) => ({ kind: 'put', key: `scan/${i}`, value: 'x', ttlMs: 1 }));
    await pause(5);
    await compactAll(offline);
    await until('tombstones are dropped', async () => {
      await offline.compact();
      return offline.driver.feeds.core.status.counts.tombstones <= 20;
    });
    await offline.stop();
    expect(Object.keys(await chain.untilSent(await chain.replica('shop', 'till', options)))).toHaveLength(40);
    expect((await chain.engine.get('shop', 'receipt')).value.toString()).toBe('x');
  });
});
