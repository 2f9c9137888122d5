import type * as Driver from 'mongodb';
import { type Engine, type Erased, kindOf, MISSED_REASON, type Row, type Tombstone } from '../engine.js';
import { PAGE_ROWS_MAX } from '../limits.js';
import { bsonOf } from './bson.js';
import { isStorableJson } from './json.js';
import { type ArchivingSite, hasExpired, MongoArchive } from './mongo-archive.js';
import { changeOf, MongoDisplaced } from './mongo-displaced.js';
import {
  type Collection,
  compareStored,
  documentOf,
  type InSession,
  isStored,
  pageOf,
  rowOf,
  type StoredRow,
  WITHOUT_JSON,
} from './mongo-documents.js';
import { asRefusal, type Refused } from './mongo-refusals.js';

/** The fields that a row may lack. */
const OPTIONAL = ['json', 'expires', 'state'];

/** The rows of all sites: values in `rows`, and deleted, rejected and internal rows in `states`. */
export class MongoRows {
  readonly values: Collection;
  readonly others: Collection;
  readonly archive: MongoArchive;
  readonly displaced: MongoDisplaced;
  readonly #driver: typeof Driver;

  constructor(driver: typeof Driver, db: Driver.Db) {
    this.#driver = driver;
    this.archive = new MongoArchive(driver, db);
    this.displaced = new MongoDisplaced(db);
    this.values = db.collection('rows');
    this.others = db.collection('states');
  }

  /** Stores rows, except that those with a reason in `refused` are set aside. Throws RowsRefused. */
  async store(
    {
      site,
      archive,
      barred,
      copy,
      hasReasons,
    }: ArchivingSite & { readonly copy: number; readonly hasReasons: boolean },
    rows: readonly Row[],
    refused: Refused,
    inSession: InSession,
  ): Promise<void> {
    const accepted = rows.filter(({ key }) => !refused.has(key));
    const puts = accepted.filter((row) => kindOf(row) === 'value');
    const gone = accepted.filter((row) => kindOf(row) === 'deleted' || kindOf(row) === 'missed');
    const among = (some: readonly Row[]): Driver.Document => ({ site, key: { $in: some.map(({ key }) => key) } });
    if (hasReasons) await this.archive.beforeDroppingRejected({ site, archive }, among(rows), rows, refused, inSession);
    await this.archive.beforeDelete({ site, archive, barred }, gone, {}, inSession);
    await this.displaced.beforeDelete(site, gone, inSession);
    if (gone.length > 0) await this.values.deleteMany(among(gone), inSession);
    if (puts.length > 0) await this.#put({ site, archive, barred }, puts, copy, inSession);
    // The site has replaced a value that the database rejected. If the rejected row stayed, replicas would fetch it as
    // the newer one, and `barista hub retry` would write it over the new value.
    if (puts.length > 0 && hasReasons)
      await this.others.deleteMany({ ...among(puts), reason: { $exists: true } }, inSession);
    const others = rows.filter((row) => refused.has(row.key) || kindOf(row) !== 'value');
    if (others.length === 0) return;
    const stored = await this.#find(this.others, site, others, inSession);
    const changed = others.filter((row) => refused.has(row.key) || !isStored(row, copy, stored.get(row.key)));
    const documents = changed.map((row) => {
      const kind = kindOf(row);
      const reason = refused.get(row.key);
      const why = reason === undefined ? kind === 'missed' && { reason: MISSED_REASON } : { reason, isRejected: true };
      return { ...documentOf(site, row, copy), kind, ...why };
    });
    const replaced = changed.filter(({ key }) => stored.has(key));
    if (replaced.length > 0) await this.others.deleteMany(among(replaced), inSession);
    if (documents.length > 0) await this.others.insertMany(documents, inSession);
  }

  /** See `Engine.erase`. */
  async erase(
    site: string,
    key: string,
    copy: number,
    tombstone: Tombstone | undefined,
    inSession: InSession,
  ): Promise<Erased> {
    const take = async (from: Collection): Promise<StoredRow | null> =>
      (await from.findOneAndDelete({ site, key }, { ...inSession, ...WITHOUT_JSON })) as StoredRow | null;
    const stored = await take(this.values);
    const other = await take(this.others);
    const deletedCount = await this.archive.erase(site, key, inSession);
    await this.displaced.documents.deleteMany({ site, key }, inSession);

    const latest = stored === null || other?.isRejected === true ? other : stored;
    const isAtSite = latest !== null && (latest.value !== null || latest.kind === 'erased') && !hasExpired(latest);
    if (isAtSite) {
      const row = { key, value: null, stamp: '', expires: rowOf(latest).expires };
      await this.others.insertOne({ ...documentOf(site, row, copy), kind: 'erased' }, inSession);
    } else if (tombstone !== undefined && tombstone.stamp === latest?.stamp) {
      const row = { key, value: null, expires: null, ...tombstone };
      await this.others.insertOne({ ...documentOf(site, row, copy), kind: 'deleted' }, inSession);
    }
    return { count: deletedCount + [stored, other].filter((it) => it?.value != null).length, isAtSite };
  }

