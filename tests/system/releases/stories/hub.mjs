import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { sql } from '../../../hub/postgres-server.js';
import { DAY, eventually, HOUR } from '../shop.mjs';
import { startMongo, startPostgres } from './engines.mjs';

/* A hub with one site. In the end the worker is down, and both the site and the feed have writes that wait. */

/** The commands of a hub, and those of the replicas of its site `shop`. */
export function hubOf(shop, engine) {
  const valuesIn = async (table) =>
    Object.fromEntries((await engine.rows(table)).map(({ key, value }) => [key, value]));
  const run = (line) => shop.run(`hub ${line} --engine ${engine.url}`);
  return {
    run,
    add: async (line) => writeFileSync(shop.path('token'), await run(`add ${line}`)),
    serve: async (url = engine.url) => shop.serve(`hub serve --engine ${url} --port ${await shop.portOf('worker')}`),
    uplink: () => `--hub 127.0.0.1:${shop.ports.worker} --hub-token-file token`,
    has: (values, table = 'values') => eventually(async () => assert.deepEqual(await valuesIn(table), values, table)),
  };
}

async function open(shop, startEngine, isNew) {
  const engine = await startEngine(shop);
  const hub = hubOf(shop, engine);
  const start = (id, options = '') => shop.start(id, `--cluster shop ${hub.uplink()} ${options}`);
  if (!isNew) {
    await engine.load();
    return { engine, hub, start };
  }
  await hub.run('init');
  await hub.add(`shop ${shop.since('0.6.0') ? '--archive sale/' : ''}`);
  await hub.run('put stock 100');
  return { engine, hub, start, worker: await hub.serve() };
}

export const SENT = { stock: '70', kept: 'old', note: 'new', hold: 'x', 'sale/2': 'soup' };
export const ALL = { ...SENT, stock: '65', unsent: 'tea', price: '2' };

const hubStory = (name, needs, startEngine) => ({
  name,
  needs,
  first: '0.2.0',
  async write(shop) {
    const { engine, hub, start, worker } = await open(shop, startEngine, true);
    const till = await start('till');
    await till.shows({ stock: '100' });
    await till.session.increment('stock', -30);
    await till.session.put('hold', 'x', { ttlMs: DAY });
    const first = { kept: 'old', note: 'old', gone: 'old', 'sale/1': 'cake', 'sale/2': 'soup' };
    for (const [key, value] of Object.entries(first)) await till.session.put(key, value);
    await hub.has({ ...first, stock: '70', hold: 'x' });
    await till.session.put('note', 'new');
    for (const key of ['gone', 'sale/1']) await till.session.delete(key);
    await hub.has(SENT);

    await worker.stop();
    await till.session.increment('stock', -5);
    await till.session.put('unsent', 'tea');
    await hub.run('put price 2');
    await engine.dump();
  },
  checks: {
    async 'rows, archive and feed open, and each unsent write counts once'(shop) {
      const { engine, hub, start } = await open(shop, startEngine);
      await (needs === 'PostgreSQL' ? upgradeWithRoles(engine, hub) : hub.run('init').then(() => hub.serve()));
      await hub.has(SENT);
      const archived = shop.since('0.6.0') ? { 'sale/1': 'cake' } : {};
      await hub.has(archived, 'archive');

      const till = await start('till');
      await till.shows(ALL);
      await hub.has(ALL);
      await hub.run('add shop --archive sale/');
      await till.session.delete('sale/2');
      await hub.has({ ...archived, 'sale/2': 'soup' }, 'archive');
    },

    async 'a lost site is restored, and does not apply the feed again'(shop) {
      const { hub, start } = await open(shop, startEngine);
      await hub.run('init');
      await hub.run('restore shop --id spare --data-dir spare');
      await expectReplacement(hub, start);
    },
  },
});

/** The same fixture. The rows of 0.2.0 have no states, from which an empty replica would rebuild its values. */
const emptySite = (story, startEngine) => ({
  ...story,
  last: '0.2.0',
  checks: {
    async 'an empty replica gets the rows, and does not apply the feed again'(shop) {
      const { hub, start } = await open(shop, startEngine);
      await hub.run('init');
      await expectReplacement(hub, start);
    },
  },
});

async function expectReplacement(hub, start) {
  await hub.serve();
  const spare = await start('spare');
  await spare.shows({ ...SENT, price: '2' });
  assert.equal(Math.round(((await spare.expiryOf('hold')) - Date.now()) / HOUR), 23);
  await spare.session.increment('stock', -1);
  await hub.has({ ...SENT, price: '2', stock: '69' });
}

/** An operator's view survives. A worker's role gets the new tables, and a reader's does not. */
async function upgradeWithRoles({ url }, hub) {
  await sql(
    url,
    `create view report as select * from hub.values where key = 'kept';
     create role "Worker" login; create role reader login; grant usage on schema hub to "Worker", reader;
     grant select, insert, update, delete on all tables in schema hub to "Worker";
     grant select on hub.sites to reader`,
  );
  await hub.run('init');
  const as = (role) => url.replace('postgres@', `${role}@`);
  assert.deepEqual(await sql(url, 'select value from report'), [{ value: 'old' }]);
  await assert.rejects(sql(as('reader'), 'table hub.states'), /permission denied/);
  await hub.serve(as('Worker'));
}

const ON_POSTGRES = hubStory('hub', 'PostgreSQL', startPostgres);
const ON_MONGO = hubStory('mongo-hub', 'MongoDB', startMongo);

/** The hub has writes that the surviving replica lacks. Release 0.2.0 then stopped the site. */
const LOST_DISK = {
  name: 'lost-disk',
  needs: 'PostgreSQL',
  first: '0.2.0',
  last: '0.2.0',
  async write(shop) {
    const { engine, hub, start, worker } = await open(shop, startPostgres, true);
    const lost = await start('lost');
    await hub.has({ stock: '100' });
    const till = await start('till', lost.peer);
    await lost.session.increment('stock', -30);
    await till.shows({ stock: '70' });
    await till.stop();
    await lost.session.increment('stock', -5);
    await lost.session.put('sale/lost', 'soup');
    await hub.has({ stock: '65', 'sale/lost': 'soup' });
    await Promise.all([lost.stop(), worker.stop()]);
    await (await start('till')).session.increment('stock', -1);
    await engine.dump();
  },
  checks: {
    async 'the hub and the site get the writes of both'(shop) {
      const { hub, start } = await open(shop, startPostgres);
      await hub.serve();
      await (await start('till')).shows({ stock: '64', 'sale/lost': 'soup' });
      await hub.has({ stock: '64', 'sale/lost': 'soup' });
    },
  },
};

export const HUBS = [
  ON_POSTGRES,
  emptySite(ON_POSTGRES, startPostgres),
  LOST_DISK,
  ON_MONGO,
  emptySite(ON_MONGO, startMongo),
];
