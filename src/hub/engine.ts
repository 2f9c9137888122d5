import { randomBytes } from 'node:crypto';
import { HUB_KEYS } from '../base/reserved-keys.js';

/** A key with its value; null for a delete. */
export interface Entry {
  readonly key: string;
  readonly value: Uint8Array | null;
}

/** The current value of a key at a site. */
export interface Row extends Entry {
  /** The stamp of the last write to the key, as `barista log` prints it. */
  readonly stamp: string;
  /** Unix milliseconds; null if the value does not expire. */
  readonly expires: number | null;
  /** What a merge needs besides the value (site/state-codec.ts). Absent in rows from release 0.2.0. */
  readonly state?: Uint8Array | undefined;
  /** Set in a delete that stands for a value which expired before it was sent. */
  readonly isMissed?: boolean | undefined;
  /** In a delete: true if it is a drop, which always archives the value. Absent if its sender could not tell. */
  readonly isDropped?: boolean | undefined;
  /** Set in a stored delete that stands for a value which the operator has erased, and the site still has. */
  readonly isErased?: boolean | undefined;
}

/** The latest put or delete of a key in a feed. */
export interface FeedEntry extends Entry {
  /** Increases in commit order. It follows the engine's clock, so a restored engine issues no number twice. */
  readonly seq: number;
}

/** How far the engine has a site's changes. It commits atomically with the rows. */
export interface Position {
  /** The random ID of the last page. Unlike a counter, it cannot recur after the engine is restored from a backup. */
  readonly page: string;
  /** Where the site resumes, in a format of its own. Null asks the site for a new copy. */
  readonly cursor: string | null;
  /** Increases each time that the site begins to send all its keys. Each row records the copy that wrote it. */
  readonly copy: number;
  /** True once that copy is complete, so that rows of earlier copies are obsolete. */
  readonly isWhole: boolean;
}

/** A replica's account of itself. Release 0.2.0 sends only the required fields. */
export interface Report {
  readonly replica: string;
  /** The approximate number of changes still to send; 0 only if there are none. */
  readonly backlog: number;
  /** The number of the last applied entry of each feed. */
  readonly applied: readonly (readonly [feed: string, seq: number])[];
  /** Why the site cannot send, or cannot apply a feed; null if it can. */
  readonly problem: string | null;
  readonly origin?: string;
  readonly isSending?: boolean;
  /** How long ago nothing was missing in either direction; null if that has not been so since the replica started. */
  readonly lagMs?: number | null;
  /** Set if nothing is missing now, provided that the site is still at this page. */
  readonly caughtUpWith?: string | undefined;
  /** Its version vector, and the members that it knows. They are omitted from the report in a page. */
  readonly seen?: readonly (readonly [origin: string, time: number])[];
  readonly members?: readonly string[];
  /** How much later than usual the next report comes if nothing changes; absent: 0. */
  readonly quietMs?: number | undefined;
  /** The certificate of its connection, in base64. The worker adds it. */
  readonly certificate?: string | undefined;
  /** When the hub had which writes of the site. The worker adds them. */
  readonly receipts?: readonly Receipt[] | undefined;
}

/** At this Unix time, in milliseconds, the hub had received writes of these origins up to these accept times. */
export type Receipt = readonly [at: number, reached: readonly (readonly [origin: string, time: number])[]];

/** The last report of a replica that was not part of a page. Times are in Unix milliseconds of the engine. */
export interface Contact {
  readonly site: string;
  readonly report: Report;
  readonly firstAt: number;
  readonly contactAt: number;
  readonly caughtUpAt: number | null;
}

/** The rows of a site that are set aside, with the key and the reason of one. */
export interface Rejections {
  readonly site: string;
  readonly count: number;
  readonly key: string;
  readonly reason: string;
}

/** Why a worker has refused a connection. The time is in Unix milliseconds of the engine. */
export interface Refusal {
  readonly cluster: string;
  readonly reason: string;
  readonly at: number;
}

export interface Page {
  /** The ID of the preceding page. */
  readonly follows: string;
  readonly position: Position;
  /** At most one for each key. */
  readonly rows: readonly Row[];
  /** Null if the page does not come from the site. */
  readonly report: Report | null;
}

/** The part of a site that the operator sets. */
export interface Registration {
  readonly feeds: readonly string[];
  /** The SHA-256 of the site's token, in hexadecimal; null if it has none. */
  readonly tokenHash: string | null;
  /** Increases when the token is replaced or revoked. */
  readonly tokenGeneration: number;
  /** The CA certificates of the site's replicas, in PEM; null if certificates are not accepted. */
  readonly authority: string | null;
  /** The prefixes of the keys that the site sends; null for all keys. */
  readonly prefixes: readonly string[] | null;
}

export interface NewRegistration extends Registration {
  /**
   * The prefixes whose values are archived when they are deleted or replaced. Absent: as before. A site that has never had
   * this setting archives only the expired values that a later value replaces.
   */
  readonly archive?: readonly string[] | undefined;
}

