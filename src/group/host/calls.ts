import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { type Done, fail } from '../../base/outcome.js';
import type { Principal } from '../../base/principal.js';
import type { ClientAction, Space } from '../machine/group-codec.js';
import type { Answer } from '../machine/group-state.js';
import type { Node } from '../machine/nodes.js';
import type { SqlSessionCall } from '../machine/sql-values.js';
import type { MemberState } from '../postgres/failover/ports.js';
import type { MemberNumber, Part } from '../raft/entry.js';
import type { OrderName } from '../raft/order.js';
import type { Events, WatchedNodes } from './events.js';
import type { PostgresCommand } from './postgres-command.js';

/** A command of a client to the group, to be done within `budgetMs`. */
export interface AgreeRequest {
  readonly client: string;
  readonly clientTime: number;
  readonly answered: number;
  readonly action: ClientAction;
  readonly budgetMs: number;
}

/** The most names in one reply. */
export const NAMES_MAX = 1_000_000;

export interface NodeRequest {
  readonly space: Space;
  readonly path: string;
  /**
   * `current`: as new as all that was answered before. `leader`: as new as the leader has it, which may have been deposed.
   * `here`: as new as the member that is asked has it.
   */
  readonly at: 'current' | 'leader' | 'here';
  /** True to leave out the children, which take time to name. */
  readonly isAlone?: boolean;
  /** True for Barista's own reads, which see reserved keys. It is not on the wire. */
  readonly isInternal?: true;
  /** Lists only the names after this one. */
  readonly after?: string;
  /** The most names in the reply, which may have fewer. Absent: all names, or an error if they do not fit one reply. */
  readonly limit?: number;
  /** True to get the listed nodes too. */
  readonly hasValues?: boolean;
  readonly budgetMs: number;
}

/** A node as a client reads it. */
export interface ReadNode extends Node {
  /** The remaining time to live in milliseconds; absent: the node does not expire. */
  readonly ttlMs?: number;
}

export interface NodeReply {
  /** The index up to which the answer holds. A watch may go on from there. */
  readonly index: number;
  readonly node: ReadNode | null;
  readonly children: readonly string[];
  /** True if more names follow the last child. */
  readonly hasMore?: boolean;
  /** With `hasValues`, one node for each child. A member of version 1 leaves it out, and ignores `after` and `limit`. */
  readonly nodes?: readonly ReadNode[];
}

export interface WatchNodesRequest extends WatchedNodes {
  readonly after: number;
  /** The `skip` of the last reply, or 0. Absent: the client cannot resume within an entry. */
  readonly skip?: number;
  readonly budgetMs: number;
}

/** A member, and the replica that takes its part. */
export interface GroupMember {
  readonly number: MemberNumber;
  readonly part: Part;
  readonly replica: string;
  readonly address: Address;
}

/** The PostgreSQL that runs beside a member. */
export type PostgresState = MemberState;

export interface GroupStatus {
  /** The name of the group that the replica was started for. */
  readonly group: string;
  /** Null while the replica waits to be founded with others, or to be added. */
  readonly id: string | null;
  readonly number: MemberNumber | null;
  readonly leader: MemberNumber | null;
  readonly members: readonly GroupMember[];
  readonly applied: number;
  readonly progress: readonly MemberProgress[];
  /** The last index in the replica's own log, on which the group may not have agreed; absent: the replica does not tell. */
  readonly last?: number;
  /** The epoch of that entry. Of two logs the one that ends with the later epoch holds more. */
  readonly lastEpoch?: number;
  /** The error of its disk, for which it takes no part; absent: there is none. */
  readonly fault?: string;
  /** The milliseconds that its disk has taken for the present flush, or took for the last one. */
  readonly flushMs?: number;
  /** Absent: no PostgreSQL runs beside the member. */
  readonly postgres?: PostgresState;
  /** The SQL databases that it has yet to copy from another member; absent: none. */
  readonly copying?: readonly string[];
  /** The group's leader election protocol; absent: `raft`. Before founding: the replica's `--order`, if it has one. */
  readonly order?: OrderName;
  /** The newest group version that the replica reads; absent: 1. */
  readonly version?: number;
  /** The version that a replica must read to join this group; absent: 1. */
  readonly requiredVersion?: number;
  /** Set if the replica is no member, and holds group data that was copied or restored. */
  readonly dormant?: DormantState;
}

/** Describes group data that was copied, or restored from a backup. It serves nobody until it resumes. */
export interface DormantState {
  /** The group that the data came from, and the number that the member had there. */
  readonly id: string;
  readonly number: MemberNumber;
  readonly isBackup: boolean;
  readonly members: readonly GroupMember[];
  /** The index and the epoch of the last entry of the log. */
  readonly last: number;
  readonly lastEpoch: number;
  /** The highest epoch that the member has seen. */
  readonly epoch: number;
}

