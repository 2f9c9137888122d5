import type { Address } from '../../base/address.js';
import type { Done } from '../../base/outcome.js';
import type { Answer } from '../machine/group-state.js';
import type { SqlCommit } from '../machine/sql-commit.js';
import type { SqlState } from '../machine/sql-state.js';
import type { OrderName } from '../raft/election-policy.js';
import type { MemberEntry, MemberNumber, Position } from '../raft/entry.js';
import type { Batch } from '../raft/local-state.js';
import type { Message } from '../raft/message.js';
import type { GroupRecords, MemberState } from '../raft/records.js';
import type { StoredAddress } from './address-book.js';
import type {
  GroupCallName,
  GroupCalls,
  NodeReply,
  NodeRequest,
  SqlCopyChunk,
  SqlCopyRequest,
  SqlDatabaseState,
  SqlDatabasesRequest,
  SqlReply,
  SqlRequest,
} from './calls.js';
import type { Lineage } from './lineage.js';
import type { Symptom } from './symptoms.js';

/** Stores a member's Raft log. */
export interface GroupStorage {
  /** Makes a batch durable. */
  persist(batch: Batch, state: MemberState, done: Done<void>): void;
  /** Replaces the whole log with these records. */
  begin(records: GroupRecords, done: Done<void>): void;
  close(done: Done<void>): void;
}

/** Identifies the group and the member that a log belongs to. */
export interface Identity {
  /** The name of the group. */
  readonly group: string;
  /** The id that the group got when it was initialized. */
  readonly id: string;
  readonly number: MemberNumber;
  /** The ids that the group had before each rescue. Members with those ids are rejected. */
  readonly rescuedFrom?: readonly string[];
  /** As in `Lineage`; absent: 0 and none. */
  readonly generation?: number;
  readonly ancestors?: readonly string[];
  /** The group that has superseded this one. The member keeps its data, but never serves it again. */
  readonly fencedBy?: Lineage;
  /** True for a restored backup that must not supersede the group that it was taken from. */
  readonly isClone?: boolean;
  /** True until the log contains the membership change that starts a rescued group. */
  readonly isToBeAlone?: boolean;
  /** Until then: the index after which that log continues. */
  readonly continuesAfter?: number;
  /** The leader election protocol, fixed when the group was initialized; absent: `raft`. */
  readonly order?: OrderName;
  /** Absent: the member has not learned anything about its peers beyond the log. */
  readonly contacts?: Contacts;
  /** Set while the data is dormant, to its origin: a copy of a data directory, or a backup. */
  readonly dormant?: 'copy' | 'backup';
}

/** The results of a member's probes that must survive a restart. */
export interface Contacts {
  readonly addresses: readonly StoredAddress[];
  /** The group version that each peer reads. */
  readonly versions: readonly (readonly [MemberNumber, number])[];
}

/**
 * Finds this replica's own address as seen from `peer`. If `peer` is null, returns the advertised address or the listen
 * address, which may be a wildcard.
 */
export type Locate = (peer: Address | null, done: Done<Address>) => void;

/** A replica's storage for its group. */
export interface GroupDisk {
  /** Returns the identity of the stored log; null if there is none. Throws if it is unreadable. */
  identity(): Identity | null;
  open(done: Done<{ readonly found: GroupRecords; readonly storage: GroupStorage }>): void;
  /** Creates a member's log. An existing log is set aside. */
  begin(identity: Identity, records: GroupRecords, done: Done<GroupStorage>): void;
  /** Rewrites the identity. */
  keep(identity: Identity, done: Done<void>): void;
  /** Moves the log and the databases out of the way, and logs their new path. */
  setAside(): void;
}

/** A member's SQL databases. They apply entries asynchronously; the member does not wait for them. */
export interface GroupDatabases {
  /** Restores from a snapshot at `index`. `databases` has the index of the last change of each database. */
  restore(databases: ReadonlyMap<string, number>, index: number): void;
  /** Applies a committed change. Changes arrive in log order, and are replayed after a restart. */
  apply(index: number, epoch: number, commit: SqlCommit): void;
  /**
   * Reports the epoch in which this member is the leader and has applied all earlier entries; null if it is not the
   * leader.
   */
  lead(epoch: number | null): void;
  /** Calls `done` once the log up to `index`, an entry of `epoch`, may be compacted. */
  flush(index: number, epoch: number, done: () => void): void;
  /** Starts serving requests. */
  serve(host: DatabaseHost): void;
  /** The databases that are yet to be copied from another member. */
  readonly copying: readonly string[];
  /** The databases that a `flush` still waits for. */
  readonly unflushed: readonly string[];
  readonly symptoms: readonly Symptom[];
  /** The number of databases that this member could not serve as the leader. */
  readonly unserved: number;
  sql(request: SqlRequest, done: Done<SqlReply>): void;
  copySql(request: SqlCopyRequest, done: Done<SqlCopyChunk>): void;
  sqlDatabases(request: SqlDatabasesRequest, done: Done<readonly SqlDatabaseState[]>): void;
  close(done: () => void): void;
}

