import { randomBytes } from 'node:crypto';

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

/** A replica's account of its site. */
export interface Report {
  readonly replica: string;
  /** The approximate number of changes still to send; 0 only if there are none. */
  readonly backlog: number;
  /** The number of the last applied entry of each feed. */
  readonly applied: readonly (readonly [feed: string, seq: number])[];
  /** Why the site cannot send, or cannot apply a feed; null if it can. */
  readonly problem: string | null;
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
  /** The CA certificates of the site's replicas, in PEM; null if certificates are not accepted. */
  readonly authority: string | null;
}

export interface Site extends Registration {
  readonly name: string;
  readonly position: Position;
  /** The last report; null before the first. */
  readonly report: Report | null;
  /** The times of the last report, and of the last one without a backlog, in Unix milliseconds of the engine. */
  readonly contactAt: number | null;
  readonly caughtUpAt: number | null;
}

/**
 * The database behind a hub. Each call is atomic and is attempted once. After a rejection its outcome is unknown.
 * Implementations pass the suite in tests/hub/engine-conformance.ts.
 */
export interface Engine {
  /** Creates whatever tables and indexes are missing. */
  init(): Promise<void>;
  /** The version of the schema; null before `init`. */
  version(): Promise<number | null>;
  /** Adds a site and its feeds, or replaces its registration. */
  register(site: string, registration: Registration): Promise<void>;
  site(site: string): Promise<Site | null>;
  sites(): Promise<readonly Site[]>;
  /** Records a contact, and returns the site. */
  report(site: string, report: Report): Promise<Site | null>;
  /**
   * Stores a page if it follows the site's position, and otherwise returns false. A row that equals the stored one is
   * not written again, so triggers and change streams see each change once.
   */
  commit(site: string, page: Page): Promise<boolean>;
  /** Removes obsolete rows among the next keys after `after`. Returns where to continue; null at the end. */
  sweep(site: string, after: string): Promise<string | null>;
  get(site: string, key: string): Promise<Row | null>;
  /** Returns a page of the rows that follow the key `after`, in an order of the engine. '' precedes all keys. */
  rows(site: string, after: string): Promise<readonly Row[]>;
  /** Appends entries with distinct keys to a feed. Returns false if there is no such feed. */
  send(feed: string, entries: readonly Entry[]): Promise<boolean>;
  /** Returns a page of the entries with numbers above `after`, in order. */
  feed(feed: string, after: number): Promise<readonly FeedEntry[]>;
  /** The highest number in each feed; 0 for an empty one. */
  heads(): Promise<ReadonlyMap<string, number>>;
  close(): Promise<void>;
}

export const SCHEMA_VERSION = 1;

/** The feed that `init` creates, and that a new site follows by default. */
export const DEFAULT_FEED = 'all';

export function newPageId(): string {
  return randomBytes(9).toString('base64url');
}