/** Makes the dormant data of group `id` a member of the new group `newId`. `Resumption` describes the other fields. */
export interface ResumeRequest {
  readonly id: string;
  readonly newId: string;
  readonly epoch: number;
  readonly members: readonly GroupMember[];
  readonly index: number;
}

/** Requests a chunk of the group's data for a backup. */
export interface BackupRequest extends Omit<SqlCopyRequest, 'database'> {
  /** Null: the snapshot of the state machine. */
  readonly database: string | null;
  /** True for the base backup of PostgreSQL instead. Its `length` is 0 until the last chunk. */
  readonly isPostgres?: boolean;
}

export interface BackupChunk extends SqlCopyPiece {
  /** For the snapshot and PostgreSQL: true if a quorum confirmed that it includes every acknowledged write. */
  readonly isConfirmed?: boolean;
  /** Why PostgreSQL cannot be backed up. The chunk is then empty. */
  readonly omission?: string;
}

/** Says, at the leader, how far another member is. */
export interface MemberProgress {
  readonly number: MemberNumber;
  /** The index up to which it holds the log. */
  readonly index: number;
  /** The milliseconds since the leader heard it. */
  readonly silentMs?: number;
}

/** Has a member go on alone with all that it holds. `id` is that of its group, and `newId` that of the next. */
export interface RescueRequest {
  readonly id: string;
  readonly newId: string;
}

/** Makes a replica a member: of a new group, or of one whose leader adds it; then `members` are the others. */
export interface FoundRequest {
  readonly group: string;
  readonly id: string;
  readonly number: MemberNumber;
  readonly members: readonly GroupMember[];
  /** Absent: the replica's `--order`, or else `raft`. */
  readonly order?: OrderName;
}

/** The address that a member announced after a move. */
export interface MemberAddress {
  readonly replica: string;
  readonly address: Address;
  /** The number of moves so far. The address with the highest count is the current one. */
  readonly moves: number;
}

/** The state that members exchange periodically, with or without a leader. */
export interface Probe {
  /** The newest group version that the sender reads. */
  readonly version: number;
  readonly addresses: readonly MemberAddress[];
  /** The members to which the sender cannot connect. */
  readonly unreachable: readonly MemberNumber[];
  /** In a request: the address that the sender dialed. */
  readonly dialed?: Address;
}

/** Messages from one member to another. */
export interface TellRequest {
  readonly id: string;
  readonly sender: MemberNumber;
  readonly receiver: MemberNumber;
  readonly messages: Uint8Array;
  readonly probe?: Probe;
}

export interface TellReply {
  /** Messages back; empty if there are none yet. */
  readonly messages: Uint8Array;
  readonly probe?: Probe;
}

/** A request of a client about an SQL database. */
export interface SqlRequest {
  readonly database: string;
  /**
   * - `read`: a statement that changes nothing. Any member carries it out.
   * - `run`, `script`: one statement, or a text of several. The leader carries them out.
   * - `begin`, `commit`, `rollback`: a transaction over several requests. `keep` says that its client lives.
   * - `replace`: the next piece of a file, as the only parameter, that replaces the database when the transaction commits.
   * - `check`: has the members compare the database. `digest`: asks a member for its checksums at the index `after`.
   * - `drop`: ends the database. One of the same name begins anew.
   * - `release`: the client needs no more pieces of the answer to its request of this client time.
   */
  readonly kind:
    | 'read'
    | 'run'
    | 'script'
    | 'begin'
    | 'commit'
    | 'rollback'
    | 'keep'
    | 'replace'
    | 'check'
    | 'digest'
    | 'drop'
    | 'release';
  readonly text: string;
  /** As `encodeParameters` writes them. */
  readonly parameters: Uint8Array;
  readonly client: string;
  /** Names the request for good, also when it is sent again, elsewhere. */
  readonly clientTime: number;
  /** The client has the answers to all requests below this client time. */
  readonly answered: number;
  /** The client time of the `begin` whose transaction the request belongs to; 0 if it stands alone. */
  readonly transaction: number;
  /** For reads. */
  readonly at: 'current' | 'leader' | 'here';
  /** The rows must have all up to this index of the log. */
  readonly after: number;
  /** Whether changes must respect foreign keys, and whether a text in double quotes may be a string. */
  readonly foreignKeys: boolean;
  readonly looseQuotes: boolean;
  /** True if it was sent before, and nobody answered: that one may yet arrive. */
  readonly isAgain: boolean;
  /** The number of the wanted piece of a long answer, from 0; absent: the answer is one piece, or it is refused. */
  readonly piece?: number;
  /** Absent: the call executes on a connection that keeps nothing for the next one. */
  readonly session?: SqlSessionCall;
  readonly budgetMs: number;
}