  /** See `Engine.keysUnder`. */
  async keysUnder(site: string, prefix: string, after: string): ReturnType<Engine['keysUnder']> {
    const range = { site, key: { $gt: after, $gte: prefix, $lt: prefix + '\u{10ffff}'.repeat(500) } };
    const counts = new Map<string, number>();
    const ends: string[] = [];
    const { archive, displaced } = this;
    for (const collection of [this.values, this.others, archive.documents, archive.refused, displaced.documents]) {
      const options = { ...WITHOUT_JSON, projection: { _id: 0, key: 1, kind: 1 } };
      const read = (more: Driver.Document): Driver.FindCursor<StoredRow> =>
        collection.find<StoredRow>({ ...range, ...more }, options);
      let page = await read({}).sort({ key: 1 }).limit(PAGE_ROWS_MAX).toArray();
      if (page.length === PAGE_ROWS_MAX) {
        // The page may end among the archived values of one key.
        const { key: end } = page.at(-1) as StoredRow;
        page = [...page.filter(({ key }) => key !== end), ...(await read({ key: end }).toArray())];
        ends.push(end);
      }
      for (const { key, kind = 'value' } of page)
        counts.set(key, (counts.get(key) ?? 0) + Number(kind === 'value' && collection !== displaced.documents));
    }

    const next = ends.sort(compareStored)[0] ?? null;
    const keys = [...counts.keys()].filter((key) => next === null || compareStored(key, next) <= 0).sort(compareStored);
    return { keys: keys.map((key) => ({ key, count: counts.get(key) as number })), next };
  }

  /** See `Engine.states`. */
  async after(site: string, after: string): Promise<readonly Row[]> {
    const { rows, last } = await this.#latest({ site, key: { $gt: after } });
    const sorted = [...rows.values()].sort((a, b) => compareStored(a.key, b.key));
    // One collection's page may end before the other's. The caller continues after the last key that it receives, so a
    // key beyond `last` would make it skip the unread rows of the first collection.
    return sorted.filter(({ key }) => last === null || compareStored(key, last) <= 0).slice(0, PAGE_ROWS_MAX);
  }

  /** See `Engine.statesOf`. */
  async of(site: string, keys: readonly string[]): Promise<readonly (Row | null)[]> {
    for (let asked = keys; ; asked = asked.slice(0, Math.ceil(asked.length / 4))) {
      const { rows, last } = await this.#latest({ site, key: { $in: asked } });
      // A full page may omit keys that have rows, so fewer keys are requested. A null for such a key would tell a
      // replica that there is nothing to merge, and its next page would overwrite the writes of another replica.
      if (last === null || asked.length === 1) return asked.map((key) => rows.get(key) ?? null);
    }
  }

  /** Reads a page of each collection. Keys after `last` may be missing; it is null if none are. */
  async #latest(filter: Driver.Document): Promise<{ rows: ReadonlyMap<string, Row>; last: string | null }> {
    const pages = [];
    // A delete moves a key from the first collection to the second.
    for (const collection of [this.values, this.others])
      pages.push(await pageOf(collection.find<StoredRow>(filter, WITHOUT_JSON).sort({ key: 1 })));
    const rows = new Map<string, Row>();
    // A rejected row is newer than the value, and the value is newer than a tombstone.
    for (const stored of pages.flatMap(({ page }) => page))
      if (!rows.has(stored.key) || stored.isRejected === true) rows.set(stored.key, rowOf(stored));
    const ends = pages.flatMap(({ page, isFull }) => (isFull ? (page.at(-1) as StoredRow).key : []));
    return { rows, last: ends.sort(compareStored)[0] ?? null };
  }

  async #find(
    collection: Collection,
    site: string,
    rows: readonly Row[],
    inSession: InSession,
  ): Promise<ReadonlyMap<string, StoredRow>> {
    const filter = { site, key: { $in: rows.map(({ key }) => key) } };
    const found = collection.find<StoredRow>(filter, { ...inSession, ...WITHOUT_JSON, batchSize: rows.length + 1 });
    return new Map((await found.toArray()).map((stored) => [stored.key, stored]));
  }

  /** New rows are inserted together. An upsert for each is planned separately, and costs far more. */
  async #put(
    { site, archive, barred }: ArchivingSite,
    rows: readonly Row[],
    copy: number,
    inSession: InSession,
  ): Promise<void> {
    const stored = await this.#find(this.values, site, rows, inSession);
    const changed = rows.filter((row) => !isStored(row, copy, stored.get(row.key)));
    await this.archive.beforePut({ site, archive, barred }, changed, stored, inSession);
    await this.displaced.beforePut(site, changed, stored, inSession);
    const ordered = [...changed.filter(({ key }) => stored.has(key)), ...changed.filter(({ key }) => !stored.has(key))];
    const operations = ordered.map((row): Driver.AnyBulkWriteOperation<Driver.Document> => {
      const document: Driver.Document = Object.assign(documentOf(site, row, copy), changeOf(row, stored.get(row.key)));
      const { value } = document;
      if (typeof value === 'string' && isStorableJson(value)) document['json'] = bsonOf(value, this.#driver.Decimal128);
      if (!stored.has(row.key)) return { insertOne: { document } };
      const { _id, site: _site, key, ...$set } = document;
      const $unset = Object.fromEntries(OPTIONAL.filter((name) => !(name in $set)).map((name) => [name, true]));
      return { updateOne: { filter: { site, key }, update: { $set, $unset } } };
    });
    if (operations.length === 0) return;
    try {
      await this.values.bulkWrite(operations as never, inSession);
    } catch (thrown) {
      throw asRefusal(
        this.#driver,
        thrown,
        ordered.map(({ key }) => key),
      );
    }
  }
}
