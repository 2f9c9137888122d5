import type { Done } from '../../../base/outcome.js';
import type { PrimaryRecord, StoredRecord } from './record.js';
import type { History, Lsn, Position } from './timeline.js';

/** The state that a member reports to the failover controller and to operators. */
export interface MemberState {
  /** The port of its proxy. */
  readonly port: number;
  /** The highest epoch that it has seen. */
  readonly epoch: number;
  /** `serves`: it is the primary and serves clients. `leads`: it cannot yet, or has a fault. `follows`: it is a standby that streams. */
  readonly role: 'serves' | 'leads' | 'follows' | 'prepares';
  /** The end of its WAL, after it stopped accepting WAL of earlier epochs. Absent: it cannot be elected now. */
  readonly position?: Position;
  /** The replication lag of a standby. Absent while it does not stream. */
  readonly behind?: { readonly bytes: number; readonly ms: number };
  /** `FAILOVER_VERSION`; absent: 1. */
  readonly version?: number;
  /** The end of its WAL before a rewind that has not finished. It counts towards a quorum, but cannot be elected. */
  readonly formerPosition?: Position;
  /** True if its data directory holds a database, usable or not. */
  readonly hasData?: boolean;
  /** The port of its PostgreSQL for clients; absent: there is none. */
  readonly directPort?: number;
  /** True while automatic failover is suspended. */
  readonly isPaused?: boolean;
  /** The settings that take effect at the next restart. */
  readonly pendingRestart?: readonly string[];
  /** A condition that needs an operator, and what to do about it. */
  readonly problem?: string;
  /** At a serving primary: the members from which its commit quorum is drawn. Empty until a change of them is complete. */
  readonly voters?: readonly number[];
  /** True if its data directory holds a database that is not the group's. */
  readonly isForeign?: boolean;
  /** The number of WAL files that wait to be archived, and whether the first is stuck. Absent: it archives nothing. */
  readonly archive?: { readonly waiting: number; readonly isFailing: boolean };
  /** The folders with former data, which may hold commits that the primary lacks. */
  readonly setAside?: readonly string[];
  /** At a primary: the end of its flushed WAL. */
  readonly flushed?: Lsn;
  /** At a primary: the start of the WAL that its standbys still need. */
  readonly keptFrom?: Lsn;
  /** While it takes or replays a copy: the primary should keep its WAL from here on, or all that it has. */
  readonly neededFrom?: Lsn;
  /** Why its server cannot serve clients; absent: it can. */
  readonly fault?: string;
  /** True if that fault is a disk that accepts no writes. */
  readonly lacksSpace?: boolean;
}

/** Something that a client needs, and that a server cannot give. */
export interface ServerFault {
  /** `space`: a disk accepts no writes. `socket`: new connections fail until a restart. `login`: they fail for another reason. */
  readonly kind: 'space' | 'socket' | 'login';
  readonly message: string;
}

/** The group, as this member sees it. */
export interface GroupView {
  readonly id: string;
  readonly self: number;
  readonly isLeader: boolean;
  /** The voting members that hold data. */
  readonly voters: readonly number[];
  /** All members that may run PostgreSQL: the voters and the learners, unless their permissions were revoked. */
  readonly members: readonly number[];
  /** True while a disk failure keeps the member out of the group. */
  readonly hasFault: boolean;
}

/** The reply of another member; `refused` if no connection could be opened. */
export type PeerReply = { readonly state: MemberState | null; readonly hasLeader: boolean } | 'refused' | 'silent';

export interface Group {
  /** Null while this replica is not a member. */
  view(): GroupView | null;
  /** The record as this member has applied it, which may be stale; null if there is none. */
  read(): StoredRecord | null;
  /** Succeeds once `read` reflects every change that was committed before this call. */
  confirm(done: Done<void>): void;
  /** Replaces the record if it is still `before`. After a failure the change may still commit. */
  write(before: StoredRecord | null, next: PrimaryRecord, done: Done<boolean>): void;
  ask(member: number, done: (reply: PeerReply) => void): void;
}