export interface SqlReply {
  /** The index up to which the answer holds. */
  readonly index: number;
  /** As `encodeAnswer` writes it. */
  readonly answer: Uint8Array;
  /** True if another piece follows. The member that gave this one has it. */
  readonly isPart?: boolean;
  /** The id of the replica that leads, if it is known and another one. */
  readonly leader?: string;
}

/** Asks a member for a piece of a copy of a database. */
export interface SqlCopyRequest {
  readonly database: string;
  /** The copy that a first request has begun; 0 to begin one. */
  readonly copy: number;
  readonly offset: number;
}

export interface SqlCopyPiece {
  readonly copy: number;
  /** The copy has all changes up to this index of the log. */
  readonly index: number;
  /** The bytes of the whole copy. */
  readonly length: number;
  readonly bytes: Uint8Array;
}

/** Asks for the databases whose names begin with a text. */
export interface SqlDatabasesRequest {
  readonly prefix: string;
  readonly budgetMs: number;
}

/** A database of the group. */
export interface SqlDatabaseState {
  readonly name: string;
  /** The bytes that its files take at the member that is asked. */
  readonly bytes: number;
}

type Call<Request, Reply> = readonly [Request, Reply];

/** Every call about a group, with its request and its reply. Any member takes those of clients. */
export interface GroupCalls {
  readonly agree: Call<AgreeRequest, Answer>;
  readonly keepSession: Call<{ readonly client: string; readonly budgetMs: number }, void>;
  readonly readNode: Call<NodeRequest, NodeReply>;
  readonly watchNodes: Call<WatchNodesRequest, Events>;
  readonly groupState: Call<undefined, GroupStatus>;
  readonly found: Call<FoundRequest, void>;
  readonly changeMembers: Call<readonly GroupMember[], number>;
  readonly tell: Call<TellRequest, TellReply>;
  readonly confirm: Call<undefined, number>;
  /** Asks the leader to let another voter lead. */
  readonly handOver: Call<MemberNumber, void>;
  readonly rescue: Call<RescueRequest, void>;
  /** Has a member of the group with this id give its part up for good. */
  readonly leave: Call<string, void>;
  readonly resume: Call<ResumeRequest, void>;
  readonly backup: Call<BackupRequest, BackupChunk>;
  readonly controlPostgres: Call<PostgresCommand, void>;
  readonly sql: Call<SqlRequest, SqlReply>;
  readonly copySql: Call<SqlCopyRequest, SqlCopyPiece>;
  readonly sqlDatabases: Call<SqlDatabasesRequest, readonly SqlDatabaseState[]>;
}

export type GroupCallName = keyof GroupCalls;

/** The methods that answer these calls. Each calls `done` exactly once. `principal` makes the call; absent: anybody. */
export type GroupService = {
  readonly [Name in GroupCallName]: (
    request: GroupCalls[Name][0],
    done: Done<GroupCalls[Name][1]>,
    principal?: Principal,
  ) => void;
};

/** The end of the message of a replica whose group has yet to be founded. Clients of release 0.1.0 match it. */
export const UNFOUNDED = 'is not founded here yet';

export const DORMANT_ADVICE =
  'If all members were moved or restored, resume the group from their data: barista group init --at HOST:PORT,HOST:PORT. ' +
  'If the group is still running elsewhere, rejoin it: barista group replace ID --by HOST:PORT.';

const refuse = (_: unknown, done: Done<never>): void =>
  done(
    fail(
      new BaristaError('ERR_GROUP', 'this replica takes part in no group', {
        advice: 'Ask a member, or have this one take part: openReplica({ group }), barista server --group NAME.',
      }),
    ),
  );

/** The answers of a replica that takes part in no group. */
export const NO_GROUP: GroupService = {
  agree: refuse,
  keepSession: refuse,
  readNode: refuse,
  watchNodes: refuse,
  groupState: refuse,
  found: refuse,
  changeMembers: refuse,
  tell: refuse,
  confirm: refuse,
  handOver: refuse,
  rescue: refuse,
  leave: refuse,
  resume: refuse,
  backup: refuse,
  controlPostgres: refuse,
  sql: refuse,
  copySql: refuse,
  sqlDatabases: refuse,
};

export function isGroupCall(name: string): name is GroupCallName {
  return Object.hasOwn(NO_GROUP, name);
}
