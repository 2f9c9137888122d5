/*
 * The calls that the console's page makes to its server, as JSON. The server applies every rule, and the page only
 * draws the results. Times are Unix milliseconds. A `refusal` says why the user may not take an action; null: the user may.
 */

import type { ValueKind } from './value-kind.js';

export interface Failure {
  readonly code: string;
  readonly message: string;
  readonly advice: string;
}

/** `slow`: a request is overdue, but has not failed yet. `stopped`: `barista cluster` has no process for it. */
export type ReplicaState = 'up' | 'slow' | 'down' | 'denied' | 'stopped' | 'connecting';

/** The last status that a replica reported. It is stale unless the replica is `up`. */
export interface ReplicaFacts {
  readonly ageMs: number;
  readonly roundTripMs: number;
  readonly incarnation: number;
  /** For how long it has been missing a write that another replica has; 0 if it has all. */
  readonly lagMs: number;
  readonly logWrites: number;
  /** The write requests that it has accepted since it started; null if unknown. */
  readonly accepted: number | null;
  readonly waitsFor: readonly string[];
  /**
   * How far its machine's clock is ahead of the agreed time, or else of the console's clock; negative if behind. Null
   * for a logical clock.
   */
  readonly clockAheadMs: number | 'unset' | null;
  readonly devices: number | null;
  /** The bytes that each peer, or with null the hub, has cost since the replica started. */
  readonly traffic: readonly (readonly [peer: string | null, sentBytes: number, receivedBytes: number])[];
  readonly notices: readonly string[];
}

export interface ReplicaView {
  /** Its address, as long as the ID is unknown. */
  readonly id: string;
  readonly at: string;
  readonly state: ReplicaState;
  readonly failure: Failure | null;
  readonly facts: ReplicaFacts | null;
  /** What keeps a responding replica from doing its part in the group or the store, in a few words. */
  readonly trouble: string | null;
  readonly isLeader: boolean;
  readonly isPrimary: boolean;
  /** True if it is down or behind, and another replica keeps its log for it. */
  readonly isAwaited: boolean;
  /** True if the console can stop it and cut its links. */
  readonly isLocal: boolean;
}

/** `unknown`: neither end responds. `deferred`: one end's clock is too far ahead. */
export type LinkState = 'up' | 'syncing' | 'throttled' | 'paused' | 'deferred' | 'failing' | 'cut' | 'unknown';

export interface LinkView {
  readonly a: string;
  readonly b: string;
  readonly state: LinkState;
  readonly note?: string;
}

export interface MemberView {
  readonly id: string;
  readonly at: string;
  readonly part: string;
  readonly isLeader: boolean;
  readonly matchIndex: number | null;
  readonly behind: number | null;
  readonly trouble: string | null;
  readonly postgres: string | null;
}

export interface GroupView {
  readonly name: string;
  readonly leader: string | null;
  readonly applied: number;
  readonly members: readonly MemberView[];
  readonly notices: readonly string[];
}

export interface UserView {
  readonly name: string;
  /** The key prefixes that the user may read. */
  readonly readable: readonly string[];
  /** Set if the user may write no key at all. */
  readonly refusal: string | null;
}

export interface ClusterView {
  /** Null until a replica has responded. */
  readonly name: string | null;
  readonly replicas: readonly ReplicaView[];
  /** The number of further replicas that the console does not follow, because of its limit. */
  readonly omitted: number;
  /** The replicas that may lack writes, although no lag can be measured. Some may be missing from `replicas`. */
  readonly lacking: readonly string[];
  readonly links: readonly LinkView[];
  /** The sets of responding replicas that no path of links joins, largest first; empty unless the cluster is split. */
  readonly parts: readonly (readonly string[])[];
  readonly group: GroupView | null;
  readonly user: UserView | null;
  readonly hasHub: boolean;
  /** The rows of `barista fleet`; empty if no given replica has them. */
  readonly fleet: readonly {
    readonly id: string;
    readonly cells: readonly string[];
    readonly notices: readonly string[];
  }[];
}

/** The store keeps bytes, so the kind is inferred from them. `text` is hexadecimal for `bytes`. */
export interface ValueView {
  readonly kind: ValueKind;
  readonly text: string;
  readonly bytes: number;
  /** True if `text` has only a part of the value, which begins at the byte `offset`. */
  readonly isCut: boolean;
  readonly offset: number;
}

export interface WriteView {
  /** `TIME@ID#INCARNATION`. */
  readonly stamp: string;
  readonly replica: string;
  /** Null for a logical clock. */
  readonly time: number | null;
}

