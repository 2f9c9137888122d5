import { randomUUID } from 'node:crypto';
import { Decimal128 } from 'mongodb';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { addSite, renameSite } from '../../src/hub/admin.js';
import { sitesFor } from '../../src/hub/worker/credentials.js';
import { hashOfToken } from '../../src/hub/worker/tokens.js';
import { pageOf } from '../support/as-printed.js';
import { checkStories } from '../system/releases/opened.js';
import { runArchiveStories } from './archive-stories.js';
import { Chain } from './chain.js';
import { runDropStories } from './drop-stories.js';
import { runEngineConformance } from './engine-conformance.js';
import { runKills } from './kills.js';
import { HAS_MONGO, inMongo, MongoCluster, ROUTER } from './mongo-cluster.js';
import { onMongo } from './mongo-office.js';
import { Daemon } from './processes.js';
import { runTheftStories } from './theft-stories.js';
import { until } from './until.js';

describe.skipIf(!HAS_MONGO)('sharded MongoDB as an engine', () => {
  let cluster = null;
  let began = null;
  beforeAll(async () => {
    cluster = new MongoCluster();
    await cluster.start();
    began = (await inMongo(cluster.newDatabase(), (db) => db.command({ ping: 1 }))).operationTime;
  });
  afterAll(() => cluster?.end());

  const keysWhere = (url, filter) =>
    inMongo(url, (db) =>
      db
        .collection('values')
        .find(filter)
        .project({ key: 1 })
        .sort({ key: 1 })
        .map(({ key }) => key)
        .toArray(),
    );

  const archived = (url, site) => inMongo(url, (db) => db.collection('archive').find({ site }).toArray());

  runArchiveStories({
    archived,
    create: () => cluster.newDatabase(),
    dump: (url) =>
      inMongo(url, async (db) => {
        const all = await Promise.all(
          ['rows', 'states', 'archive', 'unarchived', 'displaced'].map((name) => db.collection(name).find().toArray()),
        );
        return all.flat().flatMap(Object.values).join();
      }),
  });

  runDropStories(onMongo(() => cluster.newDatabase()));
  runTheftStories(onMongo(() => cluster.newDatabase()));

  runEngineConformance({
    archived,
    create: () => cluster.newDatabase(),
    keysWithJson: (url, site) => keysWhere(url, { site, json: { $exists: true } }),
    keysWithTotal: (url, site, total) => keysWhere(url, { site, 'json.total': Decimal128.fromString(total) }),
    refuse: async (url, site) => {
      const validate = (validator) => inMongo(url, (db) => db.command({ collMod: 'rows', validator }));
      await validate({ $nor: [{ site, value: 'bad' }] });
      return () => validate({});
    },
    refuseArchive: async (url, site) => {
      const validate = (validator) => inMongo(url, (db) => db.command({ collMod: 'archive', validator }));
      await validate({ $nor: [{ site: { $regex: `^${site}` }, value: 'bad' }] });
      return () => validate({});
    },
    rejected: (url, site) => inMongo(url, (db) => db.collection('rejected').find({ site }).toArray()),
    versionOf: (url, site, key) =>
      inMongo(
        url,
        async (db) => (await storedSince(db, began)).filter((it) => it.startsWith(`${site} ${key} `)).length,
      ),
  });

  test('a sale that an index of the archive refuses does not delay the next sale', async () => {
    const chain = await Chain.start(cluster.newDatabase());
    await inMongo(chain.url, (db) => db.collection('archive').createIndex({ 'json.articles': 1, 'json.payments': 1 }));
    await chain.add('shop', { archive: ['sale/'] });
    const till = await chain.replica('shop', 'till');
    const sale = '{"articles":["tea","cake"],"payments":["cash","voucher"]}';
    await till.session.put('sale/1', sale);
    await chain.untilSent(till);
    await till.session.delete('sale/1');
    await till.session.put('sale/2', 'soup');
    await chain.untilHubHas('shop', { 'sale/1': sale, 'sale/2': 'soup' });
    await chain.untilStatus('shop', { rejected: 1, problem: expect.stringContaining('sale/1') });
  });

  test('a login reads the document of its own site, also after a rename', async () => {
    const url = cluster.newDatabase();
    const { engine, worker } = await Chain.start(url);
    worker.close();
    const tokens = [];
    for (let i = 0; i < 20; i++) tokens.push(await addSite(engine, `shop-${i}`));
    await renameSite(engine, 'shop-1', 'oslo');

    const read = await cluster.documentsRead(url, async () => {
      for (const [i, name] of ['shop-0', 'oslo'].entries())
        expect(
          await sitesFor({ cluster: `shop-${i}`, tokenHash: hashOfToken(tokens[i]), chain: [] }, engine),
        ).toMatchObject([{ name }]);
    });
    expect(read).toBe(2);
  });

  test('a revocation follows the registration, although the clock has gone back', async () => {
    const url = cluster.newDatabase();
    const { engine } = await Chain.start(url);
    const registration = { feeds: [], tokenHash: 'old', authority: null, prefixes: null };
    await engine.register('ship', registration);
    const registeredAt = new Date(Date.now() + 3_600_000);
    await inMongo(url, (db) => db.collection('rows').updateOne({ site: 'ship', key: '' }, { $set: { registeredAt } }));
    await engine.register('ship', { ...registration, tokenHash: null });
    expect(await engine.site('ship')).toMatchObject({ tokenHash: null, registeredAt: registeredAt.getTime() + 1 });
  });

  test('the documented job sees an update as one change, and the key of a delete', async () => {
    const url = cluster.newDatabase();
    const chain = await Chain.start(url);
    const changesSince = new Function(`return ${/```js\n(.*?)```/s.exec(pageOf('operate/hub-queries.md'))[1]}`)();
    let token = null;
    const job = async () => {
      const found = await inMongo(url, (db) => changesSince(db, token ?? undefined));
      expect(found.token).not.toEqual(token);
      token = found.token;
      return found.changes
        .map(({ site, key, isDeleted, value }) => `${site} ${key} ${isDeleted ? 'deleted' : value}`)
        .sort();
    };
    const [ship, town] = [await chain.replica('ship', 'till'), await chain.replica('town', 'till')];
    await ship.session.put('price', '2.00');
    await town.session.put('offer', 'soup');
    await Promise.all([ship, town].map((till) => chain.untilSent(till)));
    await job();
    await ship.session.put('price', '2.50');
    await town.session.delete('offer');
    await Promise.all([ship, town].map((till) => chain.untilSent(till)));
    expect(await job()).toEqual(['ship price 2.50', 'town offer deleted']);
    await Promise.all([ship.stop(), town.stop()]);
    // The token of an idle collection must advance, or it would fall out of the oplog.
    expect(await job()).toEqual([]);
  });

  test('a worker that starts while the router is down becomes ready', async () => {
    const url = cluster.newDatabase();
    const { worker: first } = await Chain.start(url);
    first.close();
    await cluster.kill(ROUTER);
    const worker = await new Daemon(['hub', 'serve', '--engine', url, '--port', '0']).start();
    const readiness = async () => (await fetch(`http://${worker.at}/ready`)).status;
    expect(await readiness()).toBe(503);
    cluster.run(ROUTER);
    await until('the worker is ready', async () => (await readiness()) === 200);
  });

  test('a hub loses and repeats nothing through kills of the router and of primaries', {
    timeout: 900_000,
  }, async () => {
    const url = cluster.newDatabase();
    // The documented limit. The open transaction of a killed worker blocks its site until the shard aborts it.
    await cluster.limitTransactions(20);
    const restart = async (node) => {
      await cluster.kill(node);
      cluster.run(node);
    };
    await runKills({
      urls: [url, url],
      sites: 4,
      audit: async () => {
        const { operationTime } = await inMongo(url, (db) => db.command({ ping: 1 }));
        return () => inMongo(url, (db) => storedSince(db, operationTime));
      },
      faults: {
        'the router': () => restart(ROUTER),
        'the primary of shard s0': async () => cluster.kill(await cluster.primaryOf('s0')),
        'the primary of shard s1': async () => restart(await cluster.primaryOf('s1')),
      },
    });
    const shards = await inMongo(url, (db) =>
      db
        .collection('rows')
        .aggregate([{ $collStats: { count: {} } }])
        .toArray(),
    );
    expect(shards.filter(({ count }) => count > 0)).toHaveLength(2);
  });
});

/** Lists the versions of rows that were stored since a time, as a change stream of head office would see them. */
async function storedSince(db, startAtOperationTime) {
  const rows = db.collection('rows');
  const end = randomUUID();
  await rows.insertOne({ site: end, key: 'end' });
  const [versions, known] = [[], new Map()];
  const pipeline = [{ $match: { operationType: { $in: ['insert', 'update'] } } }];
  for await (const { documentKey, fullDocument, updateDescription } of rows.watch(pipeline, { startAtOperationTime })) {
    const name = JSON.stringify(documentKey._id);
    const { site, key, stamp, value } = {
      ...known.get(name),
      ...documentKey,
      ...fullDocument,
      ...updateDescription?.updatedFields,
    };
    if (site === end) break;
    known.set(name, { stamp, value });
    if (key !== '') versions.push(`${site} ${key} ${stamp} ${value}`);
  }
  return versions;
}

describe('what a release has stored opens whole', () => checkStories('MongoDB', HAS_MONGO));
