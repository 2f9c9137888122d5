import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { type Done, fail } from '../../base/outcome.js';
import type { Principal } from '../../base/principal.js';
import type { ClientAction, Space } from '../machine/group-codec.js';
import type { Answer } from '../machine/group-state.js';
import type { Node } from '../machine/nodes.js';
import { NO_ANSWER, type SqlSessionCall } from '../machine/sql-values.js';
import type { MemberState } from '../postgres/failover/ports.js';
import type { OrderName } from '../raft/election-policy.js';
import type { MemberNumber, MemberRole } from '../raft/entry.js';
import type { Events, WatchedNodes } from './events.js';
import type { Lineage } from './lineage.js';
import type { PostgresCommand } from './postgres-command.js';
import type { Symptom } from './symptoms.js';

/** A client's command, to be committed within `budgetMs`. */
export interface ProposeRequest {
  readonly client: string;
  readonly clientTime: number;
  readonly answered: number;
  readonly action: ClientAction;
  /** Identifies the authenticated user. The member that the user has called sets it. */
  readonly user?: string | undefined;
  /**
   * A log index that was committed before the first attempt, and is the same in all. Absent: the client is of release
   * 0.3.0 or earlier, and the group takes it for a new one once it has evicted it.
   */
  readonly since?: number | undefined;
  readonly budgetMs: number;
}

/** The error of a write that may have been executed, and whose result may have been evicted. */
export function forgottenError(): BaristaError {
  const message = 'the group no longer remembers whether it has executed the write';
  return new BaristaError('ERR_OUTCOME', message, { reason: 'forgotten' });
}

/** A request with this kind of action. */
export type ProposalOf<Kind extends ClientAction['kind']> = ProposeRequest & {
  readonly action: Extract<ClientAction, { kind: Kind }>;
};

export type SessionClient = Pick<ProposeRequest, 'client' | 'user' | 'budgetMs'>;

/** A command that changes the tree or the keys. */
export type ChangeCommand = ProposalOf<'change'>;

/** The most commands in one message. */
export const MESSAGE_COMMANDS_MAX = 128;

/** Independent commands in one message. `budgetMs` replaces their own. */
export interface ChangeManyRequest {
  readonly commands: readonly ChangeCommand[];
  readonly budgetMs: number;
}

/** The most names in one reply. */
export const NAMES_MAX = 1_000_000;

export interface NodeRequest {
  readonly space: Space;
  readonly path: string;
  /**
   * `current`: linearizable. `leader`: the state of the leader, which may have been deposed. `here`: the local state of
   * the member that is asked.
   */
  readonly at: 'current' | 'leader' | 'here';
  /** True to omit the children, which take time to list. */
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
  /** The log index that the reply reflects. A watch can start from it. */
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
  /** True to fail with ERR_NO_MAJORITY instead of waiting at a stalled member. Release 0.2.0 and earlier ignore it. */
  readonly requireLeader?: boolean;
  readonly budgetMs: number;
}

/** A member, and the replica that runs it. */
export interface GroupMember {
  readonly number: MemberNumber;
  readonly part: MemberRole;
  readonly replica: string;
  readonly address: Address;
}

/** The PostgreSQL that runs beside a member. */
export type PostgresState = MemberState;

