import type * as Driver from 'mongodb';
import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import type { AgedRow, StampRanges } from '../engine.js';
import {
  type Contact,
  type Credentials,
  DEFAULT_FEED,
  type Engine,
  type Entry,
  type Erased,
  type FeedEntry,
  kindOf,
  lagOf,
  type NewRegistration,
  newPageId,
  type Page,
  type Position,
  type Refusal,
  type Rejections,
  type Report,
  type Revocations,
  type Row,
  reporterOf,
  SCHEMA_REVISION,
  SCHEMA_VERSION,
  type Site,
  type Tombstone,
} from '../engine.js';
import {
  ENGINE_ADDRESS_MS_MAX,
  ENGINE_CALL_MS_MAX,
  ENGINE_CONNECT_MS_MAX,
  ENGINE_CONNECTIONS_MAX,
  REPLICAS_PER_SITE_MAX,
  STATEMENT_MS_MAX,
  SWEEP_ROWS_MAX,
  UNKNOWN_SITES_MAX,
} from '../limits.js';
import {
  type Collection,
  type InSession,
  LIMITED,
  pageOf,
  RETRIED_ROWS_MAX,
  rowOf,
  SITE_KEY,
  type StoredRow,
  type StoredSite,
  siteOf,
  WITHOUT_JSON,
} from './mongo-documents.js';
import { MongoFeeds } from './mongo-feeds.js';
import type { Refused } from './mongo-refusals.js';
import { MongoRows } from './mongo-rows.js';
import { createSchema } from './mongo-schema.js';
import { MongoTransactions } from './mongo-transactions.js';

/**
 * The time of a registration, which follows the previous one even if the database's clock has gone back. A worker would take an
 * earlier time for a restored backup, and store the revoked credentials again.
 */
const REGISTERED = { registeredAt: { $max: ['$$NOW', { $add: ['$registeredAt', 1] }] } } as const;

interface StoredContact {
  readonly site: string;
  readonly reporter: string;
  readonly report: Report;
  readonly firstAt: Date;
  readonly contactAt: Date;
  readonly caughtUpAt?: Date | null;
}

/** A hub in a database of a MongoDB replica set or sharded cluster. */
export class MongoEngine implements Engine {
  readonly #client: Driver.MongoClient;
  readonly #transactions: MongoTransactions;
  readonly #rows: MongoRows;
  /** The collection of the rows has the documents of the sites too. */
  readonly #sites: Collection;
  readonly #replicas: Collection;
  readonly #feeds: MongoFeeds;
  readonly #unknown: Collection;
  readonly #versions: Collection;

