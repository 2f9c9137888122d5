import { Decimal128 } from 'mongodb';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runEngineConformance } from './engine-conformance.js';
import { runKills } from './kills.js';
import { HAS_MONGO, inMongo, MongoCluster, ROUTER } from './mongo-cluster.js';

describe.skipIf(!HAS_MONGO)('sharded MongoDB as an engine', () => {
  let cluster = null;
  beforeAll(async () => {
    cluster = new MongoCluster();
    await cluster.start();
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

  runEngineConformance({
    create: () => cluster.newDatabase(),
    keysWithJson: (url, site) => keysWhere(url, { site, json: { $exists: true } }),
    keysWithTotal: (url, site, total) => keysWhere(url, { site, 'json.total': Decimal128.fromString(total) }),
    versionOf: (url, site, key) =>
      inMongo(url, async (db) => `${(await db.collection('rows').findOne({ site, key }))._id}`),
  });

  test('a hub loses and repeats nothing through kills of the router and of primaries', {
    timeout: 900_000,
  }, async () => {
    const url = cluster.newDatabase();
    const restart = async (node) => {
      await cluster.kill(node);
      cluster.run(node);
    };
    await runKills({
      urls: [url, url],
      sites: 4,
      audit: async () => {
        const { operationTime } = await inMongo(url, (db) => db.command({ ping: 1 }));
        return () => inMongo(url, (db) => insertedSince(db, operationTime));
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

/** Lists the rows that were inserted since a time, as a change stream of head office would see them. */
async function insertedSince(db, startAtOperationTime) {
  const rows = db.collection('rows');
  await rows.insertOne({ site: 'end', key: 'end' });
  const versions = [];
  for await (const { fullDocument } of rows.watch([{ $match: { operationType: 'insert' } }], {
    startAtOperationTime,
  })) {
    const { site, key, stamp, value } = fullDocument;
    if (site === 'end') break;
    if (key !== '') versions.push(`${site} ${key} ${stamp} ${value}`);
  }
  return versions;
}