export interface Stored extends WriteView {
  readonly value: ValueView;
  /** `logical`: it expires, but by a logical clock. */
  readonly expires: number | 'logical' | null;
}

export interface Authored extends WriteView {
  readonly client: string;
  /** Such as `put` or `increment by 2`. Null if the replica no longer has the write. */
  readonly operation: string | null;
  readonly value: ValueView | null;
  readonly ttlMs: number | null;
}

/** A key, or with `stored` null a folder: the common prefix of the keys up to their next `/`. */
export interface KeyRow {
  readonly key: string;
  readonly stored: Stored | null;
}

export interface Page<Row> {
  readonly rows: readonly Row[];
  /** The `from` of the next page; null on the last one. */
  readonly next: string | null;
}

export interface HistoryRow extends Authored {
  readonly fate: string;
  readonly stands: boolean;
  readonly stage: string;
  /** Set if the key's history is kept. `result` is the value after the write. */
  readonly kept?: {
    readonly user: string | null;
    readonly made: number;
    readonly result: ValueView | 'absent' | 'unknown';
  };
}

/** The replicas that have the same value, or the same failure. */
export interface Copy {
  readonly replicas: readonly string[];
  readonly stored: Stored | null;
  readonly failure: string | null;
  /** True if the value is an attachment whose content no responding replica has. */
  readonly lacksContent: boolean;
}

export interface ConflictRow {
  readonly key: string;
  readonly rule: 'overwritten' | 'inapplicable' | 'late';
  readonly loser: Authored;
  readonly winner: Authored | null;
  /** The JSON Pointers of the fields that lost; null unless JSON objects compete. */
  readonly fields: readonly string[] | null;
  /** The value that a restore would replace. */
  readonly current: Stored | null;
  /** True if a restore replaces the current value and its time to live; false if it is applied to that value. */
  readonly isReplacing: boolean;
  readonly refusal: string | null;
}

/**
 * Why Restore all leaves a conflict listed:
 * - `changed`: the key was written again after the winner;
 * - `newer`: the key has a conflict that arrived after the question;
 * - `superseded`: a later lost write replaces the whole value;
 * - `ttl`: a permanent value would expire, or the reverse;
 * - `inapplicable`: the write, or an earlier lost one, does not apply to the value;
 * - `late`: the write is in effect.
 */
export type SkipReason = 'changed' | 'newer' | 'superseded' | 'ttl' | 'inapplicable' | 'late';

export interface Resolved {
  readonly count: number;
  readonly skipped: Readonly<Partial<Record<SkipReason, number>>>;
}

export interface NodeRow {
  readonly path: string;
  readonly value: ValueView;
  readonly version: number;
  readonly session: string | null;
  readonly ttlMs: number | null;
}

export interface LockRow {
  /** `queue`: a lock or an election. `node`: an ephemeral node. `groupKey` and `key` are held until they expire. */
  readonly kind: 'queue' | 'node' | 'groupKey' | 'key' | 'database';
  readonly name: string;
  /** A session, a client or a process; null if it is not recorded. */
  readonly holder: string | null;
  /** The value that the holder has announced, as an election does. */
  readonly value: ValueView | null;
  readonly fencingToken: number | null;
  readonly waiting: number | null;
}

export interface LocksView {
  readonly rows: readonly LockRow[];
  /** Why the list may be incomplete. */
  readonly gaps: readonly string[];
}

/** A reply from a group. Without a leader, one member's copy is read, which may be stale. */
export interface FromGroup {
  readonly isStale: boolean;
}

export interface SqlCell {
  readonly kind: 'null' | 'number' | 'text' | 'blob';
  readonly text: string;
}

export interface SqlTable {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly SqlCell[])[];
  /** True if rows are omitted. */
  readonly isCut: boolean;
  readonly statement: string;
  /** The result as CSV; null if rows are omitted or cells are shortened. */
  readonly csv: string | null;
}

export interface SqlOutcome {
  /** The results of the last statements that have columns. */
  readonly tables: readonly SqlTable[];
  readonly omittedTables: number;
  readonly statements: number;
  readonly changes: number;
  /** False if the script may have changed what its queries read, so that a query alone could return other rows. */
  readonly isRepeatable: boolean;
  /** `none`: the statements only read. */
  readonly end: 'commit' | 'rollback' | 'none';
}

