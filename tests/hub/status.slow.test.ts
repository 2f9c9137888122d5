import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { removeSite, renameSite, retryRows, revokeSite } from '../../src/hub/admin.js';
import { isBehind, readStatus } from '../../src/hub/status.js';
import { MISSING } from '../group/postgres/installed.js';
import { call } from '../server/web/site.js';
import { Chain, untilHas, writeMany } from './chain.js';
import { serverForAll, sql } from './postgres-server.js';
import { until } from './until.js';

describe.skipIf(MISSING !== null)('operating a hub', () => {
  const server = serverForAll();
  const newChain = async (options) => Chain.start(await server().newDatabase(), options);
  const logOf = (warnings) => ({ info: () => undefined, warn: (_fields, message) => warnings.push(message) });

  test('a row that an index rejects is reported and logged, and stops no other', async () => {
    const warnings = [];
    const chain = await newChain({ log: logOf(warnings) });
    await sql(chain.url, "create index on hub.values (((json->>'cents')::numeric)) where key like 'sale/%'");
    const till = await chain.replica('shop', 'till');
    await till.session.put('sale/1', '{"cents":"2,40"}');
    await till.session.put('sale/2', '{"cents":300}');
    await chain.untilHubHas('shop', { 'sale/2': '{"cents":300}' });
    await chain.untilStatus('shop', {
      rejected: 1,
      problem: expect.stringMatching(/"sale\/1".*numeric.*hub retry shop/),
    });
    await until('the worker has logged it', () => warnings.join().includes('numeric'));
    await till.session.put('sale/1', '{"cents":240}');
    await chain.untilSent(till);
    await chain.untilCaughtUp('shop');
  });

  test('a worker is not ready while the database is read-only', async () => {
    const warnings = [];
    const chain = await newChain({ log: logOf(warnings) });
    const till = await chain.replica('shop', 'till');
    const database = chain.url.split('/').at(-1);
    const setReadOnly = async (is) => {
      await sql(server().urlOf('postgres'), `alter database ${database} set default_transaction_read_only = ${is}`);
      await sql(
        server().urlOf('postgres'),
        'select pg_terminate_backend(pid) from pg_stat_activity where datname = $1',
        [database],
      );
    };
    const untilReady = (status) =>
      until(`/ready says ${status}`, async () => (await fetch(`http://${chain.worker.at}/ready`)).status === status);
    await setReadOnly(true);
    await till.session.put('sale', 'tea');
    await until('the worker has logged it', () => warnings.join().includes('read-only'));
    await untilReady(503);
    await setReadOnly(false);
    await untilReady(200);
    await chain.untilHubHas('shop', { sale: 'tea' });
  });

  test('a worker answers a health check that offers an upgrade to HTTP/2', async () => {
    const url = `http://${(await newChain()).worker.at}`;
    const headers = { connection: 'Upgrade', upgrade: 'h2c' };
    expect((await call(url, '/ready', { headers })).status).toBe(200);
    expect((await call(url, '/health', { method: 'POST', headers, body: 'tea' })).status).toBe(200);
  });

  test('a worker logs the new reason if the cause of an outage changes', async () => {
    const warnings = [];
    const chain = await newChain();
    let reason = null;
    const heads = () => (reason === null ? chain.engine.heads() : Promise.reject(new Error(reason)));
    await chain.startWorker({ engine: { ...chain.engine, heads }, log: logOf(warnings) });
    for (reason of ['connection terminated', 'read-only transaction']) {
      await until(`the worker has logged "${reason}"`, () => warnings.join().includes(reason));
    }
    expect(warnings).toHaveLength(2);
  });

  test('a site whose feed lags is behind, although it has no backlog', async () => {
    const chain = await newChain();
    const worker = await chain.startWorker({ engine: { ...chain.engine, feed: () => new Promise(() => undefined) } });
    await chain.replica('shop', 'till', { hub: { workers: [worker.at] } });
    await chain.untilCaughtUp('shop');
    await chain.send('all', { price: '2' });
    const sentAt = Date.now() + 1;
    await chain.untilStatus('shop', { backlog: 0, feeds: { all: false } });
    expect(isBehind(await chain.status('shop'), sentAt)).toBe(true);
  });

  test('a revoked site stays revoked when the engine is restored', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await chain.untilCaughtUp('shop');
    const restore = await chain.backUp();
    await revokeSite(chain.engine, 'shop');
    await until('the replica is refused', () => till.uplink.state.error?.code === 'ERR_DENIED');
    await till.session.put('sale', 'tea');
    await restore();
    await chain.untilStatus('shop', { revoked: true });
    expect(await chain.content('shop')).toEqual({});
  });

  test('a site that a restore has lost is listed until it is added again, and then sends everything', async () => {
    const chain = await newChain();
    const restore = await chain.backUp();
    const dataDir = join(chain.folder, 'till');
    const till = await chain.replica('shop', 'till', { dataDir });
    await till.session.put('sale', 'tea');
    await chain.untilSent(till);
    await restore();
    await chain.untilStatus('shop', { problem: expect.stringContaining('the hub has no site of this name') });
    expect(isBehind(await chain.status('shop'), 0)).toBe(true);
    await till.stop();
    await chain.add('shop');
    await chain.replica('shop', 'till', { dataDir });
    await chain.untilHubHas('shop', { sale: 'tea' });
    await chain.untilCaughtUp('shop');
    expect(await readStatus(chain.engine)).toHaveLength(1);
  });

  test('a removed site, and a dismissed one, are not listed although their replicas keep connecting', async () => {
    const chain = await newChain();
    const removed = await chain.replica('shop', 'till');
    await chain.untilCaughtUp('shop');
    await renameSite(chain.engine, 'shop', 'oslo');
    await removeSite(chain.engine, 'oslo');
    chain.tokens.set('typo', 'site_unknown');
    await chain.replica('typo', 'till');
    await chain.untilStatus('typo', { contact: null, problem: expect.any(String) });
    await removeSite(chain.engine, 'typo');
    await until('the replica is refused', () => removed.uplink.state.error?.code === 'ERR_DENIED');
    for (const cluster of ['shop', 'typo']) await chain.engine.noteUnknown(cluster, false);
    expect(await readStatus(chain.engine)).toEqual([]);
  });

  test('after the table is truncated, the sites send their rows again', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await till.session.put('sale', 'tea');
    await chain.untilSent(till);
    await until('the table is truncated', () => sql(chain.url, 'truncate hub.values'));
    await chain.untilHubHas('shop', { sale: 'tea' });
    await chain.untilCaughtUp('shop');
  });

  test('rows that arrived before their parent are stored by a retry', async () => {
    const chain = await newChain();
    await sql(
      chain.url,
      'create table shops (site text primary key); alter table hub.values add foreign key (site) references shops',
    );
    const till = await chain.replica('shop', 'till');
    await writeMany(till.session, 1_500, (i) => ({ kind: 'put', key: `sale/${i}`, value: '1' }));
    await chain.untilStatus('shop', { rejected: 1_500 });
    await sql(chain.url, "insert into shops values ('shop')");
    expect(await retryRows(chain.engine, 'shop')).toBe(0);
    await chain.untilSent(till);
  });

  test('a renamed site continues without a new copy, beside a new site with its old name', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await till.session.put('a', '1');
    await chain.untilSent(till);
    await renameSite(chain.engine, 'shop', 'oslo');
    await chain.add('shop');
    await (await chain.replica('shop', 'till')).session.put('theirs', '1');
    await till.session.put('b', '2');
    await chain.untilHubHas('oslo', { a: '1', b: '2' });
    await chain.untilHubHas('shop', { theirs: '1' });
    await chain.untilCaughtUp('oslo');
    expect(chain.worker.tally.rows).toBe(3);
  });

  test('a site sends only its prefixes, and the earlier keys of one that is added', async () => {
    const chain = await newChain();
    await chain.add('shop', { prefixes: ['sale/'] });
    const till = await chain.replica('shop', 'till');
    for (const key of ['sale/1', 'stock/tea', 'staff/ana']) await till.session.put(key, '1');
    await chain.untilHubHas('shop', { 'sale/1': '1' });
    await chain.untilCaughtUp('shop');
    expect(await chain.content('shop')).toEqual({ 'sale/1': '1' });
    await chain.add('shop', { prefixes: ['stock/'] });
    await chain.untilHubHas('shop', { 'sale/1': '1', 'stock/tea': '1' });
    await till.session.put('sale/2', '1');
    await chain.add('shop', { prefixes: [''] });
    const all = { 'sale/1': '1', 'sale/2': '1', 'stock/tea': '1', 'staff/ana': '1' };
    await chain.untilHubHas('shop', all);
    await untilHas(till, all);
  });
});
