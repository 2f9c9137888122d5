import { createHash } from 'node:crypto';
import type * as Driver from 'mongodb';
import { sameBytes } from '../../base/byte-codec.js';
import { MARK_KEYS } from '../../base/device-id.js';
import { HUB_KEYS } from '../../base/reserved-keys.js';
import type { Revocations, Row } from '../engine.js';
import { bsonOf } from './bson.js';
import { isStorableJson } from './json.js';
import {
  type Collection,
  type InSession,
  isWithin,
  pageOf,
  RETRIED_ROWS_MAX,
  rowOf,
  type StoredRow,
  WITHOUT_JSON,
} from './mongo-documents.js';
import { asRefusal, type Refused } from './mongo-refusals.js';

/** A site, with its setting `NewRegistration.archive`. */
export interface ArchivingSite {
  readonly site: string;
  readonly archive?: readonly string[] | undefined;
  readonly barred?: Revocations['barred'] | undefined;
}

interface Archived extends Pick<StoredRow, 'key' | 'value' | 'stamp' | 'expires' | 'isDropped'> {
  readonly reason: 'deleted' | 'expired' | 'replaced' | 'rejected';
  /** Set while the operator rejects the value's write. It is the reason again if the write is accepted. */
  readonly formerReason?: Archived['reason'];
  readonly archivedAt: Date;
}

/** The values that have left `rows`. The rules are those of the triggers in postgres-archive.ts. Methods throw RowsRefused. */
export class MongoArchive {
  readonly documents: Collection;
  /** The values that were set aside and then replaced, and that the archive has refused too. */
  readonly refused: Collection;
  readonly #values: Collection;
  readonly #others: Collection;
  readonly #driver: typeof Driver;

  constructor(driver: typeof Driver, db: Driver.Db) {
    this.#driver = driver;
    this.documents = db.collection('archive');
    this.refused = db.collection('unarchived');
    this.#values = db.collection('rows');
    this.#others = db.collection('states');
  }

  /** Archives the values that these deletes remove, if they match `filter`. They are read in pages, since each may be large. */
  async beforeDelete(
    { site, archive = [], barred }: ArchivingSite,
    deletes: readonly Pick<Row, 'key' | 'isDropped'>[],
    filter: Driver.Document,
    inSession: InSession,
  ): Promise<void> {
    const chosen = deletes.filter(({ key, isDropped }) => isDropped === true || isChosen(archive, key));
    const kinds = new Map(chosen.map(({ key, isDropped }) => [key, isDropped === undefined ? {} : { isDropped }]));
    for (let left = [...kinds.keys()]; left.length > 0;) {
      const found = this.#values.find<StoredRow>(
        { ...filter, site, key: { $in: left } },
        { ...inSession, ...WITHOUT_JSON },
      );
      const { page, isFull } = await pageOf(found);
      await this.#add(
        site,
        page.map((old) => ({ ...marked(archivedOf(old, 'deleted'), barred), ...kinds.get(old.key) })),
        inSession,
      );

