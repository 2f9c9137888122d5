import type { Address } from '../../base/address.js';
import type { Done } from '../../base/outcome.js';
import type { Answer } from '../machine/group-state.js';
import type { SqlCommit } from '../machine/sql-commit.js';
import type { SqlState } from '../machine/sql-state.js';
import type { MemberEntry, MemberNumber } from '../raft/entry.js';
import type { Batch, GroupRecords, MemberState } from '../raft/member.js';
import type { Message } from '../raft/message.js';
import type { OrderName } from '../raft/order.js';
import type { StoredAddress } from './address-book.js';
import type {
  GroupCallName,
  GroupCalls,
  NodeReply,
  NodeRequest,
  SqlCopyPiece,
  SqlCopyRequest,
  SqlDatabaseState,
  SqlDatabasesRequest,
  SqlReply,
  SqlRequest,
} from './calls.js';

/** Keeps the log of a member. */
export interface GroupStorage {
  /** Makes the work of a batch durable. */
  persist(batch: Batch, state: MemberState, done: Done<void>): void;
  /** Writes a snapshot, which stands for all before it. */
  begin(records: GroupRecords, done: Done<void>): void;
  close(done: Done<void>): void;
}

/** Says which member of which group a log belongs to. */
export interface Identity {
  /** The name of the group. */
  readonly group: string;
  /** The id that the group got when it was founded. */
  readonly id: string;
  readonly number: MemberNumber;
  /** The ids that the group had before it was rescued. Their members are refused; absent: there are none. */
  readonly rescuedFrom?: readonly string[];
  /** True until the log has the change with which a rescued group begins. */
  readonly isToBeAlone?: boolean;
  /** The leader election protocol, fixed when the group was founded; absent: `raft`. */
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

/** The place where a replica keeps its part in a group. */
export interface GroupDisk {
  /** Returns the member whose log is here; null if there is none. Throws if that cannot be told. */
  identity(): Identity | null;
  /** Opens that log. */
  open(done: Done<{ readonly found: GroupRecords; readonly storage: GroupStorage }>): void;
  /** Begins the log of a member. Any other log is set aside. */
  begin(identity: Identity, records: GroupRecords, done: Done<GroupStorage>): void;
  /** Says anew whose log is here. */
  keep(identity: Identity, done: Done<void>): void;
  /** Moves the log and the databases to a place where the replica does not look for them, and logs that place. */
  setAside(): void;
}

/** Keeps the SQL databases of a member, beside its tree. Their work takes time, and the member does not wait for it. */
export interface GroupDatabases {
  /**
   * Begins with what a snapshot of the group up to `index` says: by name, the index of the last entry that changed a
   * database.
   */
  restore(databases: ReadonlyMap<string, number>, index: number): void;
  /** Takes a change that the group has agreed on. They come in order, and once more after a restart. */
  apply(index: number, epoch: number, commit: SqlCommit): void;
  /** Says in which epoch this member leads and has applied all before it; null if it does not. */
  lead(epoch: number | null): void;
  /** Calls `done` once nothing up to `index`, an entry of `epoch`, is needed of the log any more. */
  flush(index: number, epoch: number, done: () => void): void;
  /** Answers requests from here on. */
  serve(host: DatabaseHost): void;
  /** The databases that are yet to be copied from another member. */
  readonly copying: readonly string[];
  sql(request: SqlRequest, done: Done<SqlReply>): void;
  copySql(request: SqlCopyRequest, done: Done<SqlCopyPiece>): void;
  sqlDatabases(request: SqlDatabasesRequest, done: Done<readonly SqlDatabaseState[]>): void;
  close(done: () => void): void;
}

/** Answers a request at this member. */
export type SqlAnswering = (request: SqlRequest, done: Done<SqlReply>) => void;

/** The member, as its databases see it. */
export interface DatabaseHost {
  /** Puts a change, which this leader has carried out, into the log. Answers with its index once it is agreed and applied. */
  commit(commit: SqlCommit, done: Done<number>): void;
  /** Answers when this member has applied all that was answered before the call. */
  confirm(timeoutMs: number, done: Done<number>): void;
  /** All that the group remembers of its databases. */
  readonly sql: Pick<SqlState, 'answerTo' | 'databases'>;
  readonly applied: number;
  /** Answers once this member has applied the log up to `index`. One that was removed, or cut off, may never do so. */
  reach(index: number, done: Done<void>, timeoutMs: number): void;
  /** Has the leader answer: this member with `here` if it leads, or the other one. Tries again while there may be a new one. */
  atLeader(request: SqlRequest, here: SqlAnswering, done: Done<SqlReply>): void;
  /** Lets another member lead, if this one does. False if there is no other. */
  handOver(): boolean;
  /** The number of this member. */
  readonly self: MemberNumber;
  /** Asks each other member that has data. The reply of one that does not answer is null. */
  askOthers(
    request: SqlRequest,
    done: (answers: readonly { readonly member: MemberNumber; readonly reply: SqlReply | null }[]) => void,
  ): void;
  /** Asks other members for a piece of a copy, the leader last. Answers with the first that has one. */
  copySql(
    request: SqlCopyRequest,
    from: MemberNumber | null,
    done: Done<SqlCopyPiece & { readonly from: MemberNumber }>,
  ): void;
}

/** A connection to another replica, which may be lost. */
export interface GroupConnection {
  call<Name extends GroupCallName>(
    name: Name,
    request: GroupCalls[Name][0],
    timeoutMs: number,
    done: Done<never>,
  ): void;
  close(): void;
}

/** The other members. A call may be lost: then it answers with an error, or never. */
export interface GroupPeers {
  /**
   * Brings messages to a member, in order. Messages on a connection that breaks are lost. `member` is null if this one has
   * yet to learn where the other is reached: then only the answer to a call of the other can bring them. A member that does
   * not read `version` (default: 1) rejects the messages.
   */
  tell(number: MemberNumber, member: MemberEntry | null, messages: readonly Message[], version?: number): void;
  /** The group version that a member has last reported; undefined if it has never been reached. */
  versionOf(number: MemberNumber): number | undefined;
  /** Has the leader carry out a command. */
  agree(leader: MemberEntry, command: Uint8Array, timeoutMs: number, done: Done<Answer>): void;
  /** Asks the leader for the index up to which a read must see the log. */
  confirm(leader: MemberEntry, timeoutMs: number, done: Done<number>): void;
  sql(leader: MemberEntry, request: SqlRequest, done: Done<SqlReply>): void;
  read(leader: MemberEntry, request: NodeRequest, done: Done<NodeReply>): void;
  /** Tells the leader that the client of a session lives. */
  keep(leader: MemberEntry, client: string, timeoutMs: number, done: Done<void>): void;
}