/** Describes a member's data directory. It is durable before anything depends on it. */
export interface DataStatus {
  /** The timeline that the data last came from; 0 while a rewind is overwriting it. */
  readonly followed: number;
  /** While `followed` is 0: the timeline of the primary that the rewind reads. */
  readonly rewindsTo?: number | undefined;
  /** False from the start of a rewind until the data is consistent again. Meanwhile the member acknowledges no commits. */
  readonly counts: boolean;
  /** The member has had the WAL up to here, and never reports less. */
  readonly floor?: Position | undefined;
  /** The generation of the record, the id of the group and the number of the member that the data belongs to. */
  readonly generation?: number | undefined;
  readonly group?: string | undefined;
  readonly member?: number | undefined;
  /** How Barista has last run the data; absent: not yet. A `candidate` is being promoted. */
  readonly role?: 'standby' | 'candidate' | 'primary' | undefined;
  /** True if the end of its WAL was written by a server that someone started by hand. */
  readonly hasManualWrites?: boolean | undefined;
}

/** The evidence in a data directory of what has happened to it since Barista last ran it. */
export interface Inspection {
  /** True if the last server on it accepted writes. */
  readonly hasLeftRecovery: boolean;
  readonly wasStartedByHand: boolean;
  /** True if it is not the directory that this member last ran or built, but a backup or another member's copy. */
  readonly isReplaced: boolean;
  /** The newest timeline whose history it has. */
  readonly timeline: number;
}

/** The primary, as a standby needs it. */
export interface Upstream {
  readonly member: number;
  readonly epoch: number;
  readonly timeline: number;
  readonly history: History;
  readonly port: number;
  /** Absent: standbys stream through the proxy. */
  readonly directPort: number | undefined;
  readonly secret: string | undefined;
}

/** A fenced standby that has replayed all its WAL. */
export interface Replayed {
  /** Null if its data is not consistent without more WAL. */
  readonly position: Position | null;
  readonly system: string | null;
  /** The newest timeline whose history it has. A promotion takes that for the parent of the new timeline. */
  readonly target: number;
  /**
   * True if an incomplete record follows the position, and continues in the next segment. If a timeline forks there,
   * PostgreSQL streams it from that next segment, and so never gets its start.
   */
  readonly isTorn: boolean;
  /** True if this run of the server has received whole records beyond the position, which it cannot read. */
  readonly hasGap: boolean;
}

export interface StandbyStatus {
  readonly isOpen: boolean;
  /** Null while it does not stream. */
  readonly behind: NonNullable<MemberState['behind']> | null;
  readonly replayed: Lsn;
}

/** The configuration that the guarantees need from a primary. */
export interface PrimaryConfig {
  readonly epoch: number;
  readonly self: number;
  readonly voters: readonly number[];
  readonly secret: string | undefined;
}

export interface PrimaryStatus {
  /** True if the running server makes each commit wait for a quorum of the configured voters. */
  readonly isConfigured: boolean;
  readonly flushed: Lsn;
  /** By member, the position that each streaming standby has flushed. */
  readonly standbys: ReadonlyMap<number, Lsn>;
  /** The next transaction id. */
  readonly xid: number;
  /** True if a client's transaction has committed since the previous status. */
  readonly hasCommitted: boolean;
  /** The number of clients that are writing, and whether any of them waits for a lock, the WAL's disk or the standbys. */
  readonly waits: {
    readonly writers: number;
    readonly forLock: boolean;
    readonly forDisk: boolean;
    readonly forStandbys: boolean;
  };
}

/**
 * The PostgreSQL of this member. One operation runs at a time; only `fence` and `admit` may be called meanwhile. An
 * operation fails with ERR_TIMEOUT if the server does not respond.
 */