export interface GroupStatus {
  /** The name of the group that the replica was started for. */
  readonly group: string;
  /** Null until the replica is initialized with its group, or added to it. */
  readonly id: string | null;
  readonly number: MemberNumber | null;
  readonly leader: MemberNumber | null;
  readonly members: readonly GroupMember[];
  readonly applied: number;
  readonly progress: readonly MemberProgress[];
  /** The last index in the replica's log, which may be uncommitted; absent: the replica does not report it. */
  readonly last?: number;
  /** The epoch of that entry. Of two logs, the one that ends in the later epoch is more up-to-date. */
  readonly lastEpoch?: number;
  /** The disk error that keeps it out of the group; absent: there is none. */
  readonly fault?: string;
  /** The duration of the current or last disk flush, in milliseconds. */
  readonly flushMs?: number;
  /** Absent: no PostgreSQL runs beside the member. */
  readonly postgres?: PostgresState;
  /** The SQL databases that it has yet to copy from another member; absent: none. */
  readonly copying?: readonly string[];
  /**
   * The group's leader election protocol; absent: `raft`. Before initialization: the replica's `--order`, if it has
   * one.
   */
  readonly order?: OrderName;
  /** The newest group version that the replica reads; absent: 1. */
  readonly version?: number;
  /** The version that a replica must read to join this group; absent: 1. */
  readonly requiredVersion?: number;
  /** Set if the replica is no member, and holds group data that was copied or restored. */
  readonly dormant?: DormantState;
  /** Absent: the replica is no member, or its group was never restored or rescued. */
  readonly lineage?: Lineage;
  /** Set if the replica is no member any more, because this group has superseded its own. */
  readonly fencedBy?: Lineage;
  /** True while the group is quiet. `leader` and `progress` are then up to 8 seconds old. */
  readonly isQuiet?: boolean;
  /** At a leader that is not quiet: an `AwakeReason`, or one that a later release has added. */
  readonly awakeReason?: string;
  /** The members whose permissions are revoked, as far as this replica knows; absent: none. */
  readonly revoked?: readonly MemberNumber[];
  /** The services that the group uses and this member was started without, as in `Probe`; absent: none. */
  readonly missingServices?: readonly string[];
  /** The failures that the member's clients meet; absent: none. */
  readonly symptoms?: readonly Symptom[];
  /** The version of Barista that the replica runs. Release 0.8.0 omits it. */
  readonly release?: string;
  /** The members whose probes have a lower edition than this replica's; absent: none. */
  readonly outdated?: readonly MemberNumber[];
}

/** Describes group data that was copied, or restored from a backup. It serves no requests until it resumes. */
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
  /** True for a copy without `members` whose log equals the most recent one. */
  readonly isCurrent?: boolean;
}

/** Requests a chunk of the group's data for a backup. */
export interface BackupRequest extends Omit<SqlCopyRequest, 'database'> {
  /** Null: the snapshot of the state machine. */
  readonly database: string | null;
  /** True for the base backup of PostgreSQL instead. Its `length` is 0 until the last chunk. */
  readonly isPostgres?: boolean;
  /** True if the client can restore tablespaces. Otherwise a PostgreSQL that has some is omitted. */
  readonly hasTablespaces?: boolean;
  /** True to include pages of PostgreSQL whose checksums are wrong. Otherwise they fail with ERR_CORRUPT. */
  readonly skipsChecksums?: boolean;
}

export interface BackupChunk extends SqlCopyChunk {
  /** For the snapshot and PostgreSQL: true if a quorum confirmed that it includes every acknowledged write. */
  readonly isConfirmed?: boolean;
  /** Why PostgreSQL cannot be backed up. The chunk is then empty. */
  readonly omission?: string;
}

/** The replication progress of a follower, as the leader sees it. */
export interface MemberProgress {
  readonly number: MemberNumber;
  /** The highest log index known to be replicated on it. */
  readonly index: number;
  /** The milliseconds since its last message to the leader. */
  readonly silentMs?: number;
}

/** Forces a new single-member group from one member's data. `id` is the current group id, and `newId` the next. */
export interface RescueRequest {
  readonly id: string;
  readonly newId: string;
  /** As in `Resumption`. Clients of release 0.6.0 or earlier do not send it. */
  readonly index?: number;
}

/**
 * Initializes a replica as a member of a new group, or of an existing one whose leader adds it. In that case `members`
 * are the current members.
 */
