import { randomBytes } from 'node:crypto';
import type * as Driver from 'mongodb';
import { BaristaError } from '../../base/errors.js';
import { DISPLACED_KEPT_MS } from '../limits.js';
import { SITE_KEY } from './mongo-documents.js';

const NAMESPACE_EXISTS = 48;
const SHARD_KEY = { site: 'hashed', key: 1 } as const;

/** Creates the collections, indexes and views that are missing. `revision` is 0 for a new hub. */
export async function createSchema(client: Driver.MongoClient, revision: number): Promise<void> {
  const db = client.db();
  const admin = client.db('admin');
  const { msg, setName } = await admin.command({ hello: 1 });
  const isSharded = msg === 'isdbgrid';
  if (!isSharded && setName === undefined) {
    const advice = 'Use a replica set or a sharded cluster.';
    throw new BaristaError('ERR_ENGINE', 'a standalone MongoDB server has no transactions', { advice });
  }
  const rows = db.collection('rows');
  const states = db.collection('states');
  // Each of the first three revisions has added one of these.
  const added = [rows, states, db.collection('archive')].slice(revision);
  const displaced = db.collection('displaced');
  for (const collection of revision < 6 ? [...added, displaced] : added) {
    if (isSharded) await admin.command({ shardCollection: collection.namespace, key: SHARD_KEY });
    else await collection.createIndex(SHARD_KEY);
  }
  await rows.createIndex({ key: 1 }, { name: 'sites', partialFilterExpression: { key: SITE_KEY } });
  // Only the documents of renamed sites have these fields.
  await rows.createIndexes(['cluster', 'renamedFrom'].map((name) => ({ name, key: { [name]: 1 }, sparse: true })));
  await states.createIndex(
    { site: 1, key: 1 },
    { name: 'reasons', partialFilterExpression: { reason: { $exists: true } } },
  );
  await db
    .collection('feed_entries')
    .createIndexes([{ key: { feed: 1, key: 1 }, unique: true }, { key: { feed: 1, seq: 1 } }]);
  await displaced.createIndex({ displacedAt: 1 }, { expireAfterSeconds: DISPLACED_KEPT_MS / 1_000 });
  const $setOnInsert = { key: randomBytes(32).toString('hex') };
  await db.collection<{ _id: string }>('token_key').updateOne({ _id: 'hub' }, { $setOnInsert }, { upsert: true });
  await db.collection('unarchived').createIndex({ site: 1, key: 1 });
  await db.collection('feed_gaps').createIndex({ feed: 1, upTo: 1 });
  await db.collection('replicas').createIndex({ site: 1, reporter: 1 }, { unique: true });
  const views = [
    [
      'values',
      rows,
      [{ $match: { key: { $gt: SITE_KEY } } }, { $unset: ['_id', 'copy', 'state', 'changedAt', 'replacements'] }],
    ],
    [
      'rejected',
      states,
      [
        { $match: { reason: { $exists: true } } },
        { $unionWith: 'unarchived' },
        { $project: { _id: 0, site: 1, key: 1, reason: 1, value: 1, stamp: 1 } },
      ],
    ],
  ] as const;
  for (const [name, { collectionName: viewOn }, stages] of views) {
    const pipeline = [...stages];
    await db.createCollection(name, { viewOn, pipeline }).catch((thrown) => {
      if (thrown.code !== NAMESPACE_EXISTS) throw thrown;
      return db.command({ collMod: name, viewOn, pipeline });
    });
  }
  // The documents of release 0.2.0 have a random `_id`. Without a shard key, only a pre-image names a deleted one.
  if (revision === 1 && !isSharded)
    await db.command({ collMod: rows.collectionName, changeStreamPreAndPostImages: { enabled: true } });
}