/** `from` is a position between keys: ascending, a page has the keys from it on, and in reverse those before it. */
export interface KeyListing {
  readonly at: string;
  readonly prefix: string;
  readonly from: string;
  readonly folders: boolean;
  readonly reverse?: boolean;
}

export interface Put {
  readonly at: string;
  readonly key: string;
  readonly text: string;
  readonly isBase64?: boolean;
  /** 0 for no time to live. If it is absent, the key keeps its expiry. */
  readonly ttlMs?: number;
  /** The stamp of the value that the user has seen, or empty for none. The call fails if the key has another. */
  readonly over: string;
}

export interface SiteRow {
  readonly site: string;
  readonly state: 'problem' | 'never' | 'behind' | 'ok' | 'revoked';
  readonly contact: number | null;
  readonly caughtUp: number | null;
  readonly backlog: number | null;
  readonly rejected: number;
  readonly feedsBehind: readonly string[];
  readonly problem: string | null;
}

export interface SitesView {
  readonly rows: readonly SiteRow[];
  /** The number of sites that match the filter. The other figures count all sites. */
  readonly matching: number;
  readonly states: Readonly<Record<SiteRow['state'], number>>;
  readonly backlog: number;
  readonly rejected: number;
}

/** The number of rows on a page of keys, nodes, writes or sites. */
export const PAGE_ROWS = 50;

/** The request and reply of each call. `at` is the ID of a replica, and an empty `from` asks for the first page. */
export interface Calls {
  cluster: [Record<never, never>, ClusterView];
  keys: [KeyListing, Page<KeyRow>];
  /** Returns the `from` of the page before. */
  previousKeys: [KeyListing, string];
  /** Without `isFull`, counting stops early in a large range. */
  keyCount: [{ at: string; prefix: string; isFull: boolean }, { count: number; isCut: boolean }];
  /** Returns the whole value in base64. */
  download: [{ at: string; key: string }, string];
  key: [{ at: string; key: string }, { stored: Stored | null; refusal: string | null; isWriteOnly: boolean }];
  history: [{ at: string; key: string; from: string }, Page<HistoryRow>];
  /** The value at a Unix time; null if the key was absent. */
  pastValue: [{ at: string; key: string; asOf: number }, ValueView | null];
  copies: [{ key: string }, readonly Copy[]];
  put: [Put, null];
  increment: [{ at: string; key: string; by: string }, null];
  setMember: [{ at: string; key: string; member: string; isMember: boolean }, null];
  delete: [{ at: string; key: string; over: string }, null];
  conflicts: [{ at: string; prefix: string; from: string }, Page<ConflictRow>];
  /** `cursor` marks the moment of the count. */
  conflictCount: [{ at: string; prefix: string }, { count: number; cursor: string; refusal: string | null }];
  /** The highest number of conflicts that the user can read at a replica, and that replica. */
  conflictTotal: [Record<never, never>, { count: number; at: string }];
  /** Both resolve only the conflicts that existed at the `cursor` of a count. */
  restoreAll: [{ at: string; prefix: string; cursor: string }, Resolved];
  dismissAll: [{ at: string; prefix: string; cursor: string }, Resolved];
  /** Restores the write and dismisses its conflict. Returns the stamp of the key's value afterwards. */
  restore: [{ at: string; key: string; stamp: string; over: string }, string];
  /** A conflict that has lost other `fields` than these by now stays listed. */
  dismiss: [{ at: string; key: string; stamp: string; fields?: readonly string[] }, null];
  tree: [{ path: string; from: string }, Page<NodeRow> & FromGroup & { node: NodeRow | null }];
  groupKeys: [{ prefix: string; from: string }, Page<NodeRow> & FromGroup];
  locks: [{ path: string }, FromGroup & LocksView];
  databases: [Record<never, never>, readonly { name: string; bytes: number }[]];
  sqlRefusal: [{ database: string }, string | null];
  sql: [{ database: string; text: string; mayWrite: boolean }, SqlOutcome];
  /** Executes one read-only statement, and returns its whole result as CSV. */
  sqlCsv: [{ database: string; text: string }, string];
  sites: [{ filter: string; offset: number }, SitesView];
  setLinks: [{ id: string; peers: readonly string[]; isCut: boolean }, null];
  setRunning: [{ id: string; isRunning: boolean }, null];
}

export type CallName = keyof Calls;
export type RequestOf<Name extends CallName> = Readonly<Calls[Name][0]>;
export type ReplyOf<Name extends CallName> = Readonly<Calls[Name][1]>;