/** Handles a request locally. */
export type SqlHandler = (request: SqlRequest, done: Done<SqlReply>) => void;

/** The member, as its databases see it. */
export interface DatabaseHost {
  /** Proposes a change that this leader has executed. Returns its index once it is committed and applied. */
  commit(commit: SqlCommit, done: Done<number>): void;
  /** The read barrier: completes once this member has applied every write that was acknowledged before the call. */
  confirm(timeoutMs: number, done: Done<number>): void;
  /** The SQL part of the state machine. */
  readonly sql: Pick<SqlState, 'answerTo' | 'ownerOf' | 'mayHaveForgotten' | 'databases'>;
  readonly applied: number;
  /** Completes once `index` is applied locally. On a removed or partitioned member that may never happen. */
  waitForApplied(index: number, done: Done<void>, timeoutMs: number): void;
  /**
   * Runs a request at the leader: through `here` if that is this member, and otherwise by forwarding it. Retries across
   * elections.
   */
  atLeader(request: SqlRequest, here: SqlHandler, done: Done<SqlReply>): void;
  /** Transfers leadership to a voter that can serve more databases than this leader. Returns false if there is none. */
  transferLeadership(): boolean;
  /** The end of the log when this member started. */
  readonly startedAt: Position;
  /** The number of this member. */
  readonly self: MemberNumber;
  /** Sends a request to every other member that stores data. A failed call yields a null reply. */
  askOthers(
    request: SqlRequest,
    done: (answers: readonly { readonly member: MemberNumber; readonly reply: SqlReply | null }[]) => void,
  ): void;
  /** Requests a chunk of a copy from the other members in turn, the leader last, until one supplies it. */
  copySql(
    request: SqlCopyRequest,
    from: MemberNumber | null,
    done: Done<SqlCopyChunk & { readonly from: MemberNumber }>,
  ): void;
}

/** A connection to another replica. It may fail at any time. */
export interface GroupConnection {
  call<Name extends GroupCallName>(
    name: Name,
    request: GroupCalls[Name][0],
    timeoutMs: number,
    done: Done<never>,
  ): void;
  close(): void;
}

/** The other members. A lost call fails, or never completes. */
export interface GroupPeers {
  /**
   * Sends messages to a member, in order. Messages on a connection that breaks are lost. `member` is null if its
   * address is not known yet; then only the reply to one of its calls can carry them. A member that does not read
   * `version` (default: 1) rejects the messages.
   */
  send(number: MemberNumber, member: MemberEntry | null, messages: readonly Message[], version?: number): void;
  /** The group version that a member has last reported; undefined if it has never been reached. */
  versionOf(number: MemberNumber): number | undefined;
  /** True if every member has agreed that the group may go quiet. Absent: it never does. */
  readonly mayQuiesce?: boolean;
  /** True if a peer would return the leadership, because it runs fewer services than this member. Absent: none does. */
  runsFewerServices?(number: MemberNumber): boolean;
  /** The number of SQL databases that a peer could not serve as the leader. Absent: none. */
  unservedAt?(number: MemberNumber): number;
  /** Forwards a command to the leader. */
  propose(leader: MemberEntry, command: Uint8Array, timeoutMs: number, done: Done<Answer>, since?: number): void;
  /** Asks the leader for the read index: the index that a linearizable read must wait for. */
  confirm(leader: MemberEntry, timeoutMs: number, done: Done<number>): void;
  sql(leader: MemberEntry, request: SqlRequest, done: Done<SqlReply>): void;
  read(leader: MemberEntry, request: NodeRequest, done: Done<NodeReply>): void;
  /** Forwards a session heartbeat to the leader. */
  keep(leader: MemberEntry, client: string, timeoutMs: number, done: Done<void>, user?: string): void;
}
