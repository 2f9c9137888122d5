import type * as Driver from 'mongodb';
import { sameBytes, textOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import {
  DEFAULT_FEED,
  type Engine,
  type Entry,
  type FeedEntry,
  newPageId,
  type Page,
  type Position,
  type Registration,
  type Report,
  type Row,
  SCHEMA_VERSION,
  type Site,
} from '../engine.js';
import {
  ENGINE_CALL_MS_MAX,
  ENGINE_CONNECT_MS_MAX,
  ENGINE_CONNECTIONS_MAX,
  PAGE_BYTES_MAX,
  PAGE_ROWS_MAX,
  STATEMENT_MS_MAX,
  SWEEP_ROWS_MAX,
} from '../limits.js';
import { bsonOf } from './bson.js';
import { isStorableJson } from './json.js';

const NAMESPACE_EXISTS = 48;
const SHARD_KEY = { site: 'hashed', key: 1 } as const;
/** A site's own document has this key, which no row has. It lies beside the rows, so most commits involve one shard. */
const SITE_KEY = '';
const ROW_FIELDS = { _id: 0, key: 1, value: 1, stamp: 1, expires: 1, copy: 1 } as const;

interface StoredEntry {
  readonly key: string;
  readonly value: string | Uint8Array | null;
}

interface StoredRow extends StoredEntry {
  readonly stamp: string;
  readonly expires?: Date;
  readonly copy: number;
}

interface StoredSite extends Registration {
  readonly site: string;
  readonly position: Position;
  readonly report?: Report;
  readonly contactAt?: Date;
  readonly caughtUpAt?: Date;
}

type Collection = Driver.Collection<Driver.Document & { _id?: string }>;
type InSession = { readonly session: Driver.ClientSession };

/** A hub in a database of a MongoDB replica set or sharded cluster. */
export class MongoEngine implements Engine {
  readonly #driver: typeof Driver;
  readonly #client: Driver.MongoClient;
  readonly #rows: Collection;
  readonly #feeds: Collection;
  readonly #entries: Collection;
  readonly #versions: Collection;

  constructor(driver: typeof Driver, url: string) {
    this.#driver = driver;
    this.#client = new driver.MongoClient(url, {
      w: 'majority',
      readConcernLevel: 'majority',
      readPreference: 'primary',
      promoteBuffers: true,
      maxPoolSize: ENGINE_CONNECTIONS_MAX,
      serverSelectionTimeoutMS: ENGINE_CONNECT_MS_MAX,
      waitQueueTimeoutMS: ENGINE_CONNECT_MS_MAX,
      socketTimeoutMS: ENGINE_CALL_MS_MAX,
    });
    const db = this.#client.db();
    this.#rows = db.collection('rows');
    this.#feeds = db.collection('feeds');
    this.#entries = db.collection('feed_entries');
    this.#versions = db.collection('schema_version');
  }

  async init(): Promise<void> {
    const [db, admin] = [this.#client.db(), this.#client.db('admin')];
    const { msg, setName } = await admin.command({ hello: 1 });
    const isSharded = msg === 'isdbgrid';
    if (!isSharded && setName === undefined) {
      const advice = 'Use a replica set or a sharded cluster.';
      throw new BaristaError('ERR_ENGINE', 'a standalone MongoDB server has no transactions', { advice });
    }
    if (isSharded) await admin.command({ shardCollection: this.#rows.namespace, key: SHARD_KEY });
    else await this.#rows.createIndex(SHARD_KEY);
    await this.#rows.createIndex({ key: 1 }, { name: 'sites', partialFilterExpression: { key: SITE_KEY } });
    await this.#entries.createIndexes([{ key: { feed: 1, key: 1 }, unique: true }, { key: { feed: 1, seq: 1 } }]);
    const pipeline = [{ $match: { key: { $gt: SITE_KEY } } }, { $unset: ['_id', 'copy'] }];
    await db.createCollection('values', { viewOn: this.#rows.collectionName, pipeline }).catch((thrown) => {
      if (thrown.code !== NAMESPACE_EXISTS) throw thrown;
    });
    await this.#addFeed(DEFAULT_FEED);
    await this.#versions.updateOne({ _id: 'hub' }, { $max: { version: SCHEMA_VERSION } }, { upsert: true });
  }

  async version(): Promise<number | null> {
    return (await this.#versions.findOne({ _id: 'hub' }))?.['version'] ?? null;
  }

  async register(site: string, { feeds, tokenHash, authority }: Registration): Promise<void> {
    for (const feed of feeds) await this.#addFeed(feed);
    const position: Position = { page: newPageId(), cursor: null, copy: 0, isWhole: false };
    // The fixed `_id` keeps concurrent calls from inserting two documents.
    const update = { $set: { feeds, tokenHash, authority }, $setOnInsert: { _id: site, position } };
    await this.#rows.updateOne({ site, key: SITE_KEY }, update, { upsert: true });
  }

  async site(site: string): Promise<Site | null> {
    const stored = await this.#rows.findOne<StoredSite>({ site, key: SITE_KEY });
    return stored === null ? null : siteOf(stored);
  }

  async sites(): Promise<readonly Site[]> {
    const stored = await this.#rows.find<StoredSite>({ key: SITE_KEY }).toArray();
    return stored.map(siteOf).sort((a, b) => compareKeys(a.name, b.name));
  }

  async report(site: string, report: Report): Promise<Site | null> {
    const options = { returnDocument: 'after', maxTimeMS: STATEMENT_MS_MAX } as const;
    const stored = await this.#rows.findOneAndUpdate({ site, key: SITE_KEY }, updateOf(report), options);
    return stored === null ? null : siteOf(stored as unknown as StoredSite);
  }

  commit(site: string, { follows, position, rows, report }: Page): Promise<boolean> {
    return this.#atomically(async (inSession) => {
      const expected = { site, key: SITE_KEY, 'position.page': follows };
      const { matchedCount } = await this.#rows.updateOne(expected, updateOf(report, { position }), inSession);
      if (matchedCount === 1 && rows.length > 0) await this.#store(site, rows, position.copy, inSession);
      return matchedCount === 1;
    });
  }

  async sweep(site: string, after: string): Promise<string | null> {
    const position = (await this.site(site))?.position;
    if (position?.isWhole !== true) return null;
    const next = this.#rows.find<StoredRow>({ site, key: { $gt: after } }, { projection: { _id: 0, key: 1, copy: 1 } });
    const rows = await next.sort({ key: 1 }).limit(SWEEP_ROWS_MAX).toArray();
    const keys = rows.filter(({ copy }) => copy < position.copy).map(({ key }) => key);
    // Outside a transaction, a shard deletes rows one by one, and far more slowly.
    const obsolete = { site, key: { $in: keys }, copy: { $lt: position.copy } };
    if (keys.length > 0) await this.#atomically((inSession) => this.#rows.deleteMany(obsolete, inSession));
    return rows.at(-1)?.key ?? null;
  }

  async get(site: string, key: string): Promise<Row | null> {
    const stored = await this.#rows.findOne<StoredRow>({ site, key }, { projection: ROW_FIELDS });
    return stored === null ? null : rowOf(stored);
  }

  async rows(site: string, after: string): Promise<readonly Row[]> {
    const next = this.#rows.find<StoredRow>({ site, key: { $gt: after } }, { projection: ROW_FIELDS });
    return (await pageOf(next.sort({ key: 1 }))).map(rowOf);
  }

  send(feed: string, entries: readonly Entry[]): Promise<boolean> {
    // Writers of one feed conflict on its document, so numbers become visible in order.
    const floor = { $max: ['$head', { $multiply: [{ $toLong: '$$NOW' }, 1_000] }] };
    const raise = [{ $set: { head: { $add: [floor, entries.length] } } }];
    const append = async (session: Driver.ClientSession): Promise<boolean> => {
      const raised = await this.#feeds.findOneAndUpdate({ _id: feed }, raise, { session, returnDocument: 'after' });
      if (raised === null || entries.length === 0) return raised !== null;
      const first = raised['head'] - entries.length + 1;
      await this.#entries.deleteMany({ feed, key: { $in: entries.map(({ key }) => key) } }, { session });
      const documents = entries.map(({ key, value }, i) => ({ feed, key, value, seq: first + i }));
      await this.#entries.insertMany(documents, { session });
      return true;
    };
    // The driver retries a transaction that was aborted by such a conflict.
    return this.#client.withSession((session) => session.withTransaction(append));
  }

  async feed(feed: string, after: number): Promise<readonly FeedEntry[]> {
    // Outside a snapshot, a scan could pass the place of an entry and then see a later one.
    const options = { readConcern: { level: 'snapshot' } } as const;
    const next = this.#entries.find<StoredEntry & { seq: number }>({ feed, seq: { $gt: after } }, options);
    return (await pageOf(next.sort({ seq: 1 }))).map((stored) => ({ ...entryOf(stored), seq: stored.seq }));
  }

  async heads(): Promise<ReadonlyMap<string, number>> {
    const feeds = await this.#feeds.find<{ _id: string; head: number }>({}).toArray();
    return new Map(feeds.map(({ _id, head }) => [_id, head]));
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  async #addFeed(feed: string): Promise<void> {
    await this.#feeds.updateOne({ _id: feed }, { $setOnInsert: { head: 0 } }, { upsert: true });
  }

  /** Replaces rows with at most three statements. An upsert for each row is planned separately, and costs far more. */
  async #store(site: string, rows: readonly Row[], copy: number, inSession: InSession): Promise<void> {
    const among = (some: readonly Row[]): Driver.Document => ({ site, key: { $in: some.map(({ key }) => key) } });
    const options = { ...inSession, projection: ROW_FIELDS, batchSize: rows.length + 1 };
    const stored = new Map<string, boolean>();
    const sent = new Map(rows.map((row) => [row.key, row]));
    for await (const old of this.#rows.find<StoredRow>(among(rows), options)) {
      stored.set(old.key, old.copy === copy && areSame(rowOf(old), sent.get(old.key) as Row));
    }
    const outdated = rows.filter(({ key }) => stored.get(key) === false);
    const added = rows.filter(({ key, value }) => value !== null && stored.get(key) !== true);
    if (outdated.length > 0) await this.#rows.deleteMany(among(outdated), inSession);
    const documents = added.map((row) => this.#documentOf(site, row, copy));
    if (documents.length > 0) await this.#rows.insertMany(documents, inSession);
  }

  #documentOf(site: string, { key, value, stamp, expires }: Row, copy: number): Driver.Document {
    const text = textOf(value as Uint8Array);
    const document: Driver.Document = { site, key, value: text ?? value, stamp, copy };
    if (text !== null && isStorableJson(text)) document['json'] = bsonOf(text, this.#driver.Decimal128);
    if (expires !== null) document['expires'] = new Date(expires);
    return document;
  }

  /** Attempts a transaction once. The driver's own retries would spin while a dead worker's transaction is open. */
  #atomically<T>(work: (inSession: InSession) => Promise<T>): Promise<T> {
    return this.#client.withSession(async (session) => {
      session.startTransaction({ readConcern: { level: 'snapshot' }, writeConcern: { w: 'majority' } });
      const result = await work({ session });
      await session.commitTransaction();
      return result;
    });
  }
}