  constructor(driver: typeof Driver, url: string) {
    this.#client = new driver.MongoClient(url, {
      w: 'majority',
      wtimeoutMS: STATEMENT_MS_MAX,
      readConcernLevel: 'majority',
      readPreference: 'primary',
      promoteBuffers: true,
      maxPoolSize: ENGINE_CONNECTIONS_MAX,
      connectTimeoutMS: ENGINE_CONNECT_MS_MAX,
      // The driver cannot try the addresses of a host concurrently, and Node's default is too short for a slow link.
      ...(/[?&]autoSelectFamilyAttemptTimeout=/i.test(url)
        ? {}
        : { autoSelectFamilyAttemptTimeout: ENGINE_ADDRESS_MS_MAX }),
      serverSelectionTimeoutMS: ENGINE_CONNECT_MS_MAX,
      waitQueueTimeoutMS: ENGINE_CONNECT_MS_MAX,
      socketTimeoutMS: ENGINE_CALL_MS_MAX,
    });
    const db = this.#client.db();
    this.#transactions = new MongoTransactions(driver, this.#client);
    this.#rows = new MongoRows(driver, db);
    this.#sites = this.#rows.values;
    this.#replicas = db.collection('replicas');
    this.#feeds = new MongoFeeds(db, this.#transactions);
    this.#unknown = db.collection('unknown_sites');
    this.#versions = db.collection('schema_version');
  }

  async init(): Promise<void> {
    const found = await this.version();
    if ((found?.revision ?? 0) >= SCHEMA_REVISION) return;
    await createSchema(this.#client, found?.revision ?? 0);
    await this.#feeds.add(DEFAULT_FEED);
    // Revisions before 6 have not marked the archived values of rejected writes.
    for (const { name, revocations } of await this.sites())
      if (revocations != null) await this.#rows.archive.markRejected(name, revocations.barred);
    const $max = { version: SCHEMA_VERSION, revision: SCHEMA_REVISION };
    await this.#versions.updateOne({ _id: 'hub' }, { $max }, { upsert: true });
  }

  async version(): ReturnType<Engine['version']> {
    // If the first connection fails, the driver closes its topology. Only an explicit call opens another.
    await this.#client.connect();
    const found = await this.#versions.findOne({ _id: 'hub' }, LIMITED);
    return found && { version: found['version'], revision: found['revision'] ?? 1 };
  }

  async probe(): Promise<void> {
    await this.#versions.updateOne({ _id: 'hub' }, { $currentDate: { probedAt: true } }, LIMITED);
  }

  async register(site: string, registration: NewRegistration): Promise<void> {
    const { feeds, tokenHash, tokenGeneration, authority, prefixes, archive } = registration;
    for (const feed of feeds) await this.#feeds.add(feed);
    const position: Position = { page: newPageId(), cursor: null, copy: 0, isWhole: false };
    const fields = { feeds, tokenHash, tokenGeneration, authority, prefixes, ...(archive && { archive }) };
    // The fixed `_id` keeps concurrent calls from inserting two documents.
    const $setOnInsert = { _id: site, position, ...fields };
    await this.#sites.updateOne({ site, key: SITE_KEY }, { $setOnInsert }, { upsert: true, ...LIMITED });
    // In a pipeline, a text that begins with a dollar sign would name a field.
    const literals = Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, { $literal: value }]));
    await this.#sites.updateOne({ site, key: SITE_KEY }, [{ $set: { ...literals, ...REGISTERED } }], LIMITED);
  }

  async tokenKey(): Promise<string> {
    const found = await this.#client.db().collection<{ key: string }>('token_key').findOne({}, LIMITED);
    if (found === null) throw new BaristaError('ERR_ENGINE', 'the collection token_key is empty');
    return found.key;
  }

  async saveRevocations(site: string, revocations: Revocations): Promise<void> {
    await this.#sites.updateOne({ site, key: SITE_KEY }, { $set: { revocations } }, LIMITED);
    // Later pages mark what they archive. A transaction would not last for a large archive.
    await this.#rows.archive.markRejected(site, revocations.barred);
  }

  async site(site: string): Promise<Site | null> {
    const stored = await this.#sites.findOne<StoredSite>({ site, key: SITE_KEY }, LIMITED);
    return stored === null ? null : siteOf(stored);
  }

  sites(): Promise<readonly Site[]> {
    return this.#sitesWhere({});
  }

  async sitesOf(cluster: string): Promise<readonly Site[]> {
    // With the empty key in this filter, the server could choose the index of all sites, and read each of them.
    const renamed = this.#sites.find<StoredSite>({ $or: [{ cluster }, { renamedFrom: cluster }] }, LIMITED);
    const named = await this.site(cluster);
    const others = (await renamed.toArray()).map(siteOf).filter(({ name }) => name !== named?.name);
    return others.concat(named ?? []).sort((a, b) => compareKeys(a.name, b.name));
  }

  credentials(since: number): Promise<readonly Credentials[]> {
    return this.#sitesWhere({ registeredAt: { $gte: new Date(since) } });
  }

  async noteUnknown(cluster: string, isDismissed: boolean, reason?: string): Promise<void> {
    const update = {
      $max: { isDismissed },
      $set: { reason: reason ?? null },
      $currentDate: { refusedAt: true },
    } as const;
    await this.#unknown.updateOne({ _id: cluster }, update, { upsert: true, ...LIMITED });
    const oldest = this.#unknown.find({ isDismissed: false }, LIMITED).sort({ refusedAt: -1 }).skip(UNKNOWN_SITES_MAX);
    for await (const { _id } of oldest) await this.#unknown.deleteOne({ _id, isDismissed: false }, LIMITED);
  }

  async unknown(): Promise<readonly string[]> {
    const found = this.#unknown.find<{ _id: string }>({ isDismissed: false }, LIMITED).sort({ _id: 1 });
    return (await found.toArray()).map(({ _id }) => _id);
  }

  async refusals(): Promise<readonly Refusal[]> {
    const filter = { reason: { $type: 'string' } };
    const found = await this.#unknown.find<{ _id: string; reason: string; refusedAt: Date }>(filter, LIMITED).toArray();
    return found.map(({ _id, reason, refusedAt }) => ({ cluster: _id, reason, at: refusedAt.getTime() }));
  }

  rename(site: string, to: string): Promise<boolean> {
    return this.#transactions.persistently(async (inSession) => {
      if ((await this.#sites.findOne({ site: to, key: SITE_KEY }, inSession)) !== null) return false;
      const old = await this.#sites.findOneAndDelete({ site, key: SITE_KEY }, inSession);
      if (old === null) return false;
      const names = { _id: to, site: to, cluster: old['cluster'] ?? site, renamedFrom: site };
      await this.#sites.insertOne({ ...old, ...names }, inSession);
      // A worker may remember the revoked credentials of a removed site that had the new name. If they were the later
      // ones, it would store them again, and lock out the renamed site.
      await this.#sites.updateOne({ site: to, key: SITE_KEY }, [{ $set: REGISTERED }], inSession);
      await this.#replicas.deleteMany({ site: to }, inSession);
      await this.#replicas.updateMany({ site }, { $set: { site: to } }, inSession);
      return true;
    });
  }

  async move(from: string, to: string | null): Promise<boolean> {
    const isMoved = await this.#transactions.persistently(async (inSession) => {
      for (const collection of [this.#rows.others, this.#rows.values]) {
        const filter = { site: from, key: { $gt: SITE_KEY } };
        const { page } = await pageOf(collection.find<StoredRow>(filter, { ...inSession, ...WITHOUT_JSON }));
        if (page.length === 0) continue;
        await collection.deleteMany({ site: from, key: { $in: page.map(({ key }) => key) } }, inSession);
        if (to === null) return true;
        const named = page.map((stored) => ({ ...stored, _id: { site: to, key: stored.key }, site: to }));
        if (collection === this.#rows.others) await collection.insertMany(named, inSession);
        else await this.#insertValues(to, page, inSession);
        return true;
      }
      return (await this.#rows.archive.move(from, to, inSession)) || this.#rows.displaced.move(from, to, inSession);
    });
    if (isMoved) return true;
    await this.#replicas.deleteMany({ site: from }, LIMITED);
    if (to === null) await this.#sites.deleteOne({ site: from, key: SITE_KEY }, LIMITED);
    else await this.#sites.updateOne({ site: to, key: SITE_KEY }, { $unset: { renamedFrom: true } }, LIMITED);
    return false;
  }

  async report(site: string, report: Report): Promise<Site | null> {
    const fieldsOf = (lagMs: number | null): Driver.Document => {
      const caughtUpAt = { $max: ['$caughtUpAt', lagMs === null ? null : { $subtract: ['$$NOW', lagMs] }] };
      return { report: { $literal: JSON.parse(JSON.stringify(report)) }, contactAt: '$$NOW', caughtUpAt };
    };
    const options = { returnDocument: 'after', ...LIMITED } as const;
    // A replica that stands by records only its own contact, or its report would replace that of the sender. Replicas
    // of release 0.2.0 omit `isSending`, and count as senders.
    const stored =
      report.isSending === false
        ? await this.#sites.findOne({ site, key: SITE_KEY }, LIMITED)
        : await this.#sites.findOneAndUpdate({ site, key: SITE_KEY }, [{ $set: fieldsOf(lagOf(report)) }], options);
    if (stored === null) return null;
    const contact = [
      { $set: { ...fieldsOf(lagOf(report, stored['position'].page)), firstAt: { $ifNull: ['$firstAt', '$$NOW'] } } },
    ];
    const filter = { site, reporter: reporterOf(report) };
    const { upsertedCount } = await this.#replicas.updateOne(filter, contact, { upsert: true, ...LIMITED });
    if (upsertedCount > 0) {
      const oldest = this.#replicas.find({ site }, LIMITED).sort({ contactAt: -1 }).skip(REPLICAS_PER_SITE_MAX);
      for await (const { reporter } of oldest) await this.#replicas.deleteOne({ site, reporter }, LIMITED);
    }
    return siteOf(stored as unknown as StoredSite);
  }

  async contacts(of: string | null): Promise<readonly Contact[]> {
    const found = this.#replicas.find<StoredContact>(of === null ? {} : { site: of }, LIMITED);
    return (await found.sort({ site: 1, reporter: 1 }).toArray()).map(
      ({ site, report, firstAt, contactAt, caughtUpAt }) => {
        const times = { firstAt: firstAt.getTime(), contactAt: contactAt.getTime() };
        return { site, report, ...times, caughtUpAt: caughtUpAt?.getTime() ?? null };
      },
    );
  }

  async forget(site: string, replica: string): Promise<boolean> {
    const filter = { site, $or: [{ reporter: replica }, { 'report.replica': replica }] };
    if ((await this.#replicas.deleteMany(filter, LIMITED)).deletedCount === 0) return false;
    await this.#sites.updateOne(
      { site, key: SITE_KEY, 'report.replica': replica },
      { $unset: { report: true } },
      LIMITED,
    );
    return true;
  }

  commit(site: string, { follows, position, rows, report }: Page): Promise<readonly string[] | null> {
    const $currentDate = report && { contactAt: true, ...(lagOf(report) === 0 && { caughtUpAt: true }) };
    return this.#transactions.settingAside(async (refused, inSession) => {
      const hasReasons = refused.size > 0 || rows.some((row) => kindOf(row) === 'missed');
      const $set = { position, ...(report && { report }), ...(hasReasons && { hasReasons }) };
      const old = await this.#sites.findOneAndUpdate(
        { site, key: SITE_KEY, 'position.page': follows },
        { $set, ...($currentDate && { $currentDate }) } as Driver.Document,
        { ...inSession, ...LIMITED, projection: { hasReasons: 1, archive: 1, 'revocations.barred': 1 } },
      );
      if (old === null) return null;
      await this.#rows.store(
        {
          site,
          archive: old['archive'],
          barred: old['revocations']?.barred,
          copy: position.copy,
          hasReasons: old['hasReasons'] === true,
        },
        rows,
        refused,
        inSession,
      );
      return [...refused.values()];
    });
  }

  rejections(): Promise<readonly Rejections[]> {
    const first = { key: { $first: '$key' }, reason: { $first: '$reason' } };
    const pipeline = [
      { $match: { reason: { $exists: true } } },
      { $unionWith: { coll: this.#rows.archive.refused.collectionName, pipeline: [{ $set: { isRejected: true } }] } },
      { $project: { site: 1, key: 1, reason: 1, isRejected: 1 } },
      { $sort: { site: 1, isRejected: -1, key: 1 } },
      { $group: { _id: '$site', count: { $sum: 1 }, ...first } },
      { $project: { _id: 0, site: '$_id', count: 1, key: 1, reason: 1 } },
    ];
    return this.#rows.others.aggregate<Rejections>(pipeline, { hint: 'reasons', ...LIMITED }).toArray();
  }

  retry(site: string, after: string): Promise<string | null> {
    const attempt = async (refused: Refused, inSession: InSession): Promise<string | null> => {
      // This write conflicts with that of a page, which may replace the same rows.
      const options = { ...inSession, ...LIMITED };
      const old = await this.#sites.findOneAndUpdate({ site, key: SITE_KEY }, { $inc: { retries: 1 } }, options);
      const filter = { site, key: { $gt: after }, reason: { $exists: true } };
      const stored = await this.#rows.others
        .find<StoredRow>(filter, options)
        .sort({ key: 1 })
        .limit(RETRIED_ROWS_MAX)
        .toArray();
      const missed = { site, key: { $in: stored.filter((it) => it.isRejected !== true).map(({ key }) => key) } };
      await this.#rows.others.updateMany(missed, { $set: { kind: 'deleted' }, $unset: { reason: true } }, inSession);
      const rejected = stored.filter(({ isRejected }) => isRejected).map(rowOf);
      await this.#rows.store(
        {
          site,
          archive: old?.['archive'],
          barred: old?.['revocations']?.barred,
          copy: old?.['position'].copy ?? 0,
          hasReasons: true,
        },
        rejected,
        refused,
        inSession,
      );
      return stored.at(-1)?.key ?? null;
    };
    return this.#transactions.settingAside(attempt, (work) => this.#transactions.persistently(work));
  }

  retryArchive(site: string, after: string): Promise<string | null> {
    return this.#transactions.settingAside(
      (refused, inSession) => this.#rows.archive.retry(site, after, refused, inSession),
      (work) => this.#transactions.persistently(work),
    );
  }

  /** A conflict with another transaction fails the whole page, so no row is set aside for a lock. */
  async retryLocked(): Promise<void> {}

  /** The server does it. */
  async pruneDisplaced(): Promise<boolean> {
    return false;
  }

  async sweep(site: string, after: string): Promise<string | null> {
    const stored = await this.#sites.findOne<StoredSite>({ site, key: SITE_KEY }, LIMITED);
    const { position, archive } = stored ?? {};
    const barred = stored?.revocations?.barred;
    if (position?.isWhole !== true) return null;
    const earlier = { site, copy: { $lt: position.copy } };
    const next = this.#sites.find<StoredRow>(
      { site, key: { $gt: after } },
      { projection: { _id: 0, key: 1 }, ...LIMITED },
    );
    const keys = (await next.sort({ key: 1 }).limit(SWEEP_ROWS_MAX).toArray()).map(({ key }) => key);
    const last = keys.at(-1) ?? null;
    // Expired rows stay for head office to query. The site has dropped their values, so its new copy lacks them.
    const isLive = { $or: [{ expires: { $exists: false } }, { $expr: { $gt: ['$expires', '$$NOW'] } }] };
    // Outside a transaction, a shard deletes rows one by one, and far more slowly.
    await this.#transactions.settingAside(async (refused, inSession) => {
      // A value whose change in this copy was set aside is left to `barista hub retry`.
      const aside = { site, key: { $in: keys }, copy: position.copy, isRejected: true };
      const kept = new Set(
        await this.#rows.others
          .find<StoredRow>(aside, { ...inSession, projection: { key: 1 } })
          .map(({ key }) => key)
          .toArray(),
      );
      const gone = keys.filter((key) => !refused.has(key) && !kept.has(key));
      const removal = (key: string): Row => ({ key, value: null, stamp: '', expires: null, isDropped: false });
      await this.#rows.archive.beforeDelete(
        { site, archive, barred },
        gone.map(removal),
        { ...earlier, ...isLive },
        inSession,
      );
      await this.#rows.values.deleteMany({ ...earlier, key: { $in: gone }, ...isLive }, inSession);
      const others = { ...earlier, key: { $gt: after, ...(last !== null && { $lte: last }) } };
      await this.#rows.archive.beforeDroppingRejected({ site, archive }, others, [], refused, inSession);
      await this.#rows.others.deleteMany(others, inSession);

      const deletes = keys.filter((key) => refused.has(key)).map(removal);
      if (deletes.length === 0) return;
      await this.#sites.updateOne({ site, key: SITE_KEY }, { $set: { hasReasons: true } }, inSession);
      await this.#rows.store({ site, copy: position.copy, hasReasons: false }, deletes, refused, inSession);
    });
    return last;
  }

  erase(site: string, key: string, tombstone?: Tombstone): Promise<Erased> {
    return this.#transactions.persistently(async (inSession) => {
      // This write conflicts with that of a page, which may archive the value.
      const options = { ...inSession, ...LIMITED };
      const old = await this.#sites.findOneAndUpdate({ site, key: SITE_KEY }, { $inc: { erasures: 1 } }, options);
      return this.#rows.erase(site, key, old?.['position'].copy ?? 0, tombstone, inSession);
    });
  }

  keysUnder(site: string, prefix: string, after: string): ReturnType<Engine['keysUnder']> {
    return this.#rows.keysUnder(site, prefix, after);
  }

  async get(site: string, key: string): Promise<Row | null> {
    const stored = await this.#rows.values.findOne<StoredRow>({ site, key }, WITHOUT_JSON);
    return stored === null ? null : visibleRowOf(stored);
  }

  async agedRows(site: string, keys: readonly string[]): Promise<readonly (AgedRow | null)[]> {
    const { page, isFull } = await pageOf(
      this.#rows.values.find<StoredRow>({ site, key: { $in: keys } }, WITHOUT_JSON),
    );
    // A full page may omit keys that have rows.
    if (isFull && page.length < keys.length) return this.agedRows(site, keys.slice(0, page.length));
    const found = new Map(page.map((stored) => [stored.key, stored]));
    return keys.map((key) => {
      const stored = found.get(key);
      if (stored === undefined) return null;
      return { ...visibleRowOf(stored), ageMs: stored.changedAt ? Date.now() - stored.changedAt.getTime() : null };
    });
  }

  displaced(site: string, key: string, ranges: StampRanges): Promise<Row | null> {
    return this.#rows.displaced.last(site, key, ranges);
  }

  lastArchived(site: string, key: string): Promise<Row | null> {
    return this.#rows.archive.last(site, key);
  }

  async rows(site: string, after: string): Promise<readonly Row[]> {
    const next = this.#rows.values.find<StoredRow>({ site, key: { $gt: after } }, WITHOUT_JSON);
    return (await pageOf(next.sort({ key: 1 }))).page.map(visibleRowOf);
  }

  states(site: string, after: string): Promise<readonly Row[]> {
    return this.#rows.after(site, after);
  }

  statesOf(site: string, keys: readonly string[]): Promise<readonly (Row | null)[]> {
    return this.#rows.of(site, keys);
  }

  send(feed: string, entries: readonly Entry[], expected?: number): Promise<boolean> {
    return this.#feeds.send(feed, entries, expected);
  }

  feed(feed: string, after: number): Promise<readonly FeedEntry[]> {
    return this.#feeds.after(feed, after);
  }

  entriesOf(feed: string, keys: readonly string[]): Promise<readonly (FeedEntry | null)[]> {
    return this.#feeds.entriesOf(feed, keys);
  }

  hasLost(feed: string, seq: number): Promise<boolean> {
    return this.#feeds.hasLost(feed, seq);
  }

  heads(): Promise<ReadonlyMap<string, number>> {
    return this.#feeds.heads();
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  async #sitesWhere(filter: Driver.Document): Promise<readonly Site[]> {
    const stored = await this.#sites.find<StoredSite>({ key: SITE_KEY, ...filter }, LIMITED).toArray();
    return stored.map(siteOf).sort((a, b) => compareKeys(a.name, b.name));
  }

  /** Inserts values under another site. Each keeps its copy number. */
  async #insertValues(site: string, page: readonly StoredRow[], inSession: InSession): Promise<void> {
    for (const copy of new Set(page.map((stored) => stored.copy))) {
      const rows = page.filter((stored) => stored.copy === copy).map(rowOf);
      await this.#rows.store({ site, copy, hasReasons: false }, rows, new Map(), inSession);
    }
  }
}

function visibleRowOf(stored: StoredRow): Row {
  const { state: _, ...row } = rowOf(stored);
  return row;
}