/** What `Engine.erase` has found. */
export interface Erased {
  /** The number of removed values: current, rejected and archived ones. */
  readonly count: number;
  /** True if the last that the site sent of the key is a value which has not expired. */
  readonly isAtSite: boolean;
}

/** The record of a delete, with a state that holds no value. */
export interface Tombstone {
  readonly stamp: string;
  readonly state: Uint8Array;
}

/** A key, with the number of its current, rejected and archived values. */
export interface KeyCount {
  readonly key: string;
  readonly count: number;
}

/** What a site has told the hub about its revoked replicas. */
export interface Revocations {
  /** The records that the site's CA has signed about them, and about its restricted replicas. */
  readonly records: readonly string[];
  /**
   * The origins of these replicas, each with the accept time up to which the site takes its writes, and that up to which
   * the operator has rejected the later ones.
   */
  readonly barred: readonly (readonly [origin: string, upTo: number, rejectedUpTo?: number])[];
}

/** The writes of each origin after one accept time, and up to another. */
export type StampRanges = readonly (readonly [origin: string, after: number, upTo?: number])[];

export interface Credentials extends Pick<Registration, 'tokenHash' | 'tokenGeneration' | 'authority'> {
  readonly name: string;
  /** The time of the last registration, in Unix milliseconds of the engine; 0 if that is unknown. */
  readonly registeredAt: number;
}

export interface Site extends Registration, Credentials {
  /** The name of the site's cluster. It differs from that of the site after a rename. */
  readonly cluster: string;
  /** The former name while a rename is unfinished; else null. */
  readonly renamedFrom: string | null;
  readonly position: Position;
  /** See `NewRegistration.archive`. */
  readonly archived?: readonly string[] | null;
  readonly revocations?: Revocations | null;
  /** The last report of a sending replica; null before the first. */
  readonly report: Report | null;
  /** The times of the last report, and of the last one without a backlog, in Unix milliseconds of the engine. */
  readonly contactAt: number | null;
  readonly caughtUpAt: number | null;
}

export interface AgedRow extends Row {
  /** For how many milliseconds the key has had this row; null if that is unknown. */
  readonly ageMs: number | null;
}

/**
 * The database behind a hub. Each call is atomic and is attempted once. After a rejection its outcome is unknown.
 * Implementations pass the suite in tests/hub/engine-conformance.ts.
 */
