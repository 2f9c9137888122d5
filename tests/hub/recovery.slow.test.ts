import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { promised } from '../../src/base/outcome.js';
import { openDevice } from '../../src/device/node/library.js';
import { forgetReplica, retryRows } from '../../src/hub/admin.js';
import { isBehind } from '../../src/hub/status.js';
import { Procedures } from '../../src/kv/machine/procedures.js';
import { restoreSite } from '../../src/server/backup/restore-site.js';
import { refusalOfDiscovered } from '../../src/server/discovery/start.js';
import { MISSING } from '../group/postgres/installed.js';
import { freePort } from '../support/ports.js';
import { Chain, compactAll, lowerLimits, PATIENT, untilHas, writeMany } from './chain.js';
import { serverForAll } from './postgres-server.js';
import { until } from './until.js';

/** Reverts as a hypervisor does: the files get their old content, and keep their identity. */
function revert(from, to) {
  const names = readdirSync(from);
  for (const name of readdirSync(to)) if (!names.includes(name)) rmSync(join(to, name), { recursive: true });
  for (const entry of readdirSync(from, { withFileTypes: true })) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)];
    if (entry.isFile()) writeFileSync(target, readFileSync(source));
    if (!entry.isDirectory()) continue;
    mkdirSync(target, { recursive: true });
    revert(source, target);
  }
}