export interface InitRequest {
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
  /** True if the sender agrees that the group may go quiet. Absent: it does not, or its release cannot. */
  readonly mayQuiesce?: boolean;
  /** The services that the sender runs, named as their options: `sql`, `postgres`. Absent: release 0.4.0 or earlier. */
  readonly services?: readonly string[];
  /** The number of SQL databases that the sender could not serve as the leader. Absent: none, or release 0.7.0 or earlier. */
  readonly unserved?: number;
  /** The sender's edition. Absent: release 0.8.0 or earlier. */
  readonly edition?: number;
}

/** Raft messages from one member to another. */
export interface RaftRequest {
  readonly id: string;
  readonly sender: MemberNumber;
  readonly receiver: MemberNumber;
  readonly messages: Uint8Array;
  readonly probe?: Probe | undefined;
  /** The sender's lineage. Absent: it runs a version that cannot be fenced. */
  readonly generation?: number | undefined;
  readonly ancestors?: readonly string[] | undefined;
}

export interface RaftReply {
  /** Raft messages for the caller; empty if there are none yet. */
  readonly messages: Uint8Array;
  readonly probe?: Probe;
  /** The group that has superseded the caller's. */
  readonly fencedBy?: Lineage;
}

/** A client's request to an SQL database. */
export interface SqlRequest {
  readonly database: string;
  /**
   * - `read`: a read-only statement. Any member executes it.
   * - `run`, `script`: one statement, or several. The leader executes them.
   * - `begin`, `commit`, `rollback`: a transaction that spans requests. `keep` is its heartbeat.
   * - `replace`: the only parameter is the next chunk of a file that replaces the database when the transaction
   *   commits.
   * - `check`: makes the members compare their copies. `digest`: requests a member's checksums at the index `after`.
   * - `drop`: deletes the database. A later one of the same name starts empty.
   * - `release`: the client needs no more chunks of the result of the request with this client time.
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
  /** Encoded by `encodeParameters`. */
  readonly parameters: Uint8Array;
  readonly client: string;
  /** Identifies the request across retries, at any member. */
  readonly clientTime: number;
  /** The client has received the results of all requests below this client time. */
  readonly answered: number;
  /** The client time of the transaction's `begin`; 0 outside a transaction. */
  readonly transaction: number;
  /** For reads. */
  readonly at: 'current' | 'leader' | 'here';
  /** The result must reflect the log at least up to this index. */
  readonly after: number;
  /** Whether foreign keys are enforced, and whether double quotes may delimit a string. */
  readonly foreignKeys: boolean;
  readonly looseQuotes: boolean;
  /** True for a retry. An earlier, unanswered attempt may still arrive. */
  readonly isAgain: boolean;
  /** As in `ProposeRequest`. Only `begin`, and the requests that can commit a change, have it. */
  readonly since?: number | undefined;
  /** As in `ProposeRequest`. */
  readonly user?: string | undefined;
  /** The chunk of a large result to return, from 0; absent: a result that exceeds one reply is an error. */
  readonly piece?: number;
  /** Absent: the call executes on a connection that keeps nothing for the next one. */
  readonly session?: SqlSessionCall;
  readonly budgetMs: number;
}

export interface SqlReply {
  /** The log index that the result reflects. */
  readonly index: number;
  /** Encoded by `encodeAnswer`. */
  readonly answer: Uint8Array;
  /** True if another chunk follows. It must be requested from the same member. */
  readonly isPart?: boolean;
  /** The replica id of the leader, if it is known and is another member. */
  readonly leader?: string;
  /** As in `Answer`. The answer is then empty. */
  readonly isStale?: true;
}

export function staleSqlReply(index: number): SqlReply {
  return { index, answer: NO_ANSWER, isStale: true };
}

/** Requests a chunk of a database copy from a member. */
export interface SqlCopyRequest {
  readonly database: string;
  /** The number of a copy in progress; 0 to start one. */
  readonly copy: number;
  readonly offset: number;
}

export interface SqlCopyChunk {
  readonly copy: number;
  /** The copy has all changes up to this index of the log. */
  readonly index: number;
  /** The size of the whole copy in bytes. */
  readonly length: number;
  readonly bytes: Uint8Array;
}