export interface Engine {
  /** Creates whatever is missing, and upgrades an earlier revision of the schema. */
  init(): Promise<void>;
  /** The version and the revision of the schema; null before `init`. */
  version(): Promise<{ readonly version: number; readonly revision: number } | null>;
  /** Rejects unless the engine accepts writes. */
  probe(): Promise<void>;
  /** Adds a site and its feeds, or replaces its registration. */
  register(site: string, registration: NewRegistration): Promise<void>;
  /** The secret with which the hub authenticates its tokens. It never changes. */
  tokenKey(): Promise<string>;
  saveRevocations(site: string, revocations: Revocations): Promise<void>;
  site(site: string): Promise<Site | null>;
  sites(): Promise<readonly Site[]>;
  /** The sites that have this name, had it before an unfinished rename, or have it for their cluster. */
  sitesOf(cluster: string): Promise<readonly Site[]>;
  /** The credentials of the sites that were registered at this time or later. */
  credentials(since: number): Promise<readonly Credentials[]>;
  /**
   * Records a cluster that has no site, or with a `reason` one whose site has refused it. Once it is dismissed, it stays
   * so. Of the others, the oldest may be dropped.
   */
  noteUnknown(cluster: string, isDismissed: boolean, reason?: string): Promise<void>;
  /** The last refusal of each recorded cluster that has a reason. */
  refusals(): Promise<readonly Refusal[]>;
  /** The recorded clusters that are not dismissed. They may have a site by now. */
  unknown(): Promise<readonly string[]>;
  /** Renames a site, and sets `renamedFrom`. Its rows stay under the former name. False if the name is taken. */
  rename(site: string, to: string): Promise<boolean>;
  /**
   * Moves some rows of the site `from` to the site `to`, or deletes them if that is null. True if more may remain. The
   * last call clears `renamedFrom`, or removes the site.
   */
  move(from: string, to: string | null): Promise<boolean>;
  /** Records a contact, and returns the site. */
  report(site: string, report: Report): Promise<Site | null>;
  /** The contacts of a site's replicas, or those of all sites. */
  contacts(site: string | null): Promise<readonly Contact[]>;
  /** Removes the contacts of a replica ID or an origin. False if there were none. */
  forget(site: string, replica: string): Promise<boolean>;
  /**
   * Stores a page if it follows the site's position, and otherwise returns null. A row that equals the stored one is
   * not written again, so triggers and change streams see each change once. A row that the engine rejects is set aside,
   * and the result has the reasons.
   */
  commit(site: string, page: Page): Promise<readonly string[] | null>;
  rejections(): Promise<readonly Rejections[]>;
  /**
   * Tries again to store some rejected rows after the key `after`, and dismisses missed ones. Returns where to continue;
   * null at the end.
   */
  retry(site: string, after: string): Promise<string | null>;
  /** Like `retry`, for the earlier values that the archive has refused. `after` is in a format of the engine. */
  retryArchive(site: string, after: string): Promise<string | null>;
  /** Tries again to store some rows of any site that were only locked. */
  retryLocked(): Promise<void>;
  /** Removes some of the displaced values that are too old. True if more may remain. */
  pruneDisplaced(): Promise<boolean>;
  /**
   * Removes obsolete rows among the next keys after `after`. A removal that the engine rejects is set aside. Returns where
   * to continue; null at the end.
   */
  sweep(site: string, after: string): Promise<string | null>;
  /**
   * Removes the values, the state, the archive and the displaced values of a key. A record without a value keeps `isAtSite` for the next call. If
   * the site no longer has the key, that record is `tombstone`, provided that the key still has its stamp.
   */
  erase(site: string, key: string, tombstone?: Tombstone): Promise<Erased>;
  /**
   * Returns some of the keys with this prefix of which the engine has a value or a state, or which were erased while the
   * site had them. `after` is '' at first, and then `next`, which is null at the end.
   */
  keysUnder(
    site: string,
    prefix: string,
    after: string,
  ): Promise<{ readonly keys: readonly KeyCount[]; readonly next: string | null }>;
  get(site: string, key: string): Promise<Row | null>;
  /** Like `get`, with their ages, for the first of these keys, and as many more as fit. */
  agedRows(site: string, keys: readonly string[]): Promise<readonly (AgedRow | null)[]>;
  /** The last value of a key from outside the ranges that a write within them has replaced or deleted, with its state. */
  displaced(site: string, key: string, ranges: StampRanges): Promise<Row | null>;
  /** The value of a key that was archived last, apart from rejected ones. */
  lastArchived(site: string, key: string): Promise<Row | null>;
  /** Returns a page of the rows that follow the key `after`, in an order of the engine. '' precedes all keys. */
  rows(site: string, after: string): Promise<readonly Row[]>;
  /** Like `rows`, with the states, and with deleted, rejected and internal rows. */
  states(site: string, after: string): Promise<readonly Row[]>;
  /** Like `states`, for the first of these keys, and as many more as fit. Keys without a row give null. */
  statesOf(site: string, keys: readonly string[]): Promise<readonly (Row | null)[]>;
  /** Appends entries with distinct keys to a feed. False if there is no such feed, or its head is not `expected`. */
  send(feed: string, entries: readonly Entry[], expected?: number): Promise<boolean>;
  /** Returns a page of the entries with numbers above `after`, in order. */
  feed(feed: string, after: number): Promise<readonly FeedEntry[]>;
  /** Returns the entries of the first of these keys, and of as many more as fit. Keys without an entry give null. */
  entriesOf(feed: string, keys: readonly string[]): Promise<readonly (FeedEntry | null)[]>;
  /** True if the feed never issued this number, as far as the engine knows. It was then restored from a backup. */
  hasLost(feed: string, seq: number): Promise<boolean>;
  /** The highest number in each feed; 0 for an empty one. */
  heads(): Promise<ReadonlyMap<string, number>>;
  close(): Promise<void>;
}

/** Workers refuse another version. A revision only adds to the schema, so workers of earlier ones keep running. */
export const SCHEMA_VERSION = 1;
export const SCHEMA_REVISION = 6;

/** Two states of a key include the same writes if they share this many leading bytes. */
export const STATE_HEAD_BYTES = 11;

export const MISSED_REASON = 'the value expired at the site before it was sent';

/** Where an engine keeps a row. Head office sees values, and the changes that deleted and missed rows stand for. */
export type RowKind = 'value' | 'deleted' | 'missed' | 'internal';

export function kindOf({ key, value, isMissed }: Row): RowKind {
  if (key.startsWith(HUB_KEYS)) return 'internal';
  if (value !== null) return 'value';
  return isMissed === true ? 'missed' : 'deleted';
}

/** The approximate size of a row in a message. */
export function sizeOfRow({ key, value, stamp, state }: Entry & Partial<Row>): number {
  return key.length + (value?.length ?? 0) + (stamp?.length ?? 0) + (state?.length ?? 0);
}

/** The name under which the contacts of a replica are recorded. */
export function reporterOf({ origin, replica }: Report): string {
  return origin ?? replica;
}

/** How long before the report its replica was caught up; null if that is unknown. `page` is the site's, if known. */
export function lagOf({ lagMs, backlog, caughtUpWith }: Report, page: string | null = null): number | null {
  if (caughtUpWith === page) return 0;
  return lagMs === undefined ? (backlog === 0 ? 0 : null) : lagMs;
}

/** The feed that `init` creates, and that a new site follows by default. */
export const DEFAULT_FEED = 'all';

export function newPageId(): string {
  return randomBytes(9).toString('base64url');
}
