import type * as Driver from 'mongodb';
import { sameBytes } from '../../base/byte-codec.js';
import { MARK_KEYS } from '../../base/device-id.js';
import type { Row, StampRanges } from '../engine.js';
import { DISPLACED_HOURLY_MAX } from '../limits.js';
import {
  type Collection,
  type InSession,
  isWithin,
  LIMITED,
  pageOf,
  rowOf,
  type StoredRow,
  WITHOUT_JSON,
} from './mongo-documents.js';

const HOUR_MS = 3_600_000;

interface Displaced extends StoredRow {
  readonly displacedBy: string;
}

/** The values that pages have replaced or deleted lately. The rules are those of postgres-displaced.ts. A TTL index prunes them. */
export class MongoDisplaced {
  readonly documents: Collection;
  readonly #values: Collection;

  constructor(db: Driver.Db) {
    this.documents = db.collection('displaced');
    this.#values = db.collection('rows');
  }

  /** Keeps the `stored` values that these rows replace. */
  beforePut(
    site: string,
    rows: readonly Row[],
    stored: ReadonlyMap<string, StoredRow>,
    inSession: InSession,
  ): Promise<void> {
    const pairs = rows.flatMap((row) => {
      const old = stored.get(row.key);
      const isKept =
        old !== undefined && !hasValue(old, row) && changeOf(row, old).replacements <= DISPLACED_HOURLY_MAX;
      return isKept ? [[old, row.stamp] as const] : [];
    });
    return this.#add(site, pairs, inSession);
  }

  /** Keeps the values that these deletes remove. They are read in pages, since each may be large. */
  async beforeDelete(site: string, deletes: readonly Row[], inSession: InSession): Promise<void> {
    const left = new Map(deletes.filter(({ isDropped }) => isDropped !== true).map(({ key, stamp }) => [key, stamp]));
    while (left.size > 0) {
      const filter = { site, key: { $in: [...left.keys()] } };
      const { page, isFull } = await pageOf(this.#values.find<StoredRow>(filter, { ...inSession, ...WITHOUT_JSON }));
      await this.#add(
        site,
        page.map((old) => [old, left.get(old.key) as string]),
        inSession,
      );
      if (!isFull) return;
      for (const { key } of page) left.delete(key);
    }
  }

  /** See `Engine.displaced`. */
  async last(site: string, key: string, ranges: StampRanges): Promise<Row | null> {
    const options = { ...LIMITED, projection: { stamp: 1, displacedBy: 1 } };
    const all = await this.documents.find<Displaced>({ site, key }, options).sort({ displacedAt: -1 }).toArray();
    const found = all.find(({ stamp, displacedBy }) => isWithin(displacedBy, ranges) && !isWithin(stamp, ranges));
    const stored = found && (await this.documents.findOne<Displaced>({ site, key, _id: found._id as string }, LIMITED));
    return stored ? rowOf(stored) : null;
  }

  /** Moves some documents to the site `to`, or deletes them if that is null. False if there were none. */
  async move(from: string, to: string | null, inSession: InSession): Promise<boolean> {
    const { page } = await pageOf(this.documents.find<Displaced & { _id: string }>({ site: from }, inSession));
    if (page.length === 0) return false;
    await this.documents.deleteMany({ site: from, _id: { $in: page.map(({ _id }) => _id) } }, inSession);
    if (to !== null)
      await this.documents.insertMany(
        page.map((stored) => ({ ...stored, site: to })),
        inSession,
      );
    return true;
  }

  async #add(
    site: string,
    pairs: readonly (readonly [old: StoredRow, by: string])[],
    inSession: InSession,
  ): Promise<void> {
    const displacedAt = new Date();
    const documents = pairs
      .filter(([{ key }]) => !key.startsWith(MARK_KEYS))
      .map(([{ key, value, stamp, expires, state }, displacedBy]) => {
        return {
          site,
          key,
          value,
          stamp,
          ...(expires && { expires }),
          ...(state && { state }),
          displacedBy,
          displacedAt,
        };
      });
    if (documents.length > 0) await this.documents.insertMany(documents, inSession);
  }
}

/** Since when a document has its content once the row is stored, and how many new values it has had in this hour. */
export function changeOf(
  row: Row,
  old: StoredRow | undefined,
): { readonly changedAt: Date; readonly replacements: number } {
  const now = new Date();
  if (old === undefined) return { changedAt: now, replacements: 0 };
  const { changedAt = new Date(0), replacements = 0 } = old;
  const isSame = hasValue(old, row);
  if (isSame && old.stamp === row.stamp && old.changedAt !== undefined) return { changedAt, replacements };
  const isThisHour = changedAt.getTime() >= now.getTime() - (now.getTime() % HOUR_MS);
  return { changedAt: now, replacements: (isThisHour ? replacements : 0) + Number(!isSame) };
}

function hasValue(old: StoredRow, { value }: Row): boolean {
  return sameBytes(rowOf(old).value ?? undefined, value ?? undefined);
}