      const read = new Set(page.map(({ key }) => key));
      left = isFull ? left.filter((key) => !read.has(key)) : [];
    }
  }

  /** Archives the `stored` values that these rows replace. */
  beforePut(
    { site, archive, barred }: ArchivingSite,
    rows: readonly Row[],
    stored: ReadonlyMap<string, StoredRow>,
    inSession: InSession,
  ): Promise<void> {
    const replaced = rows.flatMap((row) => {
      const old = stored.get(row.key);
      if (old === undefined || !isChosen(archive ?? (hasExpired(old) ? [''] : []), row.key)) return [];

      const { value, stamp, expires } = rowOf(old);
      const isWrittenAgain = hasExpired(old) && stamp !== row.stamp && expires !== row.expires;
      return isWrittenAgain || !sameBytes(value ?? undefined, row.value ?? undefined)
        ? marked(archivedOf(old, 'replaced'), barred)
        : [];
    });
    return this.#add(site, replaced, inSession);
  }

  /** Archives the rejected values that match `filter`, except those that one of `rows` stores again. */
  async beforeDroppingRejected(
    { site, archive = [] }: ArchivingSite,
    filter: Driver.Document,
    rows: readonly Row[],
    refused: Refused,
    inSession: InSession,
  ): Promise<void> {
    const dropped = new Set(rows.filter(({ isDropped }) => isDropped).map(({ key }) => key));
    if (archive.length === 0 && dropped.size === 0) return;

    const next = new Map(rows.map(({ key, value }) => [key, value ?? undefined]));
    for await (const old of this.#others.find<StoredRow>(
      { ...filter, site, isRejected: true, kind: 'value' },
      inSession,
    )) {
      const isKept = dropped.has(old.key) || isChosen(archive, old.key);
      if (isKept && !sameBytes(rowOf(old).value ?? undefined, next.get(old.key)))
        await this.#addRejected(site, archivedOf(old, 'rejected'), refused, inSession);
    }
  }

  /** Gives the values of rejected writes the reason `rejected`, and the others their former reason. */
  async markRejected(site: string, barred: Revocations['barred']): Promise<void> {
    const ranges = barred.filter(([, upTo, rejectedUpTo = 0]) => rejectedUpTo > upTo);
    const stamps = ranges.map(([origin]) => new RegExp(`@${RegExp.escape(origin)}$`));
    const filter = { site, $or: [{ formerReason: { $exists: true } }, { stamp: { $in: stamps } }] };
    const projection = { key: 1, stamp: 1, reason: 1, formerReason: 1 };
    for await (const found of this.documents.find<Archived & { _id: string }>(filter, { projection })) {
      const { _id, key, stamp, reason, formerReason } = found;
      if (isWithin(stamp, ranges)) {
        if (reason !== 'rejected')
          await this.documents.updateOne({ site, key, _id }, { $set: { reason: 'rejected', formerReason: reason } });
      } else if (formerReason !== undefined)
        await this.documents.updateOne(
          { site, key, _id },
          { $set: { reason: formerReason }, $unset: { formerReason: true } },
        );
    }
  }

  /** See `Engine.lastArchived`. */
  async last(site: string, key: string): Promise<Row | null> {
    const filter = { site, key, reason: { $ne: 'rejected' } };
    const stored = await this.documents.findOne<StoredRow>(filter, { ...WITHOUT_JSON, sort: { archivedAt: -1 } });
    return stored === null ? null : rowOf(stored);
  }

  /** See `Engine.retryArchive`. */
  async retry(site: string, after: string, refused: Refused, inSession: InSession): Promise<string | null> {
    const found = this.refused.find<Archived & { _id: string }>({ site, _id: { $gt: after } }, inSession);
    const page = await found.sort({ _id: 1 }).limit(RETRIED_ROWS_MAX).toArray();
    await this.refused.deleteMany({ _id: { $in: page.map(({ _id }) => _id) } }, inSession);
    for (const version of page) await this.#addRejected(site, { ...version, reason: 'rejected' }, refused, inSession);
    return page.at(-1)?._id ?? null;
  }

  /** Returns the number of removed values. */
  async erase(site: string, key: string, inSession: InSession): Promise<number> {
    let count = 0;
    for (const collection of [this.documents, this.refused])
      count += (await collection.deleteMany({ site, key }, inSession)).deletedCount;
    return count;
  }

  /** Moves some documents to the site `to`, or deletes them if that is null. False if there were none. */
  async move(from: string, to: string | null, inSession: InSession): Promise<boolean> {
    for (const collection of [this.documents, this.refused]) {
      const found = collection.find<Archived & { _id: string }>({ site: from }, { ...inSession, ...WITHOUT_JSON });
      const { page } = await pageOf(found);
      if (page.length === 0) continue;

      await collection.deleteMany({ site: from, _id: { $in: page.map(({ _id }) => _id) } }, inSession);
      if (to === null) return true;
      if (collection === this.documents) await this.#add(to, page, inSession);
      else for (const version of page) await this.#keepRefused(to, version, version.reason, inSession);
      return true;
    }
    return false;
  }

  #addRejected(site: string, version: Archived, refused: Refused, inSession: InSession): Promise<void> {
    const reason = refused.get(nameOf(site, version));
    if (reason === undefined) return this.#add(site, [version], inSession);
    return this.#keepRefused(site, version, reason, inSession);
  }

  async #keepRefused(site: string, version: Archived, reason: string, inSession: InSession): Promise<void> {
    const _id = idOf(site, version);
    await this.refused.replaceOne({ _id }, { ...version, _id, site, reason }, { upsert: true, ...inSession });
  }

  async #add(site: string, versions: readonly Archived[], inSession: InSession): Promise<void> {
    if (versions.length === 0) return;

    // A duplicate `_id` would abort the transaction.
    const added = new Map(versions.map((version) => [idOf(site, version), version]));
    const filter = { site, _id: { $in: [...added.keys()] } };
    const options = { ...inSession, projection: { isDropped: 1 } };
    for (const known of await this.documents.find<{ _id: string; isDropped?: boolean }>(filter, options).toArray()) {
      // A value may return, as after a reset, and then be dropped. Its record must not keep calling it deleted for good.
      if (added.get(known._id)?.isDropped === true && known.isDropped !== true)
        await this.documents.deleteOne({ site, key: added.get(known._id)?.key, _id: known._id }, inSession);
      else added.delete(known._id);
    }

    const documents = Array.from(added, ([_id, version]) => {
      const { value } = version;
      const isJson = typeof value === 'string' && isStorableJson(value);
      return { ...version, _id, site, ...(isJson && { json: bsonOf(value, this.#driver.Decimal128) }) };
    });
    if (documents.length === 0) return;
    await this.documents.insertMany(documents, inSession).catch((thrown) => {
      throw asRefusal(
        this.#driver,
        thrown,
        documents.map((version) => nameOf(site, version)),
      );
    });
  }
}

export function hasExpired({ expires }: StoredRow): boolean {
  return expires !== undefined && expires.getTime() <= Date.now();
}

function isChosen(prefixes: readonly string[], key: string): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix)) && !key.startsWith(MARK_KEYS);
}

function archivedOf(old: StoredRow, reason: Archived['reason']): Archived {
  const { key, value, stamp, expires } = old;
  return {
    key,
    value,
    stamp,
    reason: reason !== 'rejected' && hasExpired(old) ? 'expired' : reason,
    archivedAt: new Date(),
    ...(expires && { expires }),
  };
}

function marked(version: Archived, barred: Revocations['barred'] = []): Archived {
  return isWithin(version.stamp, barred) ? { ...version, reason: 'rejected', formerReason: version.reason } : version;
}

/** Names a value in a refusal. For a current value, the change of its key is set aside, and the value stays. */
function nameOf(site: string, version: Archived): string {
  const wasSetAside = version.reason === 'rejected' && version.formerReason === undefined;
  return wasSetAside ? `${HUB_KEYS}archive/${idOf(site, version)}` : version.key;
}

function idOf(site: string, { key, stamp, value }: Archived): string {
  return createHash('sha256')
    .update(JSON.stringify([site, key, stamp]))
    .update(value ?? '')
    .digest('base64url');
}