export interface Server {
  /** Null while no server process runs. */
  readonly role: 'primary' | 'standby' | null;
  /** True if the data directory holds a database. */
  readonly hasData: boolean;
  /** Null if there is no data, or if Barista did not write it. */
  readonly dataStatus: DataStatus | null;
  /** The content of `postgresql.auto.conf`. */
  readonly settings: string;
  /** The TCP port of the server; undefined if it has none. */
  readonly directPort: number | undefined;
  /** Null while nothing is known to keep the server from serving clients. */
  readonly fault: ServerFault | null;
  /** True if the standby has failed again and again to replay the WAL that it has received. */
  readonly isStranded: boolean;
  /** Where the replay has failed to read a whole record that the standby had received; null if it has not. */
  readonly gap: Position | null;
  save(dataStatus: DataStatus): void;
  /** Copies the settings of the primary. */
  takeSettings(settings: string): void;
  /** Runs initdb. Any other data is set aside. */
  create(dataStatus: DataStatus, done: Done<void>): void;
  /** Recovers a database that Barista did not create, and prepares it to run as a standby. */
  adopt(dataStatus: DataStatus, done: Done<void>): void;
  /**
   * Copies the primary's database, then replaces the old data atomically. `keepsOld`: the old data is set aside, not
   * deleted.
   */
  copy(upstream: Upstream, dataStatus: DataStatus, keepsOld: boolean, done: Done<void>): void;
  /** Stops the standby, and gives it the primary's WAL segment at `fork`. False if the primary no longer has that. */
  fetchFork(upstream: Upstream, fork: Lsn, done: Done<boolean>): void;
  /** True if a rewind is available, and cheaper than a copy. The server must be running. */
  isWorthRewinding(done: Done<boolean>): void;
  /** False only if the WAL from `from` up to `end` is known to hold no commit. */
  hasCommits(from: Lsn, end: Position, done: Done<boolean>): void;
  /** Sets a copy of the WAL from `from` up to `end` aside. The server must be stopped. */
  keepWal(from: Lsn, end: Position, done: Done<void>): void;
  /** Overwrites the data in place with the primary's version of every changed block. */
  rewind(upstream: Upstream, done: Done<void>): void;
  /** Stops any server that Barista has not started, and examines the data. The next start destroys the evidence. */
  inspect(done: Done<Inspection>): void;
  /** Discards the WAL and the histories of timelines after this one. The server must be stopped. */
  trim(timeline: number): void;
  /** Starts a standby, which is fenced. */
  startStandby(done: Done<void>): void;
  /** Starts a primary, and waits until it accepts connections. Returns the system identifier. */
  startPrimary(config: PrimaryConfig, done: Done<string>): void;
  /** `fast` sends the remaining WAL to the standbys, within a time limit. */
  stop(how: 'fast' | 'immediate', done: Done<void>): void;
  /** Stops streaming, and aborts a copy or a rewind. WAL may still arrive until `replayed` has completed. */
  fence(): void;
  /** Returns null while a fenced standby still has WAL to replay. `isUrgent`: nothing may delay the replay. */
  replayed(isUrgent: boolean, done: Done<Replayed | null>): void;
  /** Streams from the primary. `member` is the name under which commits are acknowledged; null: none are. */
  follow(upstream: Upstream, member: number | null): void;
  /** Nothing may delay the replay until it has passed `fork`, the start of the primary's timeline. */
  standbyStatus(fork: Lsn, done: Done<StandbyStatus>): void;
  /**
   * False if the primary has another database, or no longer has the WAL that follows `replayed`, or the WAL that a
   * server needs before it can open.
   */
  canCatchUp(upstream: Upstream, replayed: Lsn, done: Done<boolean>): void;
  /** Promotes a fenced standby to the timeline `config.epoch`. Returns the history of that timeline. */
  promote(config: PrimaryConfig, done: Done<History>): void;
  /**
   * Applies the configuration, and returns the status. `flushes`: a commit first flushes all WAL that has been written.
   * Before `skipXids` it only reads the status.
   */
  primaryStatus(config: PrimaryConfig, flushes: boolean, done: Done<PrimaryStatus>): void;
  /**
   * Uses up the transaction ids that an earlier primary may have assigned: those near its own and near `xid`. Returns the
   * next one. Until then, a server that was promoted or started as the primary commits nothing.
   */
  skipXids(xid: number, done: Done<number>): void;
  /** Writes dirty buffers for a few seconds, so that a shutdown is quick. */
  checkpoint(done: Done<void>): void;
  /** Opens or closes the direct port for clients. Closing it ends their sessions. */
  admit(isAdmitted: boolean): void;
}
