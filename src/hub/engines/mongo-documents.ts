import type * as Driver from 'mongodb';
import { sameBytes, textOf } from '../../base/byte-codec.js';
import {
  type Entry,
  type Position,
  type Registration,
  type Report,
  type Revocations,
  type Row,
  type RowKind,
  type Site,
  STATE_HEAD_BYTES,
  type StampRanges,
} from '../engine.js';
import { PAGE_BYTES_MAX, PAGE_ROWS_MAX, STATEMENT_MS_MAX } from '../limits.js';

export type Collection = Driver.Collection<Driver.Document & { _id?: string | Driver.Document }>;
export type InSession = { readonly session: Driver.ClientSession };

/** A site's own document has this key, which no row has. It lies beside the rows, so most commits involve one shard. */
export const SITE_KEY = '';

/** The number of rejected rows that one call retries. Each that fails again costs a transaction. */
export const RETRIED_ROWS_MAX = 50;

export const WITHOUT_JSON = { projection: { json: 0 }, maxTimeMS: STATEMENT_MS_MAX } as const;
export const LIMITED = { maxTimeMS: STATEMENT_MS_MAX } as const;

export interface StoredEntry {
  readonly key: string;
  readonly value: string | Uint8Array | null;
}

/** A document of `rows` or `states`. Only the latter have a kind and a reason. */
export interface StoredRow extends StoredEntry {
  readonly _id: unknown;
  readonly stamp: string;
  readonly expires?: Date;
  readonly state?: Uint8Array;
  readonly copy: number;
  /** Only in `rows`, from revision 6 on. See `changeOf`. */
  readonly changedAt?: Date;
  readonly replacements?: number;
  /** `erased` stands for a value that the operator has removed, and that the site still has. */
  readonly kind?: RowKind | 'erased';
  readonly isDropped?: boolean;
  readonly isRejected?: true;
  readonly reason?: string;
}

export interface StoredSite extends Omit<Registration, 'prefixes' | 'tokenGeneration'> {
  readonly tokenGeneration?: number;
  readonly site: string;
  readonly position: Position;
  readonly prefixes?: readonly string[] | null;
  readonly archive?: readonly string[];
  readonly revocations?: Revocations;
  readonly cluster?: string;
  readonly renamedFrom?: string;
  readonly registeredAt?: Date;
  readonly report?: Report;
  readonly contactAt?: Date;
  readonly caughtUpAt?: Date;
  /** Set once the site has had a row with a reason. Other sites' pages need not look for one. */
  readonly hasReasons?: true;
}

export function siteOf(stored: StoredSite): Site {
  const { site: name, feeds, tokenHash, authority, position, prefixes = null, report = null } = stored;
  const { cluster = name, renamedFrom = null, registeredAt, contactAt, caughtUpAt } = stored;
  const times = { contactAt: contactAt?.getTime() ?? null, caughtUpAt: caughtUpAt?.getTime() ?? null };
  const registration = { feeds, tokenHash, authority, prefixes, registeredAt: registeredAt?.getTime() ?? 0 };
  const { archive: archived = null, revocations = null } = stored;
  const tokenGeneration = stored.tokenGeneration ?? 0;
  return {
    tokenGeneration,
    name,
    cluster,
    renamedFrom,
    position,
    report,
    archived,
    revocations,
    ...registration,
    ...times,
  };
}

export function entryOf({ key, value }: StoredEntry): Entry {
  return { key, value: typeof value === 'string' ? Buffer.from(value) : value };
}

export function rowOf(stored: StoredRow): Row {
  const { stamp, expires, state, kind, isDropped } = stored;
  const row = { ...entryOf(stored), stamp, expires: expires?.getTime() ?? null, ...(state !== undefined && { state }) };
  if (kind === 'erased') return { ...row, isErased: true };
  return kind === 'deleted' && isDropped !== undefined ? { ...row, isDropped } : row;
}

/** The `_id` names the key, because a change stream reports nothing else of a deleted document. */
export function documentOf(site: string, row: Row, copy: number): Driver.Document {
  const { key, value, stamp, expires, state, isDropped } = row;
  const document: Driver.Document = {
    _id: { site, key },
    site,
    key,
    value: value && (textOf(value) ?? value),
    stamp,
    copy,
  };
  if (expires !== null) document['expires'] = new Date(expires);
  if (state !== undefined) document['state'] = state;
  if (value === null && isDropped !== undefined) document['isDropped'] = isDropped;
  return document;
}

/** True if storing the row would change nothing. */
export function isStored(row: Row, copy: number, stored: StoredRow | undefined): boolean {
  if (stored === undefined || stored.copy !== copy || stored.isRejected === true) return false;
  if (row.isDropped === true && stored.isDropped !== true) return false;
  const old = rowOf(stored);
  const head = ({ state }: Row): Uint8Array | undefined => state?.subarray(0, STATE_HEAD_BYTES);
  const isSameValue = sameBytes(row.value ?? undefined, old.value ?? undefined);
  return row.stamp === old.stamp && row.expires === old.expires && isSameValue && sameBytes(head(row), head(old));
}

export function isWithin(stamp: string, ranges: StampRanges): boolean {
  const time = Number.parseInt(stamp, 10);
  return ranges.some(([origin, after, upTo = 0]) => time > after && time <= upTo && stamp === `${time}@${origin}`);
}

/** The server's order of strings. */
export function compareStored(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

function sizeOfStored({ key, value, state }: StoredEntry & Partial<StoredRow>): number {
  return key.length + (value?.length ?? 0) + (state?.length ?? 0);
}

/** Reads a cursor until a page is full. `isFull` says that more may follow. */
export async function pageOf<Stored extends StoredEntry>(
  cursor: Driver.FindCursor<Stored>,
): Promise<{ readonly page: readonly Stored[]; readonly isFull: boolean }> {
  const page: Stored[] = [];
  let size = 0;
  for await (const stored of cursor.limit(PAGE_ROWS_MAX)) {
    page.push(stored);
    size += sizeOfStored(stored);
    if (size >= PAGE_BYTES_MAX) break;
  }
  return { page, isFull: size >= PAGE_BYTES_MAX || page.length === PAGE_ROWS_MAX };
}