/** The update of a site's document that sets `fields`, and records the report, if any. */
function updateOf(report: Report | null, fields: Driver.Document = {}): Driver.Document {
  if (report === null) return { $set: fields };
  const $currentDate = report.backlog === 0 ? { contactAt: true, caughtUpAt: true } : { contactAt: true };
  return { $set: { ...fields, report }, $currentDate };
}

async function pageOf<Stored extends StoredEntry>(cursor: Driver.FindCursor<Stored>): Promise<readonly Stored[]> {
  const page: Stored[] = [];
  let size = 0;
  for await (const stored of cursor.limit(PAGE_ROWS_MAX)) {
    page.push(stored);
    size += stored.key.length + (stored.value?.length ?? 0);
    if (size >= PAGE_BYTES_MAX) break;
  }
  return page;
}

function siteOf({ site, feeds, tokenHash, authority, position, report, contactAt, caughtUpAt }: StoredSite): Site {
  const times = { contactAt: contactAt?.getTime() ?? null, caughtUpAt: caughtUpAt?.getTime() ?? null };
  return { name: site, feeds, tokenHash, authority, position, report: report ?? null, ...times };
}

function entryOf({ key, value }: StoredEntry): Entry {
  return { key, value: typeof value === 'string' ? Buffer.from(value) : value };
}

function rowOf(stored: StoredRow): Row {
  return { ...entryOf(stored), stamp: stored.stamp, expires: stored.expires?.getTime() ?? null };
}

function areSame(a: Row, b: Row): boolean {
  return a.stamp === b.stamp && a.expires === b.expires && sameBytes(a.value ?? undefined, b.value ?? undefined);
}