describe.skipIf(MISSING !== null)('a site whose replicas diverge from its hub', () => {
  const server = serverForAll();
  const newChain = async () => Chain.start(await server().newDatabase());

  /** Two tills that have met, and are then started again without a link. */
  async function splitShop(chain, options = {}) {
    const start = (id, peers = []) => chain.replica('shop', id, { dataDir: join(chain.folder, id), peers, ...options });
    const a = await start('a');
    const b = await start('b', [a]);
    await a.session.put('table', 'free');
    await untilHas(b, { table: 'free' });
    await b.session.increment('sold', 1);
    await untilHas(a, { table: 'free', sold: '1' });
    await chain.untilSent(a);
    await Promise.all([a.stop(), b.stop()]);
    return { start, a: await start('a'), b: await start('b') };
  }

  test('the hub merges the writes of both sides of a partition, and the status reports it', async () => {
    const chain = await newChain();
    const { start, a, b } = await splitShop(chain, PATIENT);
    await a.session.put('table', 'taken');
    await pause(2);
    await b.session.delete('table');
    for (const [till, name] of [
      [a, 'a'],
      [b, 'b'],
      [a, 'c'],
    ]) {
      await till.session.batch([
        { kind: 'put', key: `sale/${name}`, value: 'tea' },
        { kind: 'increment', key: 'sold', by: 10 },
      ]);
      await till.session.append('log', name);
      await till.session.merge('menu', `{"${name}":1}`, 'json-merge-patch@1');
      await pause(2);
    }
    const all = {
      'sale/a': 'tea',
      'sale/b': 'tea',
      'sale/c': 'tea',
      sold: '31',
      log: 'abc',
      menu: '{"a":1,"b":1,"c":1}',
    };
    await chain.untilHubHas('shop', all);
    const lacking = (replica) => ({ replica, backlog: 0, problem: expect.stringContaining('lacks writes') });
    await chain.untilStatus('shop', { replicas: [lacking('a'), lacking('b')] });
    expect((await chain.status('shop')).problem).not.toMatch(/reset|restore/);
    await b.stop();
    await untilHas(await start('b', [a]), all);
    await chain.untilCaughtUp('shop');
    expect([await chain.content('shop'), await a.content()]).toEqual([all, all]);
  });

  test('a busy counter is merged beyond the trail that a row keeps', async () => {
    const chain = await newChain();
    const { a, b } = await splitShop(chain);
    for (let round = 1; round <= 3; round++) {
      for (let i = 0; i < 400; i++)
        await Promise.all([a.session.increment('sold'), b.session.increment('sold', 1_000)]);
      await chain.untilHubHas('shop', { table: 'free', sold: `${1 + round * 400_400}` });
    }
    expect((await chain.engine.statesOf('shop', ['sold']))[0].state.length).toBeLessThan(1_500);
  });

  test('the sale of a till that has lost its disk returns to all replicas, and sessions can go on from it', async () => {
    const chain = await newChain();
    const { a, b } = await splitShop(chain);
    await b.stop();
    await a.session.batch([
      { kind: 'put', key: 'sale/lost', value: 'soup' },
      { kind: 'increment', key: 'sold', by: 1 },
      { kind: 'delete', key: 'table' },
    ]);
    await chain.untilSent(a);
    await a.stop();
    const again = await chain.replica('shop', 'b', { dataDir: join(chain.folder, 'b') });
    const replaced = await chain.replica('shop', 'a', { peers: [again], hub: null });
    await again.session.increment('sold', 1);
    await untilHas(replaced, { 'sale/lost': 'soup', sold: '3' });
    await replaced.session.get('sale/lost');
    await replaced.session.increment('sold', 1);
    await chain.untilHubHas('shop', { 'sale/lost': 'soup', sold: '4' });
    await chain.untilCaughtUp('shop');
  });

  test('a recovered delete holds against the older put of a returning replica, even after its tombstone was dropped', async () => {
    lowerLimits({ tombstonesMax: 2 });
    const chain = await newChain();
    const { a, b } = await splitShop(chain);
    const startPeer = (peers) => chain.replica('shop', 'c', { dataDir: join(chain.folder, 'c'), peers, hub: null });
    const peer = await startPeer([a]);
    await b.stop();
    await a.session.put('order', 'soup');
    await untilHas(peer, { table: 'free', sold: '1', order: 'soup' });
    await peer.stop();
    await a.session.delete('order');
    await a.session.put('sale', 'soup');
    await writeMany(a.session, 10, (i) => ({ kind: 'delete', key: `other/${i}` }));
    const all = await chain.untilSent(a);
    await a.stop();
    const left = await chain.replica('shop', 'b', { dataDir: join(chain.folder, 'b') });
    await untilHas(left, all);
    const since = Date.now();
    await until('the recovery has ended', async () => (await chain.status('shop')).replicas[1].caughtUp > since);
    const { core } = left.driver.feeds;
    await until('the tombstone is dropped', async () => {
      await left.compact();
      return core.exchange.baseOf('order') === null;
    });
    const back = await startPeer([left]);
    await back.session.put('back', 'yes');
    for (const till of [left, back]) await untilHas(till, { ...all, back: 'yes' });
  });

  test('recovered writes reach a watch, and count once when their till returns', async () => {
    const chain = await newChain();
    const { start, a, b } = await splitShop(chain);
    const peer = await chain.replica('shop', 'peer', { peers: [b], hub: null });
    await a.session.increment('sold', 10);
    await a.session.put('sale', 'tea');
    await a.session.delete('table');
    await chain.untilSent(a);
    await untilHas(peer, { table: 'free', sold: '1' });
    const watches = [b, peer].map(({ session }) => session.watch(''));
    await Promise.all(watches.map((watch) => watch.begun()));
    await a.stop();
    const untilShown = (watch, expected) => {
      const shown = {};
      const follow = async () => {
        for await (const { key, value } of watch) shown[key] = value ?? null;
      };
      follow().catch((error) => Object.assign(shown, { error }));
      return until('the watch has the writes', () => expect(shown).toEqual(expected)).finally(() => watch.close());
    };
    for (const watch of watches) await untilShown(watch, { sale: 'tea', sold: '11', table: null });
    await untilShown(b.session.watch('', { from: 'start' }), { sale: 'tea', sold: '11' });
    const back = await start('a', [b]);
    await back.session.increment('sold', 100);
    await untilHas(b, { sale: 'tea', sold: '111' });
    await chain.untilHubHas('shop', { sale: 'tea', sold: '111' });
    await chain.untilCaughtUp('shop');
    expect([await back.content(), await chain.content('shop')]).toEqual(Array(2).fill({ sale: 'tea', sold: '111' }));
  });

  test('a sale that reaches the hub during a recovery holds, although its till and the hub then go back', async () => {
    const chain = await newChain();
    const { start, a, b } = await splitShop(chain);
    await Promise.all([a.stop(), b.stop()]);
    const [dataDir, snapshot] = [join(chain.folder, 'a'), join(chain.folder, 'snapshot')];
    const link = await chain.link();
    const till = await chain.replica('shop', 'a', { dataDir, hub: link.hub });
    await till.session.put('first', 'tea');
    await chain.untilSent(till);
    link.cut();
    cpSync(dataDir, snapshot, { recursive: true });
    const restoreHub = await chain.backUp();
    vi.spyOn(chain.engine, 'states').mockImplementationOnce(async (...page) => {
      link.isDown = false;
      await till.session.put('second', 'milk');
      await chain.untilSent(till);
      await till.stop();
      // The other till gets no newer view, from which it would recover again.
      vi.spyOn(chain.engine, 'report').mockRejectedValue(new Error('down'));
      return chain.engine.states(...page);
    });
    const recovering = await start('b');
    const sales = { table: 'free', sold: '1', first: 'tea', second: 'milk' };
    await untilHas(recovering, sales);
    await recovering.stop();
    vi.restoreAllMocks();
    await restoreHub();
    revert(snapshot, dataDir);
    const reverted = await start('a');
    await reverted.session.put('third', 'jam');
    await chain.untilSent(reverted);
    await reverted.stop();
    const offline = await chain.replica('shop', 'a', { dataDir, hub: null });
    const peer = await chain.replica('shop', 'b', { dataDir: join(chain.folder, 'b'), hub: null, peers: [offline] });
    for (const replica of [offline, peer]) await untilHas(replica, { ...sales, third: 'jam' });
    await offline.stop();
    await start('a', [peer]);
    await chain.untilHubHas('shop', { ...sales, third: 'jam' });
  });

  test.each(['before', 'after'])('a reverted till that sells %s it reaches the hub loses nothing', async (when) => {
    const chain = await newChain();
    const [dataDir, snapshot] = [join(chain.folder, 'till'), join(chain.folder, 'snapshot')];
    const sell = async (by, options) => {
      const till = await chain.replica('shop', 'till', { dataDir, ...options });
      await till.session.increment('sold', by);
      if (options === undefined) await chain.untilSent(till);
      await till.stop();
    };
    await sell(10);
    cpSync(dataDir, snapshot, { recursive: true });
    await sell(5);
    revert(snapshot, dataDir);
    if (when === 'before') await sell(1, { hub: null });
    const till = await chain.replica('shop', 'till', { dataDir });
    if (when === 'after') {
      await untilHas(till, { sold: '15' });
      await till.session.increment('sold', 1);
    }
    await untilHas(till, { sold: '16' });
    await chain.untilHubHas('shop', { sold: '16' });
    await chain.untilCaughtUp('shop');
  });

  test.each([{ clock: 'logical' }, { history: 'whole' }])(
    'an emptied site with %j recovers and compacts',
    async (terms) => {
      const chain = await newChain();
      const lost = await chain.replica('shop', 'till', terms);
      await lost.session.put('hold', 'x', { ttlMs: 3_600_000 });
      await lost.session.append('log', 'a');
      await chain.untilSent(lost);
      await lost.stop();
      const options = { ...terms, dataDir: join(chain.folder, 'till') };
      const empty = await chain.replica('shop', 'till', options);
      await untilHas(empty, { hold: 'x', log: 'a' });
      await empty.stop();
      const till = await chain.replica('shop', 'till', options);
      await till.compact();
      await till.session.append('log', 'b');
      await chain.untilHubHas('shop', { hold: 'x', log: 'ab' });
    },
  );

  test('a device gets the recovered writes, and its own write at the lost till counts once', async () => {
    const chain = await newChain();
    const { a, b } = await splitShop(chain);
    await Promise.all([a.stop(), b.stop()]);
    const web = { listen: { host: '127.0.0.1', port: await freePort() } };
    const start = (id) => chain.replica('shop', id, { dataDir: join(chain.folder, id), web });
    const servers = [`http://127.0.0.1:${web.listen.port}`];
    const lost = await start('a');
    const device = await openDevice({
      name: 'pad',
      user: 'ana',
      servers,
      follow: [''],
      dataDir: join(chain.folder, 'pad'),
    });
    onTestFinished(() => device.close());
    await (await device.counters('').increment('sold', 10)).accepted();
    await device.close();
    await lost.session.put('sale', 'tea');
    const hubHas = (values) =>
      until('the hub has them', async () => expect(await chain.content('shop')).toMatchObject(values));
    await hubHas({ sale: 'tea', sold: '11' });
    await lost.stop();
    const till = await start('b');
    const again = await openDevice({
      name: 'pad',
      user: 'ana',
      servers,
      follow: [''],
      dataDir: join(chain.folder, 'pad'),
    });
    onTestFinished(() => again.close());
    await again.counters('').increment('sold', 100);
    const all = { table: 'free', sale: 'tea', sold: '111' };
    await untilHas(till, all);
    await hubHas(all);
    await chain.send('all', { price: '2' });
    const shown = () => Promise.all(['sale', 'sold', 'price'].map((key) => again.collection('').get(key)));
    await until('the device has all', async () => expect(await shown()).toEqual(['tea', '111', '2']));
  });

  test('an emptied site gets its data back, and applies no old entry of its feed', async () => {
    const chain = await newChain();
    const lost = await chain.replica('shop', 'till');
    await chain.send('all', { stock: '100' });
    await untilHas(lost, { stock: '100' });
    await lost.session.increment('stock', -30);
    await chain.untilSent(lost);
    await lost.stop();
    await chain.send('all', { price: '2' });
    const empty = await chain.replica('shop', 'other');
    await empty.session.put('new', '1');
    await untilHas(empty, { stock: '70', price: '2', new: '1' });
    await chain.untilSent(empty);
  });

  test('a restored site applies no old entry of its feed, and may meet a replica with the old data', async () => {
    const chain = await newChain();
    const old = { dataDir: join(chain.folder, 'old') };
    const lost = await chain.replica('shop', 'till', old);
    await chain.send('all', { stock: '100' });
    await untilHas(lost, { stock: '100' });
    await lost.session.increment('stock', -30);
    await chain.untilSent(lost);
    await lost.stop();
    const dataDir = join(chain.folder, 'restored');
    expect(await restoreSite(chain.engine, await chain.engine.site('shop'), 'new', dataDir)).toMatchObject({
      isComplete: true,
    });
    const restored = await chain.replica('shop', 'new', { dataDir });
    await chain.untilCaughtUp('shop');
    await restored.session.increment('stock', -1);
    await untilHas(await chain.replica('shop', 'till', { ...old, peers: [restored] }), { stock: '69' });
    expect(await chain.untilSent(restored)).toEqual({ stock: '69' });
  });

  test('discovery links a restored site with a new till, and not with the site that it was to replace', async () => {
    const chain = await newChain();
    const lost = await chain.replica('shop', 'till');
    await lost.session.put('sale', 'tea');
    await chain.untilSent(lost);
    lost.uplink.close();
    const late = await chain.replica('shop', 'late', { hub: null, peers: [lost] });
    await untilHas(late, { sale: 'tea' });
    const dataDir = join(chain.folder, 'restored');
    await restoreSite(chain.engine, await chain.engine.site('shop'), 'new', dataDir);
    const restored = await chain.replica('shop', 'new', { dataDir, hub: null });
    const fresh = await chain.replica('shop', 'fresh', { hub: null });
    const codeOf = async (own, other) =>
      refusalOfDiscovered(own.driver, await promised((done) => other.driver.status(done)))?.code;

    // Discovery never links a retired replica, and the hub has not heard of the late one.
    expect(restored.driver.isRetired('till')).toBe(true);
    expect([await codeOf(late, restored), await codeOf(restored, late)]).toEqual(['ERR_NOT_LINKED', 'ERR_NOT_LINKED']);
    expect([await codeOf(fresh, restored), await codeOf(restored, fresh)]).toEqual([undefined, undefined]);
  });

  test('discovery links two clusters for the first time, unless they have an ID in common', async () => {
    const chain = await newChain();
    const tillOf = async (depotId, id) => {
      const depot = await chain.replica('shop', depotId, { hub: null });
      const till = await chain.replica('shop', id, { hub: null, peers: [depot] });
      await depot.session.put(id, 'x');
      await untilHas(till, { [id]: 'x' });
      return till;
    };
    const [oslo, bern, van] = [
      await tillOf('depot', 'oslo'),
      await tillOf('depot', 'bern'),
      await tillOf('office', 'van'),
    ];
    const codeOf = async (own, other) =>
      refusalOfDiscovered(own.driver, await promised((done) => other.driver.status(done)))?.code;

    expect([await codeOf(oslo, bern), await codeOf(bern, oslo)]).toEqual([
      'ERR_CLUSTER_MISMATCH',
      'ERR_CLUSTER_MISMATCH',
    ]);
    expect(oslo.driver.unrelated.notices).toEqual([['bern', expect.stringContaining('barista link bern=')]]);
    expect([await codeOf(oslo, van), await codeOf(van, oslo)]).toEqual([undefined, undefined]);
  });

  test('a restore says that the first copy was unfinished, and keeps its rows', async () => {
    const chain = await newChain();
    let commits = 0;
    const commit = (...words) => (++commits === 1 ? chain.engine.commit(...words) : Promise.reject(new Error('full')));
    const worker = await chain.startWorker({ engine: { ...chain.engine, commit } });
    const options = { dataDir: join(chain.folder, 'till') };
    const offline = await chain.replica('shop', 'till', { ...options, hub: null });
    await writeMany(offline.session, 2_000, (i) => ({ kind: 'put', key: `sale/${i}`, value: 'x'.repeat(200) }));
    await offline.stop();
    const till = await chain.replica('shop', 'till', { ...options, hub: { workers: [worker.at] } });
    await until('pages fail', () => commits > 1);
    await till.stop();
    const dataDir = join(chain.folder, 'restored');
    expect(await restoreSite(chain.engine, await chain.engine.site('shop'), 'new', dataDir)).toMatchObject({
      isComplete: false,
    });
    const rows = await chain.content('shop');
    expect(await chain.untilSent(await chain.replica('shop', 'new', { dataDir }))).toEqual(rows);
  });

  test('a second cluster under the same name sends nothing and gets nothing, until the first is forgotten', async () => {
    const chain = await newChain();
    const first = await chain.replica('shop', 'till');
    await first.session.put('sale/1', 'tea');
    await chain.untilSent(first);
    const second = await chain.replica('shop', 'register', PATIENT);
    await second.session.put('sale/2', 'soup');
    await until('the replica says so', () => second.uplink.notices.join().includes('two clusters use the name shop'));
    await chain.untilStatus('shop', { problem: expect.stringContaining('two clusters'), replicas: [{}, {}] });
    await first.stop();
    const contact = (await chain.status('shop')).contact.getTime();
    await until(
      'the first has long been silent',
      async () => (await chain.status('shop')).contact.getTime() > contact + 1_000,
    );
    expect([await chain.content('shop'), await second.content()]).toEqual([{ 'sale/1': 'tea' }, { 'sale/2': 'soup' }]);
    await forgetReplica(chain.engine, 'shop', 'till');
    await chain.untilHubHas('shop', { 'sale/1': 'tea', 'sale/2': 'soup' });
    await chain.untilCaughtUp('shop');
  });

  test.each(['till', 'other'])('a second shop, %s, waits for `hub forget` while the first is off', async (id) => {
    const chain = await newChain();
    const first = await chain.replica('shop', 'till');
    await first.session.increment('stock', 100);
    await chain.untilSent(first);
    await first.stop();
    const options = { dataDir: join(chain.folder, 'second') };
    const offline = await chain.replica('shop', id, { ...options, hub: null });
    await offline.session.increment('stock', 5);
    await offline.stop();

    const second = await chain.replica('shop', id, options);
    await chain.untilStatus('shop', { problem: expect.stringContaining('`barista hub forget shop till`') });
    await pause(1_000);
    expect([await chain.content('shop'), await second.content()]).toEqual([{ stock: '100' }, { stock: '5' }]);
    await forgetReplica(chain.engine, 'shop', 'till');
    await chain.untilHubHas('shop', { stock: '105' });
  });

  test('an emptied site that sells while it waits, and is restarted, needs no command', async () => {
    const chain = await newChain();
    const lost = await chain.replica('shop', 'till');
    await lost.session.increment('stock', 100);
    await chain.untilSent(lost);
    await lost.stop();
    const options = { dataDir: join(chain.folder, 'new') };
    const pace = { ...PATIENT.hub.pace, takeoverMs: 600_000 };
    const waiting = await chain.replica('shop', 'new', { ...options, hub: { pace } });
    await until('it has reported', async () => (await chain.engine.contacts('shop')).length === 2);
    await waiting.session.increment('stock', 5);
    await until('it has stored its arrival', () => waiting.driver.feeds.core.status.logSize === 2);
    await waiting.stop();

    await chain.replica('shop', 'new', options);
    await chain.untilHubHas('shop', { stock: '105' });
  });

  test('a value that expires during an outage arrives, although the site compacts', async () => {
    lowerLimits({ aloneWritesMax: 0 });
    const chain = await newChain();
    const link = await chain.link();
    const till = await chain.replica('shop', 'till', { hub: link.hub, retryWindowMs: 0 });
    await till.session.put('open', 'yes');
    await chain.untilSent(till);
    link.cut();
    await till.session.put('sale', 'soup', { ttlMs: 1 });
    await pause(5);
    await compactAll(till);
    await till.compact();
    link.isDown = false;
    await chain.untilCaughtUp('shop');
    expect(`${(await chain.engine.get('shop', 'sale')).value}`).toBe('soup');
    await until('the site drops the value', async () => {
      await till.compact();
      return till.driver.feeds.core.status.counts.tombstones === 1;
    });
  });

  test('a value that expired while the site ran without its hub is reported', async () => {
    lowerLimits({ aloneWritesMax: 0 });
    const chain = await newChain();
    const options = { dataDir: join(chain.folder, 'till'), retryWindowMs: 0 };
    const before = await chain.replica('shop', 'till', options);
    await before.session.put('open', 'yes');
    await chain.untilSent(before);
    await before.stop();
    const offline = await chain.replica('shop', 'till', { ...options, hub: null });
    await offline.session.put('sale', 'soup', { ttlMs: 1 });
    await until('the site drops the value', async () => {
      await offline.compact();
      return offline.driver.feeds.core.status.counts.tombstones === 1;
    });
    await offline.stop();
    await chain.replica('shop', 'till', options);
    await chain.untilStatus('shop', { rejected: 1, problem: expect.stringContaining('"sale" (the value expired') });
    await retryRows(chain.engine, 'shop');
    await chain.untilCaughtUp('shop');
  });

  test('a key that needs a missing procedure stops no other, and is sent once the replica has it', async () => {
    const chain = await newChain();
    const procedures = new Procedures();
    procedures.add('longest@1', ({ current, value }) => ((current?.length ?? 0) > value.length ? current : value));
    const office = await chain.replica('shop', 'office', { hub: null, procedures });
    const options = { dataDir: join(chain.folder, 'till'), peers: [office] };
    const till = await chain.replica('shop', 'till', options);
    await office.session.put('note', 'long text');
    await office.session.merge('note', 'the longest text', 'longest@1');
    await office.session.put('sale', 'tea');
    await chain.untilStatus('shop', { problem: expect.stringContaining('longest@1') });
    await until('the sale has arrived', async () => (await chain.content('shop')).sale === 'tea');
    expect(isBehind(await chain.status('shop'), 0)).toBe(true);
    await till.stop();
    await chain.replica('shop', 'till', { ...options, procedures });
    await chain.untilHubHas('shop', { note: 'the longest text', sale: 'tea' });
    await chain.untilCaughtUp('shop');
  });
});
