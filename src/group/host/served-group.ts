import type { Address } from '../../base/address.js';
import { checkId } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import type { Log } from '../../base/log.js';
import { assert, type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import { ANYBODY, type Principal } from '../../base/principal.js';
import type { Random } from '../../base/random.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import { GROUP_VERSION } from '../machine/group-codec.js';
import type { Answer } from '../machine/group-state.js';
import { pathError } from '../machine/nodes.js';
import { RECORD_KEY } from '../postgres/failover/record.js';
import { ELECTION_POLICIES, type OrderName } from '../raft/election-policy.js';
import type { MemberEntry, MemberNumber } from '../raft/entry.js';
import type { GroupRecords } from '../raft/member.js';
import { membersOf } from './address-book.js';
import { admit } from './admission.js';
import { forceSingleMember, membersIn } from './alone.js';
import { BackupSource, type PostgresBackupSource } from './backup-source.js';
import {
  type BackupChunk,
  type BackupRequest,
  type ChangeManyRequest,
  DORMANT_ADVICE,
  type DormantState,
  FENCED_ADVICE,
  fencedError,
  type GroupMember,
  type GroupService,
  type GroupStatus,
  type InitRequest,
  NOT_INITIALIZED,
  type NodeReply,
  type NodeRequest,
  type PostgresState,
  type ProposeRequest,
  type RaftReply,
  type RaftRequest,
  type RescueRequest,
  type ResumeRequest,
  type SessionClient,
  type SqlCopyChunk,
  type SqlCopyRequest,
  type SqlDatabaseState,
  type SqlDatabasesRequest,
  type SqlReply,
  type SqlRequest,
  type WatchNodesRequest,
} from './calls.js';
import { changeMany } from './change-many.js';
import { dormantStateOf, resumedIdentity, resumedRecords } from './dormant.js';
import type { Events } from './events.js';
import { GROUP_LIMITS, GroupHost, type GroupLimits } from './host.js';
import { type Lineage, lineageOf, merged, supersedes } from './lineage.js';
import { callWithLivenessCheck } from './long-call.js';
import { MemberNetwork, RAFT_CALL_MS, unlinkedError } from './member-network.js';
import type {
  DatabaseHost,
  GroupConnection,
  GroupDatabases,
  GroupDisk,
  GroupStorage,
  Identity,
  Locate,
} from './ports.js';
import type { PostgresCommand } from './postgres-command.js';
import { reservedError } from './reserved.js';

/** The delay before a failed disk is retried, in milliseconds. */
const DISK_RETRY_MS = 2_000;
/** The time that a member may take to prepare a copy of a large database, in milliseconds. */
const COPY_MS = 600_000;

export interface ServedGroupParts {
  /** The name of the group. */
  readonly name: string;
  /** Null: the log is in memory, and after a restart the replica must rejoin as a new member. */
  readonly disk: GroupDisk | null;
  readonly reach: (replica: string, address: Address) => GroupConnection;
  /** The address of the link to a replica, which may have moved since it joined; null if there is no link. */
  readonly linkedAt: (replica: string) => Address | null;
  /** Absent: the member never announces a new address. */
  readonly locate?: Locate | undefined;
  /** True if members may communicate only over links, so that `barista master` can partition them. */
  readonly needsLinks: boolean;
  /** True for a replica whose permissions were revoked, which `reach` refuses. Absent: there are no permissions. */
  readonly isRevoked?: (replica: string) => boolean;
  /** A monotonic clock. */
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly log: Log;
  /** Returns the state of this member's PostgreSQL; null if none runs. */
  readonly postgres?: () => PostgresState | null;
  /** Executes an operator's command. Absent: no PostgreSQL runs beside this member. */
  readonly controlPostgres?: ((command: PostgresCommand, done: Done<void>) => void) | undefined;
  readonly postgresBackups?: () => PostgresBackupSource | null;
  /** Absent: the replica stores no SQL databases. */
  readonly databases?: GroupDatabases | undefined;
  /** The leader election protocol that the group must have. Absent: any; a new group then uses `raft`. */
  readonly order?: OrderName | undefined;
  /** Absent: `GROUP_LIMITS`. */
  readonly limits?: GroupLimits;
}

/** A replica's group service. It has no member until the group is initialized, or the replica is added to it. */
export class ServedGroup implements GroupService {
  readonly #parts: ServedGroupParts;
  #identity: Identity | null = null;
  #host: GroupHost | null = null;
  /** Set whenever `#host` is. */
  #network: MemberNetwork | null = null;
  #storage: GroupStorage = IN_MEMORY;
  /** The disk error that has stopped this member; null if there is none. */
  #fault: BaristaError | null = null;
  #cancelRetry: Cancel = () => undefined;
  /** True while the log of a former membership is being set aside. */
  #isLeaving = false;
  readonly #backups: BackupSource;
  /** The copied or restored data on the disk; null if there is none. */
  #dormant: { readonly identity: Identity; readonly state: DormantState } | null = null;
  /** The identity of a member whose group was superseded; null otherwise. `#identity` is then null. */
  #fenced: (Identity & { readonly fencedBy: Lineage }) | null = null;
  /** The members whose last attempt to supply a database copy failed. */
  readonly #withoutCopy = new Set<MemberNumber>();

  constructor(parts: ServedGroupParts) {
    const wrong = checkId(parts.name);
    if (wrong !== null) throw wrong;
    this.#parts = parts;
    this.#backups = new BackupSource(parts.timers, parts.databases, () => parts.postgresBackups?.() ?? null);
  }

  /** Null while this replica is not a member. */
  get host(): GroupHost | null {
    return this.#host;
  }

  get id(): string | null {
    return this.#identity?.id ?? null;
  }

  /** The notices about the group, for the replica's status. */
  get notices(): readonly string[] {
    return this.#fenced === null ? [] : [`${fencedError(this.#parts.name).message}. See barista group status.`];
  }

  /** True if the leader is known and is in the local membership list. */
  get knowsLeader(): boolean {
    const host = this.#host;
    return host !== null && host.leader !== null && host.members.has(host.leader);
  }

  hasMember(replica: string): boolean {
    for (const member of this.#host?.members.values() ?? []) {
      if (baseIdOf(this.#peers.addresses.resolve(member).replica as ReplicaId) === replica) return true;
    }
    return false;
  }

  readonly ephemeralNodes = (client: string): Iterable<string> => this.#host?.nodes('tree').ephemeralOf(client) ?? [];

  /** Restarts the member whose log is on disk, if there is one. */
  open(done: Done<void>): void {
    const { disk, name } = this.#parts;
    const identity = disk?.identity() ?? null;
    if (disk === null || identity === null) return done(succeed(undefined));
    if (identity.dormant !== undefined) return this.#openDormant(identity, disk, done);
    if (identity.group !== name) {
      const message = `the data directory holds a member of group ${identity.group}, not ${name}`;
      return done(fail(new BaristaError('ERR_GROUP', message, { advice: `Start it with --group ${identity.group}.` })));
    }
    if (identity.fencedBy === undefined) return this.#openLog(identity, disk, done);
    this.#setFenced(identity, identity.fencedBy);
    done(succeed(undefined));
  }

  #openDormant(identity: Identity, disk: GroupDisk, done: Done<void>): void {
    const { name, log } = this.#parts;
    disk.open((opened) => {
      if (!opened.ok) {
        // The store can still be used, and the replica can join the group as a new member.
        log.warn({ group: name }, `the dormant data of group ${name} cannot be opened: ${opened.error.message}`);
        return done(succeed(undefined));
      }
      const { found, storage } = opened.value;
      this.#dormant = { identity, state: dormantStateOf(identity, found) };
      log.warn({ group: name }, `the data of group ${name} here is dormant. ${DORMANT_ADVICE}`);
      storage.close(() => done(succeed(undefined)));
    });
  }

  resume({ id, newId, epoch, members, index }: ResumeRequest, done: Done<void>): void {
    const { disk, name, log } = this.#parts;
    const dormant = this.#dormant;
    if (this.#host !== null && this.#identity?.id === newId) return done(succeed(undefined));
    if (disk === null || dormant === null || dormant.identity.id !== id || this.#identity !== null) {
      const message = `this replica holds no dormant data of the group with the id ${id}`;
      return done(fail(new BaristaError('ERR_GROUP', message, { advice: 'Run barista group status.' })));
    }
    const identity = resumedIdentity(dormant.identity, name, newId, this.#parts.order, index);
    const mismatch = this.#orderMismatch(identity.order ?? 'raft');
    if (mismatch !== null) return done(fail(mismatch));
    // Blocks concurrent calls to initialize or resume.
    this.#identity = identity;
    const failed = (error: BaristaError): void => {
      this.#identity = null;
      done(fail(error));
    };
    disk.open((opened) => {
      if (!opened.ok) return failed(opened.error);
      const { found, storage } = opened.value;
      const records = resumedRecords(dormant.identity, found, { epoch, members: membersOf(members), index });
      const kept: Done<void> = (outcome) => {
        if (!outcome.ok) return storage.close(() => failed(outcome.error));
        this.#startMember(identity, records, storage, true);
        log.info({ group: name }, `group ${name} resumes from the data of this replica`);
        done(outcome);
      };
      // The identity is written last, so that a crash leaves the data dormant.
      storage.begin(records, (begun) => (begun.ok ? disk.keep(identity, kept) : kept(begun)));
    });
  }

  backup(request: BackupRequest, done: Done<BackupChunk>): void {
    this.#withData(done, (host, answered) => this.#backups.read(host, request, answered));
  }

  #openLog(identity: Identity, disk: GroupDisk, done: Done<void>): void {
    const mismatch = this.#orderMismatch(identity.order ?? 'raft');
    if (mismatch !== null) return done(fail(mismatch));
    disk.open((outcome) => {
      if (!outcome.ok) return done(outcome);
      const { found, storage } = outcome.value;
      // The member was fenced while it recovered from a disk failure.
      if (this.#fenced !== null) return storage.close(done);
      if (identity.isToBeAlone === true) return this.#startAlone(identity, found, storage, done);
      this.#startMember(identity, found, storage);
      done(succeed(undefined));
    });
  }

  #orderMismatch(order: OrderName): BaristaError | null {
    const { name, order: wanted = order } = this.#parts;
    if (wanted === order) return null;
    const message = `group ${name} uses --order ${order}, but this replica was started with --order ${wanted}`;
    const advice = 'The order is fixed when a group is initialized. Start the replica without --order.';
    return new BaristaError('ERR_GROUP', message, { advice });
  }

  /** Transfers leadership, and shuts down. */
  close(done: () => void): void {
    const host = this.#host;
    const wasLeader = host?.isLeader === true;
    this.#cancelRetry();
    host?.transferLeadership();
    this.#parts.timers.after(wasLeader ? 100 : 0, () => {
      host?.stop();
      this.#network?.close();
      this.#backups.close();
      this.#closeStorage(this.#storage, done);
    });
  }

  #closeStorage(storage: GroupStorage, done: () => void): void {
    const { databases } = this.#parts;
    if (databases === undefined) storage.close(() => done());
    else databases.close(() => storage.close(() => done()));
  }

  found(request: InitRequest, done: Done<void>): void {
    const { group, id, number, members, order = this.#parts.order ?? 'raft' } = request;
    const { name, disk, log } = this.#parts;
    const refuse = (message: string, advice: string): void =>
      done(fail(new BaristaError('ERR_GROUP', message, { advice })));
    if (group !== name) {
      const advice = `Name the group ${name}, or start the replica with --group ${group}.`;
      return refuse(`this replica was started for group ${name}, not ${group}`, advice);
    }
    if (this.#isLeaving) return refuse('this replica is still setting its former log aside', 'Try again.');
    // Only a new group lists this replica from the start. A program that initializes at each start would create an empty one.
    if (this.#fenced !== null && members.some((member) => member.number === number))
      return done(fail(fencedError(name)));
    const mismatch = this.#orderMismatch(order);
    if (mismatch !== null) return done(fail(mismatch));
    const identity = { group, id, number, ...(order === 'raft' ? {} : { order }) };
    if (this.#identity !== null) {
      if (this.#identity.id === id && this.#identity.number === number) return done(succeed(undefined));
      // The advice of an error does not cross the wire.
      const remedy = this.#identity.id === id ? '' : ': to set its data aside, restart it with --new-incarnation';
      const message = `this replica is already member ${this.#identity.number} of group ${name}${remedy}`;
      return refuse(message, 'Omit this replica.');
    }
    // Blocks concurrent calls to initialize.
    this.#identity = identity;
    this.#cancelRetry();
    const snapshot = { index: 0, epoch: 0, members: membersOf(members) };
    const records = { state: { epoch: 0, votedFor: null }, snapshot, data: new Uint8Array(), entries: [] };
    const begun = (outcome: Outcome<GroupStorage>): void => {
      if (!outcome.ok) {
        this.#identity = null;
        return done(outcome);
      }
      this.#startMember(identity, records, outcome.value, true);
      log.info({ group, member: number }, `initialized as member ${number} of group ${group}`);
      done(succeed(undefined));
    };
    if (disk === null) begun(succeed(IN_MEMORY));
    else disk.begin(identity, records, begun);
  }

  #startMember(identity: Identity, found: GroupRecords, storage: GroupStorage, isJoining = false): void {
    const { disk, clock, timers, random, databases, locate, limits = GROUP_LIMITS } = this.#parts;
    this.#identity = identity;
    this.#dormant = null;
    this.#fenced = null;
    this.#storage = storage;
    this.#network?.close();
    const hasPostgres = this.#parts.controlPostgres !== undefined;
    const network = new MemberNetwork({
      ...this.#parts,
      identity,
      isJoining,
      locate,
      // The failover of PostgreSQL needs a leader, and its clients' queries would not wake the group.
      staysAwake: hasPostgres,
      services: [...(databases === undefined ? [] : ['sql' as const]), ...(hasPostgres ? ['postgres' as const] : [])],
      electionMs: limits.electionMs,
      save: (contacts, done) => {
        this.#identity = { ...(this.#identity ?? identity), contacts };
        if (disk === null) done(succeed(undefined));
        else disk.keep(this.#identity, done);
      },
      lineage: () => lineageOf(this.#identity ?? identity),
      onSuperseded: (by) => this.fence(by, () => undefined),
      onRetired: () => {
        if (this.#identity?.id === identity.id) this.#leave(() => undefined);
      },
    });
    this.#network = network;
    const host = new GroupHost({
      ...(databases === undefined ? {} : { databases }),
      self: identity.number,
      found,
      storage,
      peers: network,
      clock,
      timers,
      random,
      order: ELECTION_POLICIES[identity.order ?? 'raft'],
      limits,
      onBroken: (error) => this.#onDiskFailure(error),
    });
    this.#host = host;
    network.start(host);
    databases?.serve({
      commit: (commit, done) => host.commit(commit, done),
      confirm: (timeoutMs, done) => host.confirm(timeoutMs, done),
      waitForApplied: (index, done, timeoutMs) => host.waitForApplied(index, done, timeoutMs),
      atLeader: (request, here, done) => host.atLeader(request, here, done),
      transferLeadership: () => host.transferLeadership(),
      self: host.self,
      askOthers: (request, done) => this.#askOthers(host, request, done),
      copySql: (request, from, done) => this.#copyFromOthers(host, request, from, done),
      get sql() {
        return host.sql;
      },
      get applied() {
        return host.applied;
      },
    });
  }

  #askOthers(host: GroupHost, request: SqlRequest, done: Parameters<DatabaseHost['askOthers']>[1]): void {
    const others = [...host.members].filter(([number, { part }]) => number !== host.self && part !== 'witness');
    const answers: { readonly member: MemberNumber; readonly reply: SqlReply | null }[] = [];
    if (others.length === 0) return done(answers);
    for (const [number, member] of others) {
      this.#peers.call('sql', member, request, request.budgetMs, (outcome) => {
        answers.push({ member: number, reply: outcome.ok ? outcome.value : null });
        if (answers.length === others.length) done(answers);
      });
    }
  }

  /**
   * Asks the members in turn until one supplies a copy. The leader is busy, so it is asked after all but those that
   * failed last time. A copy that member `from` has started must continue there, over a new connection if necessary,
   * because the copies of two members differ in their bytes.
   */
  #copyFromOthers(
    host: GroupHost,
    request: SqlCopyRequest,
    from: MemberNumber | null,
    done: Done<SqlCopyChunk & { readonly from: MemberNumber }>,
  ): void {
    const { timers, limits: { silenceMs } = GROUP_LIMITS } = this.#parts;
    const lateness = (number: MemberNumber): number =>
      2 * Number(this.#withoutCopy.has(number)) + Number(number === host.leader);
    const others = [...host.members.keys()]
      .filter((number) => number !== host.self && host.members.get(number)?.part !== 'witness')
      .sort((a, b) => lateness(a) - lateness(b));
    const asked = from === null ? others : [from, from];
    const ask = (at: number, last: BaristaError): void => {
      const number = asked[at];
      const member = number === undefined ? undefined : host.members.get(number);
      if (number === undefined || member === undefined) return done(fail(last));
      const connection = this.#peers.connectionTo(member);
      if (connection === null) return ask(at + 1, unlinkedError());
      callWithLivenessCheck({ connection, timers, workMs: COPY_MS, silenceMs }, 'copySql', request, (outcome) => {
        if (outcome.ok) {
          this.#withoutCopy.delete(number);
          return done(succeed({ ...outcome.value, from: number }));
        }
        this.#withoutCopy.add(number);
        ask(at + 1, outcome.error);
      });
    };
    ask(0, new BaristaError('ERR_CONN', 'no other member is available'));
  }

  #onDiskFailure(error: BaristaError): void {
    const { log, name } = this.#parts;
    log.warn({ code: error.code }, `this member of group ${name} is out of service: ${error.message}`);
    this.#fault = error;
    this.#retryDisk();
  }

  /** Restarts the member once the disk works. The log in memory is unreliable, so it is read again. */
  #retryDisk(): void {
    const { disk, timers, log, name } = this.#parts;
    const identity = this.#identity;
    if (disk === null || identity === null) return;
    this.#cancelRetry = timers.after(DISK_RETRY_MS, () => {
      const ended: Done<void> = (outcome) => {
        if (!outcome.ok) return this.#retryDisk();
        this.#fault = null;
        log.info({ group: name }, `this member of group ${name} is back in service`);
      };
      // Writing the small identity file tests the disk.
      disk.keep(identity, (kept) => {
        if (!kept.ok) return ended(kept);
        this.#storage.close(() => this.#openLog(identity, disk, ended));
      });
    });
  }

  rescue({ id, newId }: RescueRequest, done: Done<void>): void {
    this.#withData(done, (host) => {
      const { disk, log, name } = this.#parts;
      const identity = this.#identity as Identity;
      if (identity.id === newId) return done(succeed(undefined));
      const refuse = (message: string, advice: string): void =>
        done(fail(new BaristaError('ERR_GROUP', message, { advice })));
      if (identity.id !== id)
        return refuse(`this member belongs to another group, ${identity.id}`, 'Run barista group status.');
      if (host.leader !== null && !this.#revokedMembers().includes(host.leader))
        return refuse('the group has a leader, and needs no rescue', 'Run barista group status.');
      if (!host.members.has(host.self)) return refuse('this replica is no longer a member', 'Ask another member.');
      host.stop();
      const next = { ...identity, id: newId, rescuedFrom: [...(identity.rescuedFrom ?? []), id], isToBeAlone: true };
      log.warn({ group: name }, `rescue: this member continues as the only one of group ${name}`);
      const kept: Done<void> = (outcome) => {
        if (outcome.ok) {
          this.#identity = next;
          return this.#startAlone(next, host.records, this.#storage, done);
        }
        this.#startMember(identity, host.records, this.#storage);
        done(outcome);
      };
      // Once the identity is stored, a restart completes the rescue.
      if (disk === null) kept(succeed(undefined));
      else disk.keep(next, kept);
    });
  }

  #startAlone(
    { isToBeAlone: _, ...identity }: Identity,
    found: GroupRecords,
    storage: GroupStorage,
    done: Done<void>,
  ): void {
    const { disk } = this.#parts;
    const entry = membersIn(found).get(identity.number) as MemberEntry;
    const records = forceSingleMember(found, identity.number, entry);
    const kept: Done<void> = (outcome) => {
      if (outcome.ok) this.#startMember(identity, records, storage);
      else this.#onDiskFailure(outcome.error);
      done(outcome);
    };
    storage.begin(records, (begun) => {
      if (!begun.ok) return kept(begun);
      if (disk === null) kept(succeed(undefined));
      else disk.keep(identity, kept);
    });
  }

  leave(id: string, done: Done<void>): void {
    if (this.#identity?.id === id) return this.#leave(() => done(succeed(undefined)));
    const message = `this replica is not a member of the group with the id ${id}`;
    done(fail(new BaristaError('ERR_GROUP', message, { advice: 'Run barista group status.' })));
  }

  /** Retires a member whose group has continued without it. The replica can be added again. */
  #leave(done: () => void): void {
    const { disk, log, name } = this.#parts;
    if (this.#identity === null) return done();
    log.warn({ group: name }, `group ${name} has continued without this member: add it again with barista group add`);
    this.#stopMember(() => {
      disk?.setAside();
      done();
    });
  }

  fence(by: Lineage, done: Done<void>): void {
    const identity = this.#host === null ? null : this.#identity;
    if (identity === null || !supersedes(by, lineageOf(identity))) return done(succeed(undefined));
    this.#setFenced(identity, by);
    // The caller may add this replica to its group next, which requires that the storage is closed.
    let first: Outcome<void> | null = null;
    const ended: Done<void> = (outcome) => {
      if (first === null) first = outcome;
      else done(first.ok ? outcome : first);
    };
    this.#stopMember(() => ended(succeed(undefined)));
    this.#storeFence(ended);
  }

  #setFenced(identity: Identity, fencedBy: Lineage): void {
    const { log, name } = this.#parts;
    this.#fenced = { ...identity, fencedBy };
    log.warn({ group: name }, `${fencedError(name).message}. ${FENCED_ADVICE}`);
  }

  /** If the disk fails, the member stays fenced in memory, and the write is retried. */
  #storeFence(done: Done<void>): void {
    const { disk, timers } = this.#parts;
    if (disk === null || this.#fenced === null || this.#identity !== null) return done(succeed(undefined));
    disk.keep(this.#fenced, (kept) => {
      if (!kept.ok) this.#cancelRetry = timers.after(DISK_RETRY_MS, () => this.#storeFence(() => undefined));
      done(kept);
    });
  }

  #stopMember(onClosed: () => void): void {
    this.#identity = null;
    this.#isLeaving = true;
    this.#cancelRetry();
    this.#fault = null;
    this.#host?.stop();
    this.#host = null;
    this.#network?.close();
    const storage = this.#storage;
    this.#storage = IN_MEMORY;
    this.#closeStorage(storage, () => {
      this.#isLeaving = false;
      onClosed();
    });
  }

  get #peers(): MemberNetwork {
    assert(this.#network !== null, 'a member has a network');
    return this.#network;
  }

  /** The replica id of the leader; null if that is this member, or unknown. */
  #otherLeader(): string | null {
    const { leader = null, self, members } = this.#host ?? {};
    const member = leader === null || leader === self ? undefined : members?.get(leader);
    return member === undefined ? null : this.#peers.addresses.resolve(member).replica;
  }

  /** Calls `answer`, or fails if this replica is not a member. */
  #withHost<T>(done: Done<T>, answer: (host: GroupHost) => void): void {
    if (this.#host !== null) return answer(this.#host);
    if (this.#fenced !== null) return done(fail(fencedError(this.#parts.name)));
    const message = `group ${this.#parts.name} ${NOT_INITIALIZED}`;
    const advice =
      this.#dormant === null
        ? 'Initialize it once with all its replicas: client.initGroup(), or barista group init --at HOST:PORT,HOST:PORT.'
        : DORMANT_ADVICE;
    done(fail(new BaristaError('ERR_GROUP', message, { advice, reason: 'not-bootstrapped' })));
  }

  /** Like `#withHost`, but fails at a witness. A member may learn that it is a witness while the call waits. */
  #withData<T>(done: Done<T>, answer: (host: GroupHost, done: Done<T>) => void): void {
    this.#withHost(done, (host) => {
      if (host.isWitness) return done(fail(noData()));
      answer(host, (outcome) => done(host.isWitness ? fail(noData()) : outcome));
    });
  }

  agree(command: ProposeRequest, done: Done<Answer>, principal?: Principal): void {
    const admitted = admit(command);
    if (!admitted.ok) return done(admitted);
    this.#withHost(done, (host) => {
      const error = reservedError(command, principal, () => host.nodes('keys').get(RECORD_KEY)?.value);
      if (error === null) host.propose(admitted.value, command.budgetMs, done, command);
      else done(fail(error));
    });
  }

  changeMany(request: ChangeManyRequest, done: Done<readonly Answer[]>, principal?: Principal): void {
    changeMany(request, (command, answered) => this.agree(command, answered, principal), done);
  }

  keepSession({ client, user, budgetMs }: SessionClient, done: Done<void>): void {
    this.#withHost(done, (host) => host.keepSession(client, budgetMs, done, user));
  }

  readNode(request: NodeRequest, done: Done<NodeReply>): void {
    const { space, path, at, budgetMs } = request;
    const wrong = space === 'tree' && path !== '/' ? pathError(path) : null;
    if (wrong !== null) return done(fail(wrong));
    this.#withData(done, (host, answered) => {
      if (at === 'here') answered(host.read(request));
      else if (at === 'leader') host.readAtLeader(request, answered);
      else host.confirm(budgetMs, (outcome) => answered(outcome.ok ? host.read(request) : outcome));
    });
  }

  watchNodes({ after, skip, requireLeader, budgetMs, ...watched }: WatchNodesRequest, done: Done<Events>): void {
    this.#withData(done, (host, answered) => {
      // If there are events already, the callback runs before `watch` returns.
      let end = (): void => undefined;
      const cancel = this.#parts.timers.after(budgetMs, () => {
        end();
        answered(succeed({ kind: 'events', events: [], upTo: Math.max(after, host.applied) }));
      });
      end = host.watch(
        after,
        watched,
        (outcome) => {
          cancel();
          answered(outcome);
        },
        skip,
        requireLeader,
      );
    });
  }

  groupState(_: undefined, done: Done<GroupStatus>): void {
    const host = this.#host;
    const silences = host?.idleTimes;
    const postgres = this.#parts.postgres?.() ?? null;
    const awakeReason = host?.awakeReason ?? null;
    const copying = this.#parts.databases?.copying ?? [];
    const lineage = this.#identity === null ? null : lineageOf(this.#identity);
    const revoked = this.#revokedMembers();
    const missingServices = host === null ? [] : this.#peers.missingServices;
    const leader = host?.leader ?? null;
    // A member with a failed disk receives no messages, so its leader is stale. So is a leader that it refuses.
    const isLeaderStale = this.#fault !== null || (leader !== null && revoked.includes(leader));
    const order = this.#identity === null ? this.#parts.order : (this.#identity.order ?? 'raft');
    done(
      succeed({
        group: this.#parts.name,
        id: this.#identity?.id ?? null,
        number: this.#identity?.number ?? null,
        leader: isLeaderStale ? null : leader,
        members: [...(host?.members ?? [])].map(([number, member]) => ({
          number,
          part: member.part,
          ...this.#peers.addresses.resolve(member),
        })),
        applied: host?.applied ?? 0,
        progress: [...(host?.matches ?? [])].map(([number, index]) => {
          const silentMs = silences?.get(number);
          return { number, index, ...(silentMs === undefined ? {} : { silentMs: Math.round(silentMs) }) };
        }),
        ...(host === null
          ? {}
          : { last: host.last.index, lastEpoch: host.last.epoch, flushMs: Math.round(host.flushMs) }),
        ...(this.#fault === null ? {} : { fault: this.#fault.code }),
        ...(postgres === null ? {} : { postgres }),
        ...(copying.length === 0 ? {} : { copying }),
        ...(order === undefined ? {} : { order }),
        version: GROUP_VERSION,
        ...(this.#dormant === null ? {} : { dormant: this.#dormant.state }),
        ...(lineage === null || lineage.ancestors.length === 0 ? {} : { lineage }),
        ...(this.#fenced === null ? {} : { fencedBy: this.#fenced.fencedBy }),
        ...(host === null || host.requiredVersion === 1 ? {} : { requiredVersion: host.requiredVersion }),
        ...(host?.isQuiet === true ? { isQuiet: true } : {}),
        ...(awakeReason === null ? {} : { awakeReason }),
        ...(revoked.length === 0 ? {} : { revoked }),
        ...(missingServices.length === 0 ? {} : { missingServices }),
      }),
    );
  }

  #revokedMembers(): readonly MemberNumber[] {
    return [...(this.#host?.members ?? [])]
      .filter(([, member]) => this.#parts.isRevoked?.(this.#peers.addresses.resolve(member).replica) === true)
      .map(([number]) => number);
  }

  changeMembers(members: readonly GroupMember[], done: Done<number>): void {
    this.#withHost(done, (host) => {
      const index = host.proposeMembers(this.#peers.addresses.toLog(members, host.members));
      if (index !== null) return done(succeed(index));
      const message = host.isLeader
        ? 'another membership change is in progress'
        : 'only the leader can change the membership';
      done(fail(new BaristaError('ERR_GROUP', message, { advice: 'Ask the leader, and try again in a moment.' })));
    });
  }

  handOver(to: MemberNumber, done: Done<void>): void {
    this.#withHost(done, (host) => {
      if (!host.isLeader) {
        const advice = 'Ask the leader, which barista group status names.';
        return done(fail(new BaristaError('ERR_GROUP', 'only the leader can transfer leadership', { advice })));
      }
      if (host.members.get(to)?.part !== 'voter' || this.#revokedMembers().includes(to)) {
        const advice = 'Choose a voter: barista group status lists them.';
        return done(fail(new BaristaError('ERR_GROUP', `member ${to} cannot lead`, { advice })));
      }
      host.transferLeadership(to);
      done(succeed(undefined));
    });
  }

  controlPostgres(command: PostgresCommand, done: Done<void>): void {
    const { controlPostgres } = this.#parts;
    if (controlPostgres !== undefined) return controlPostgres(command, done);
    done(fail(new BaristaError('ERR_GROUP', 'this replica runs no PostgreSQL', { advice: 'Ask another member.' })));
  }

  tell(request: RaftRequest, done: Done<RaftReply>, principal: Principal = ANYBODY): void {
    const { id, sender, receiver } = request;
    const identity = this.#identity;
    if (identity?.id !== id && this.#meets(request, done, principal)) return;
    const member = this.#host?.members.get(sender);
    if (member !== undefined && this.#peers.isUnlinked(member)) return done(fail(unlinkedError()));
    if (principal.kind === 'replica' && member !== undefined) {
      const { replica } = this.#peers.addresses.resolve(member);
      if (replica !== baseIdOf(principal.id as ReplicaId)) {
        return done(
          fail(new BaristaError('ERR_DENIED', `replica ${principal.id} is not member ${sender} of the group`)),
        );
      }
    }
    if (identity?.rescuedFrom?.includes(id) === true) {
      const message = `group ${identity.group} has continued without member ${sender}`;
      return done(fail(new BaristaError('ERR_RETIRED', message, { advice: 'Add it again: barista group add.' })));
    }
    if (identity === null || this.#host === null || identity.id !== id || identity.number !== receiver) {
      const message = `member ${receiver} of that group is not here`;
      return done(fail(new BaristaError('ERR_GROUP', message, { advice: 'Add it again: barista group replace.' })));
    }
    if (member !== undefined) this.#learnLineage(identity, request);
    this.#peers.receive(request, done);
  }

  /** Handles a call from another group if one of the two has superseded the other. Returns false otherwise. */
  #meets({ id, generation, ancestors = [] }: RaftRequest, done: Done<RaftReply>, principal: Principal): boolean {
    const caller = { id, generation: generation ?? 0, ancestors };
    const own = this.#identity === null ? null : lineageOf(this.#identity);
    // A fenced member passes the news on to the other members of its group.
    const latest = own ?? this.#fenced?.fencedBy;
    if (latest !== undefined && supersedes(latest, caller)) {
      // A member of an earlier version can only be retired.
      const error = new BaristaError('ERR_RETIRED', fencedError(this.#parts.name, 'the caller').message);
      done(generation === undefined ? fail(error) : succeed({ messages: new Uint8Array(), fencedBy: latest }));
      return true;
    }
    // Any replica may make this call, but only a member's certificate may stop the group.
    const isTrusted = principal.kind !== 'replica' || this.hasMember(baseIdOf(principal.id as ReplicaId));
    if (own === null || !isTrusted || !supersedes(caller, own)) return false;
    this.fence(caller, () => done(fail(fencedError(this.#parts.name))));
    return true;
  }

  /** A member that was added after a restore learns of it from the others. If the write fails, it learns again after a restart. */
  #learnLineage(identity: Identity, { generation = 0, ancestors = [] }: RaftRequest): void {
    if (generation === 0 && ancestors.length === 0) return;
    const own = lineageOf(identity);
    if (generation <= own.generation && (ancestors.length === 0 || own.ancestors.length > 0)) return;
    this.#identity = {
      ...identity,
      generation: Math.max(generation, own.generation),
      ancestors: merged(ancestors, own.ancestors),
    };
    this.#parts.disk?.keep(this.#identity, () => undefined);
  }

  confirm(_: undefined, done: Done<number>): void {
    this.#withHost(done, (host) => host.confirm(RAFT_CALL_MS, done));
  }

  sql(request: SqlRequest, done: Done<SqlReply>): void {
    this.#withDatabases(done, (databases, answered) =>
      databases.sql(request, (outcome) => {
        const leader = outcome.ok ? this.#otherLeader() : null;
        answered(outcome.ok && leader !== null ? succeed({ ...outcome.value, leader }) : outcome);
      }),
    );
  }

  copySql(request: SqlCopyRequest, done: Done<SqlCopyChunk>): void {
    this.#withDatabases(done, (databases, answered) => databases.copySql(request, answered));
  }

  sqlDatabases(request: SqlDatabasesRequest, done: Done<readonly SqlDatabaseState[]>): void {
    this.#withDatabases(done, (databases, answered) => databases.sqlDatabases(request, answered));
  }

  #withDatabases<T>(done: Done<T>, answer: (databases: GroupDatabases, done: Done<T>) => void): void {
    this.#withData(done, (_, answered) => {
      const { databases } = this.#parts;
      if (databases !== undefined) return answer(databases, answered);
      const advice = 'Enable SQL on every member: openReplica({ sql: true }), barista server --sql.';
      done(fail(new BaristaError('ERR_GROUP', 'this replica keeps no SQL databases', { advice })));
    });
  }
}

/** Stores nothing. After a restart, a replica without a data directory must rejoin as a new member. */
const IN_MEMORY: GroupStorage = {
  persist: (_batch, _state, done) => done(succeed(undefined)),
  begin: (_records, done) => done(succeed(undefined)),
  close: (done) => done(succeed(undefined)),
};

function noData(): BaristaError {
  const advice = 'Ask another member: barista group status names them.';
  return new BaristaError('ERR_GROUP', 'this member is a witness, which holds no data', { advice });
}
