import type { Address } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { assert, type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import { ELECTION_POLICIES, type OrderName } from '../raft/election-policy.js';
import type { MemberNumber } from '../raft/entry.js';
import type { GroupRecords } from '../raft/records.js';
import { membersOf } from './address-book.js';
import type { PostgresBackupSource } from './backup-source.js';
import {
  DORMANT_ADVICE,
  type DormantState,
  FENCED_ADVICE,
  fencedError,
  type InitRequest,
  type PostgresState,
  type RaftRequest,
  type RescueRequest,
  type ResumeRequest,
} from './calls.js';
import { compactionRefusal, compactLog } from './compact-log.js';
import { aloneIn, continued, indexAfterLoss } from './continuation.js';
import { DatabasePeers } from './database-peers.js';
import { dormantStateOf, resumedIdentity, resumedRecords } from './dormant.js';
import { GroupHost } from './host.js';
import { GROUP_LIMITS, type GroupLimits } from './limits.js';
import { type Lineage, lineageOf, merged, supersedes } from './lineage.js';
import { MemberNetwork } from './member-network.js';
import type { GroupConnection, GroupDatabases, GroupDisk, GroupStorage, Identity, Locate } from './ports.js';
import type { PostgresCommand } from './postgres-command.js';
import { type Symptom, SymptomTimer } from './symptoms.js';

/** The delay before a failed disk is retried, in milliseconds. */
const DISK_RETRY_MS = 2_000;

export interface ServedGroupParts {
  /** The version of Barista, for the status. */
  readonly release?: string;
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
  readonly postgresSymptoms?: () => readonly Symptom[];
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

interface Dormant {
  readonly identity: Identity;
  readonly state: DormantState;
}

type Fenced = Identity & { readonly fencedBy: Lineage };

/**
 * The life cycle of this replica's member. The member starts when its log is opened, or its group is initialized,
 * resumed or rescued. It stops when it leaves or is fenced, and for as long as its disk fails.
 */
export class LocalMember {
  readonly #parts: ServedGroupParts;
  readonly #databasePeers: DatabasePeers;
  #identity: Identity | null = null;
  #host: GroupHost | null = null;
  /** Set whenever `#host` is. */
  #network: MemberNetwork | null = null;
  #storage: GroupStorage = IN_MEMORY;
  /** The disk error that has stopped this member; null if there is none. */
  #fault: BaristaError | null = null;
  readonly #outOfService = new SymptomTimer('unreadable');
  #cancelRetry: Cancel = () => undefined;
  #cancelCompaction: Cancel = () => undefined;
  /** True while the log of a former membership is being set aside. */
  #isLeaving = false;
  /** The copied or restored data on the disk; null if there is none. */
  #dormant: Dormant | null = null;
  /** The identity of a member whose group was superseded; null otherwise. `#identity` is then null. */
  #fenced: Fenced | null = null;

  constructor(parts: ServedGroupParts) {
    const { timers, limits: { silenceMs } = GROUP_LIMITS } = parts;
    this.#parts = parts;
    this.#databasePeers = new DatabasePeers({ network: () => this.peers, timers, silenceMs });
  }

  get identity(): Identity | null {
    return this.#identity;
  }

  get host(): GroupHost | null {
    return this.#host;
  }

  get fault(): BaristaError | null {
    return this.#fault;
  }

  get symptoms(): readonly Symptom[] {
    // A removed member has no clients in the group, and may still serve its store.
    if (this.#host === null || !this.#host.members.has(this.#host.self)) return [];
    const { databases, postgresSymptoms, clock } = this.#parts;
    if (this.#fault === null)
      return [...this.#host.symptoms, ...(databases?.symptoms ?? []), ...(postgresSymptoms?.() ?? [])];
    this.#outOfService.sample(true, clock.now());
    return this.#outOfService.symptoms;
  }

  get dormant(): Dormant | null {
    return this.#dormant;
  }

  get fenced(): Fenced | null {
    return this.#fenced;
  }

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

  resume({ id, newId, epoch, members, index, isCurrent }: ResumeRequest, done: Done<void>): void {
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
      const abandon = (error: BaristaError): void => this.#closeStorage(storage, () => failed(error));
      const start: Done<GroupRecords> = (compacted) => {
        if (!compacted.ok) return abandon(compacted.error);
        const records = resumedRecords(compacted.value, { epoch, members: membersOf(members), index });
        const kept: Done<void> = (outcome) => {
          if (!outcome.ok) return abandon(outcome.error);
          this.#startMember(identity, records, storage, true);
          log.info({ group: name }, `group ${name} resumes from the data of this replica`);
          done(outcome);
        };
        // The identity is written last, so that a crash leaves the data dormant.
        storage.begin(records, (begun) => (begun.ok ? disk.keep(identity, kept) : kept(begun)));
      };
      // The others receive a snapshot. A member whose databases have all its entries then needs no copy of them.
      const compacts = members.length > 0 || (isCurrent === true && compactionRefusal(found, this.#parts) === null);
      if (compacts) this.#cancelCompaction = compactLog(found, this.#parts, start);
      else start(succeed(found));
    });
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

  /** Transfers leadership, and shuts down. Calls `onStopped` before it closes the storage and the databases. */
  close(onStopped: () => void, done: () => void): void {
    const host = this.#host;
    const wasLeader = host?.isLeader === true;
    this.#cancelCompaction();
    this.#cancelRetry();
    host?.transferLeadership();
    this.#parts.timers.after(wasLeader ? 100 : 0, () => {
      host?.stop();
      this.#network?.close();
      onStopped();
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
      unserved: () => databases?.unserved ?? 0,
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
      transferLeadership: () => network.yieldForDatabases(),
      startedAt: { index: host.last.index, epoch: host.last.epoch },
      self: host.self,
      askOthers: (request, done) => this.#databasePeers.askOthers(host, request, done),
      copySql: (request, from, done) => this.#databasePeers.copyFromOthers(host, request, from, done),
      get sql() {
        return host.sql;
      },
      get applied() {
        return host.applied;
      },
    });
  }

  #onDiskFailure(error: BaristaError): void {
    const { log, name } = this.#parts;
    log.warn({ code: error.code }, `this member of group ${name} is out of service: ${error.message}`);
    if (this.#fault === null) this.#outOfService.end();
    this.#outOfService.sample(true, this.#parts.clock.now());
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

  rescue(host: GroupHost, { id, newId, index = 0 }: RescueRequest, done: Done<void>): void {
    const { disk, log, name } = this.#parts;
    const identity = this.#identity as Identity;
    if (identity.id === newId) return done(succeed(undefined));
    const refuse = (message: string, advice: string): void =>
      done(fail(new BaristaError('ERR_GROUP', message, { advice })));
    if (identity.id !== id)
      return refuse(`this member belongs to another group, ${identity.id}`, 'Run barista group status.');
    if (host.leader !== null && !this.revokedMembers().includes(host.leader))
      return refuse('the group has a leader, and needs no rescue', 'Run barista group status.');
    if (!host.members.has(host.self)) return refuse('this replica is no longer a member', 'Ask another member.');
    const refusal = compactionRefusal(host.records, this.#parts);
    if (refusal !== null) return done(fail(refusal));
    host.stop();
    const rescuedFrom = [...(identity.rescuedFrom ?? []), id];
    const continuesAfter = indexAfterLoss(host.last.index, index);
    const next = { ...identity, id: newId, rescuedFrom, isToBeAlone: true, continuesAfter };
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
  }

  #startAlone(
    { isToBeAlone: _, continuesAfter, ...identity }: Identity,
    found: GroupRecords,
    storage: GroupStorage,
    done: Done<void>,
  ): void {
    const { disk } = this.#parts;
    const failed = (error: BaristaError): void => {
      if (error.code !== 'ERR_CLOSED') this.#onDiskFailure(error);
      done(fail(error));
    };
    this.#storage = storage;
    this.#cancelCompaction = compactLog(found, this.#parts, (compacted) => {
      if (!compacted.ok) return failed(compacted.error);
      const index = continuesAfter ?? indexAfterLoss(compacted.value.snapshot.index, 0);
      const records = continued(compacted.value, index, found.state.epoch + 1, aloneIn(found, identity.number));
      const kept: Done<void> = (outcome) => {
        if (!outcome.ok) return failed(outcome.error);
        this.#startMember(identity, records, storage);
        done(outcome);
      };
      storage.begin(records, (begun) => (begun.ok && disk !== null ? disk.keep(identity, kept) : kept(begun)));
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
    this.#cancelCompaction();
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

  get peers(): MemberNetwork {
    assert(this.#network !== null, 'a member has a network');
    return this.#network;
  }

  revokedMembers(): readonly MemberNumber[] {
    return [...(this.#host?.members ?? [])]
      .filter(([, member]) => this.#parts.isRevoked?.(this.peers.addresses.resolve(member).replica) === true)
      .map(([number]) => number);
  }

  /** A member that was added after a restore learns of it from the others. If the write fails, it learns again after a restart. */
  learnLineage(identity: Identity, { generation = 0, ancestors = [] }: RaftRequest): void {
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
}

/** Stores nothing. After a restart, a replica without a data directory must rejoin as a new member. */
const IN_MEMORY: GroupStorage = {
  persist: (_batch, _state, done) => done(succeed(undefined)),
  begin: (_records, done) => done(succeed(undefined)),
  close: (done) => done(succeed(undefined)),
};