/** Lists the databases whose names start with a prefix. */
export interface SqlDatabasesRequest {
  readonly prefix: string;
  readonly budgetMs: number;
}

/** A database of the group. */
export interface SqlDatabaseState {
  readonly name: string;
  /** The size of its files at the member that is asked, in bytes. */
  readonly bytes: number;
  /** The program whose open transaction holds the write lock. Only the leader knows it. */
  readonly lockedBy?: string | undefined;
}

type Call<Request, Reply> = readonly [Request, Reply];

/** Every group call, with its request and its reply. Any member accepts client calls. */
export interface GroupCalls {
  readonly agree: Call<ProposeRequest, Answer>;
  readonly changeMany: Call<ChangeManyRequest, readonly Answer[]>;
  readonly keepSession: Call<SessionClient, void>;
  readonly readNode: Call<NodeRequest, NodeReply>;
  readonly watchNodes: Call<WatchNodesRequest, Events>;
  readonly groupState: Call<undefined, GroupStatus>;
  readonly found: Call<InitRequest, void>;
  readonly changeMembers: Call<readonly GroupMember[], number>;
  readonly tell: Call<RaftRequest, RaftReply>;
  readonly confirm: Call<undefined, number>;
  /** Asks the leader to transfer leadership to another voter. */
  readonly handOver: Call<MemberNumber, void>;
  readonly rescue: Call<RescueRequest, void>;
  /** Makes a member leave the group with this id permanently. */
  readonly leave: Call<string, void>;
  /** Fences the member if this group supersedes its own. Completes when that is durable. */
  readonly fence: Call<Lineage, void>;
  readonly resume: Call<ResumeRequest, void>;
  readonly backup: Call<BackupRequest, BackupChunk>;
  readonly controlPostgres: Call<PostgresCommand, void>;
  readonly sql: Call<SqlRequest, SqlReply>;
  readonly copySql: Call<SqlCopyRequest, SqlCopyChunk>;
  readonly sqlDatabases: Call<SqlDatabasesRequest, readonly SqlDatabaseState[]>;
}

export type GroupCallName = keyof GroupCalls;

/** The handlers of these calls. Each calls `done` exactly once. `principal` is the caller; absent: unrestricted. */
export type GroupService = {
  readonly [Name in GroupCallName]: (
    request: GroupCalls[Name][0],
    done: Done<GroupCalls[Name][1]>,
    principal?: Principal,
  ) => void;
};

/** The end of the error message for an uninitialized group. Clients of release 0.1.0 match it. */
export const NOT_INITIALIZED = 'is not founded here yet';

export const DORMANT_ADVICE =
  'If all members were moved or restored, resume the group from their data: barista group init --at HOST:PORT,HOST:PORT. ' +
  'If the group is still running elsewhere, rejoin it: barista group replace ID --by HOST:PORT.';

export const FENCED_ADVICE =
  'Use the restored group. To make this replica a member of it, run at one of its members: barista group add HOST:PORT, ' +
  'or if it already lists this ID: barista group replace ID --by HOST:PORT. The old data is then set aside, not deleted.';

/** The error of a replica whose group was superseded. */
export function fencedError(group: string, replica = 'this replica'): BaristaError {
  const message = `${replica} is fenced: it belongs to the old group ${group}, which a restore has replaced`;
  return new BaristaError('ERR_GROUP', message, { advice: FENCED_ADVICE });
}

const refuse = (_: unknown, done: Done<never>): void =>
  done(
    fail(
      new BaristaError('ERR_GROUP', 'this replica takes part in no group', {
        advice:
          'Connect to a member, or start this replica with a group: openReplica({ group }), barista server --group NAME.',
      }),
    ),
  );

/** The handlers of a replica that has no group. */
export const NO_GROUP: GroupService = {
  agree: refuse,
  changeMany: refuse,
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
  fence: refuse,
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
