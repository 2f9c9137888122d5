import { BaristaError } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { RingMap } from '../../base/ring-map.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import { GROUP_VERSION, type Space, versionOfCommand } from '../machine/group-codec.js';
import { type Answer, GroupState, type IndexedEvent } from '../machine/group-state.js';
import type { ReadableNodes } from '../machine/nodes.js';
import { encodeSqlCommit, isSqlCommit, type SqlCommit, tryDecodeSqlCommit } from '../machine/sql-commit.js';
import type { SqlState } from '../machine/sql-state.js';
import { type ElectionPolicy, RAFT } from '../raft/election-policy.js';
import type { Entry, MemberNumber, Members, Position, SnapshotHead } from '../raft/entry.js';
import { Member } from '../raft/member.js';
import type { Message, SnapshotChunk } from '../raft/message.js';
import type { GroupRecords } from '../raft/records.js';
import { parseMember } from './address-book.js';
import type { NodeReply, NodeRequest, SqlReply, SqlRequest } from './calls.js';
import type { Events, WatchedNodes } from './events.js';
import { KeyExpiry } from './key-expiry.js';
import { type CommandName, LeaderRequests, NO_LEADER, overloaded } from './leader-requests.js';
import { GROUP_LIMITS, type GroupLimits } from './limits.js';
import { LogProgress } from './log-progress.js';
import { readNodes } from './node-reads.js';
import type { GroupDatabases, GroupPeers, GroupStorage, SqlHandler } from './ports.js';
import { isReserved } from './reserved.js';
import { RunningClock } from './running-clock.js';
import { SessionTimers } from './session-timers.js';
import { Snapshots } from './snapshots.js';
import { StallTimer } from './stall-timer.js';
import type { Symptom } from './symptoms.js';
import { WatchRegistry } from './watch-registry.js';

/** Reads are cheaper than commands, so this many times as many may wait. */
const READS_PER_COMMAND = 10;

const STALLED = new BaristaError('ERR_NO_MAJORITY', 'the member has no leader, or cannot apply its changes');

export interface GroupHostParts {
  readonly self: MemberNumber;
  readonly found: GroupRecords;
  readonly storage: GroupStorage;
  readonly peers: GroupPeers;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly order?: ElectionPolicy;
  readonly limits?: GroupLimits;
  /** Absent: this member stores no SQL databases. */
  readonly databases?: GroupDatabases;
  /** Called when a log write fails. The member has stopped. */
  readonly onBroken: (error: BaristaError) => void;
}

/** Why a group is not quiet: an open session, an expiring key, a member that does not agree or keep up, or recent activity. */
type AwakeReason = 'session' | 'ttl' | 'member' | 'activity';

/**
 * Runs a member: steps the Raft core, persists its log and applies committed entries. Any member accepts any request
 * of a client, and `LeaderRequests` forwards it to the leader if necessary.
 */
export class GroupHost {
  readonly #parts: Omit<GroupHostParts, 'found'>;
  readonly #limits: GroupLimits;
  readonly #member: Member;
  readonly #state: GroupState;
  readonly #sessions = new SessionTimers(() => this.#state.sessions());
  readonly #expiry: KeyExpiry;
  readonly #watches: WatchRegistry;
  readonly #stall: StallTimer;
  readonly #progress = new LogProgress();
  /** The target and the epoch of this member's last leadership transfer. */
  #transfer: { readonly to: MemberNumber; readonly epoch: number } | null = null;
  /** The highest version of the commands that this member's log has held. */
  #logVersion = 1;
  #applied: number;
  readonly #snapshots: Snapshots;
  readonly #requests: LeaderRequests;
  /**
   * The membership that this member started with. A joining member receives the log from its beginning, where the
   * leader may not be a member yet, and must still be able to respond to it.
   */
  readonly #initialMembers: Members;
  #isWorking = false;
  #isWorkDue = false;
  /** The error for all calls after this member has stopped; null while it runs. */
  #stopped: BaristaError | null = null;
  #cancelTick: Cancel = () => undefined;
  /** The uncommitted proposals of this leader, by log index. */
  readonly #proposed = new RingMap<{ readonly epoch: number; readonly done: Done<Answer> }>();
  readonly #reads = new RingMap<Done<number>>();
  #readNumber = 0;
  /** Callers that wait until the log is applied up to an index. */
  #waiting: { readonly index: number; readonly until: number; readonly done: Done<void> }[] = [];
  /** True if this member has received entries without their data. */
  #lacksData = false;
  #wasLeader = false;
  /** The start time of each flush in flight. */
  readonly #flushing: number[] = [];
  #flushMs = 0;
  #appliedEpoch: number;
  /** The epoch last reported to the databases as led by this member; null if it is not the leader. */
  #leaderEpoch: number | null = null;

  constructor({ found, ...parts }: GroupHostParts) {
    const { self, random, order = RAFT, limits = GROUP_LIMITS } = parts;
    const clock = new RunningClock(parts.clock, limits.electionMs / 4);
    this.#parts = { ...parts, clock };
    this.#limits = limits;
    this.#state = new GroupState((client) => this.#sessions.update(client, clock.now()), limits.state);
    this.#expiry = new KeyExpiry(this.#state);
    this.#initialMembers = found.snapshot.members;
    this.#applied = found.snapshot.index;
    this.#appliedEpoch = found.snapshot.epoch;
    this.#restore(found.snapshot, found.data);
    parts.databases?.restore(this.#state.sql.databases(), this.#applied);
    this.#watches = new WatchRegistry(this.#applied, clock);
    this.#stall = new StallTimer(limits.electionMs, clock.now());
    this.#noteVersions(found.entries);
    this.#member = new Member({ self, order, random, limits, ...found, applied: this.#applied, now: clock.now() });
    this.#snapshots = this.#openSnapshots(found);
    this.#requests = this.#openRequests();
    this.#tick();
  }

  #openSnapshots(found: GroupRecords): Snapshots {
    const { timers, databases } = this.#parts;
    return new Snapshots(found, {
      member: this.#member,
      state: this.#state,
      limits: this.#limits,
      timers,
      databases,
      applied: () => this.#applied,
      appliedEpoch: () => this.#appliedEpoch,
      isRunning: () => this.isRunning,
      store: (records) => this.#store((storage) => storage.begin(records, (outcome) => void this.#isStored(outcome))),
    });
  }

  #openRequests(): LeaderRequests {
    const { peers, clock, timers } = this.#parts;
    return new LeaderRequests({
      member: this.#member,
      state: this.#state,
      sessions: this.#sessions,
      peers,
      clock,
      timers,
      applied: () => this.#applied,
      leaderEpoch: () => this.#leaderEpoch,
      uncommitted: () => this.#proposed.size,
      stopped: () => this.#stopped,
      wake: () => this.#wake(),
      proposeAsLeader: (command, done) => this.#proposeAsLeader(command, done),
      confirmHere: (done) => this.#confirmHere(done),
      waitForApplied: (index, done, timeoutMs) => this.waitForApplied(index, done, timeoutMs),
      read: (request) => this.read(request),
    });
  }

  get self(): MemberNumber {
    return this.#member.self;
  }

  get members(): Members {
    return this.#member.members;
  }

  /**
   * True if this member is a witness, which stores no data. It may receive entries without data before the entry that
   * makes it one.
   */
  get isWitness(): boolean {
    return this.#lacksData || this.members.get(this.self)?.part === 'witness';
  }

  get leader(): MemberNumber | null {
    return this.#member.leader;
  }

  get isLeader(): boolean {
    return this.#member.hasCommittedInEpoch;
  }

  /** True while the group is idle, and its heartbeats are rare. */
  get isQuiet(): boolean {
    return this.#member.isQuiet;
  }

  /** Null unless this member leads a group that is awake. */
  get awakeReason(): AwakeReason | null {
    if (!this.isLeader || this.isQuiet) return null;
    return this.#quiescenceBlocker ?? (this.#member.isKeptAwakeByFollower ? 'member' : 'activity');
  }

  /** The reason why the group must not go quiet, even without requests; null if there is none. */
  get #quiescenceBlocker(): AwakeReason | null {
    // Only a leader ends sessions and expires keys, so their timeouts need the fast failover.
    if (this.#state.sessions().size > 0) return 'session';
    if (this.nodes('keys').nextExpiry !== undefined) return 'ttl';
    return this.#parts.peers.mayQuiesce === true ? null : 'member';
  }

  get symptoms(): readonly Symptom[] {
    return this.#progress.symptoms;
  }

  /** False once the member has stopped. */
  get isRunning(): boolean {
    return this.#stopped === null;
  }

  /** The last applied log index. */
  get applied(): number {
    return this.#applied;
  }

  /** The local nodes, which may be stale. Call `confirm` first for a linearizable read. */
  nodes(space: Space): ReadableNodes {
    return this.#state.nodes(space);
  }

  /** Encodes the state machine as it is at this call, in short steps. */
  encodeState(): Generator<void, Uint8Array, void> {
    return this.#state.encode();
  }

  /** Reads from this member's state. */
  read(request: NodeRequest): Outcome<NodeReply> {
    const clock = this.#expiry.clockAt(this.#parts.clock.now());
    return readNodes(this.nodes(request.space), request, this.#applied, clock);
  }

  /** The version that a member must read to receive this member's log and snapshot. */
  get requiredVersion(): number {
    return Math.max(this.#logVersion, this.#state.version);
  }

  /** The SQL part of the local state machine. */
  get sql(): Pick<SqlState, 'answerTo' | 'ownerOf' | 'mayHaveForgotten' | 'databases'> {
    return this.#state.sql;
  }

  /** At the leader: the match index of each follower. */
  get matches(): ReadonlyMap<MemberNumber, number> | null {
    return this.#member.matches;
  }

  /** At the leader: the milliseconds since each follower's last message. */
  get idleTimes(): ReadonlyMap<MemberNumber, number> {
    const now = this.#parts.clock.now();
    return new Map([...(this.#member.heardAt ?? [])].map(([number, heard]) => [number, Math.max(now - heard, 0)]));
  }

  /** The last position in the local log, which may be uncommitted. */
  get last(): Position {
    return this.#member.last;
  }

  /** The duration of the current or the last flush, whichever is longer, in milliseconds. */
  get flushMs(): number {
    const [oldest] = this.#flushing;
    return oldest === undefined ? this.#flushMs : Math.max(this.#parts.clock.now() - oldest, this.#flushMs);
  }

  /** The member's durable state. */
  get records(): GroupRecords {
    return { ...this.#member.durableState, data: this.#snapshots.data };
  }

  stop(error = new BaristaError('ERR_CLOSED', 'this member of the group has stopped')): void {
    if (this.#stopped !== null) return;
    this.#stopped = error;
    this.#cancelTick();
    this.#failProposals(error);
    for (const [read] of this.#reads.entries()) this.#readDone(read, null);
    for (const { done } of this.#waiting.splice(0)) done(fail(error));
    this.#watches.close(error);
  }

  /**
   * Transfers leadership if this member has it. The default target is the most up-to-date of the voters that can serve
   * the most databases, which spares the group an election timeout after a clean shutdown. `among` limits that choice.
   * Returns false if there is no target.
   */
  transferLeadership(to: MemberNumber | null = null, among?: readonly MemberNumber[]): boolean {
    const { epoch } = this.#member;
    const offered = [...(this.#member.matches ?? [])].filter(([number]) => among?.includes(number) !== false);
    const matches = offered.filter(
      ([number]) =>
        this.members.get(number)?.part === 'voter' && this.#parts.peers.runsFewerServices?.(number) !== true,
    );
    // Earlier releases do not report that they cannot serve, and must not be tried again beside one that can.
    const lateness = (number: MemberNumber): number =>
      number !== this.#transfer?.to ? 0 : this.#transfer.epoch === epoch ? -1 : 1;
    const unserved = (number: MemberNumber): number => this.#parts.peers.unservedAt?.(number) ?? 0;
    const [best] = matches.sort(
      ([one, a], [other, b]) => unserved(one) - unserved(other) || b - a || lateness(one) - lateness(other),
    );
    const next = to ?? best?.[0];
    if (next === undefined) return false;
    this.#transfer = { to: next, epoch };
    this.#step(() => this.#member.transferLeadership(next));
    return true;
  }

  /** Processes Raft messages from a peer. */
  receive(from: MemberNumber, messages: readonly Message[]): void {
    this.#step((now) => {
      this.#member.isWaiting = this.#requests.forwarded + this.#waiting.length > 0 || this.#watches.hasWaiters;
      for (const message of messages) {
        this.#stall.received(message);
        this.#member.receive(from, message, now);
      }
    });
  }

  /**
   * Proposes a command, and completes once this member has applied it. After a timeout the command may still commit; a
   * retry with the same client time is applied once. If `name` has a `since`, that also holds after the client is evicted.
   */
  propose(command: Uint8Array, timeoutMs: number, done: Done<Answer>, name?: CommandName): void {
    this.#requests.propose(command, timeoutMs, this.#progress.track(done), name);
  }

  /** The read barrier: completes once this member has applied every write that was acknowledged before the call. */
  confirm(timeoutMs: number, done: Done<number>): void {
    this.#requests.confirm(timeoutMs, done);
  }

  /** Records a session heartbeat. */
  keepSession(client: string, timeoutMs: number, done: Done<void>, user?: string): void {
    this.#requests.keepSession(client, timeoutMs, done, user);
  }

  /**
   * Replies with the events after an index, once there are some. With `requireLeader`, fails instead of waiting while this
   * member is stalled. Returns a function that cancels the watch.
   */
  watch(after: number, watched: WatchedNodes, done: Done<Events>, skip?: number, requireLeader = false): Cancel {
    if (this.#stopped === null) return this.#watches.watch(after, skip, watched, done, requireLeader);
    done(fail(this.#stopped));
    return () => undefined;
  }

  /** Proposes a membership change. Returns null if this member is not the leader, or another change is in progress. */
  proposeMembers(members: Members): number | null {
    let index: number | null = null;
    this.#step(() => {
      index = this.#member.proposeMembers(members)?.index ?? null;
    });
    return index;
  }

  /** Proposes a database change that this leader has executed. Completes once it is committed and applied. */
  commit(commit: SqlCommit, done: Done<number>): void {
    this.#append(encodeSqlCommit(commit), (outcome) => done(outcome.ok ? succeed(outcome.value.index) : outcome));
  }

  /** Runs an SQL request at the leader: through `here` if that is this member, and otherwise by forwarding it. */
  atLeader(request: SqlRequest, here: SqlHandler, done: Done<SqlReply>): void {
    this.#requests.sql(request, here, request.kind === 'read' ? done : this.#progress.track(done));
  }

  /** Serves a read from the leader's state, forwarding it if necessary. */
  readAtLeader(request: NodeRequest, done: Done<NodeReply>): void {
    this.#requests.read(request, done);
  }

  #proposeAsLeader(command: Uint8Array, done: Done<Answer>): void {
    if (this.#proposed.size >= this.#limits.waitingMax) return done(fail(overloaded(this.#proposed.size)));
    if (versionOfCommand(command) === 1) return this.#append(command, done);
    // The group clock is known only after all entries of earlier leaders are applied.
    if (this.#leaderEpoch !== this.#member.epoch) return done(fail(NO_LEADER));
    const awaited = this.#awaitedForUpgrade();
    if (awaited.length > 0) return done(fail(notUpgraded(awaited)));
    this.#append(this.#expiry.stamp(command, this.#parts.clock.now()), done);
  }

  /** The members that have not reported that they read commands of the newest version. Such commands wait for them. */
  #awaitedForUpgrade(): readonly string[] {
    if (this.#state.version === GROUP_VERSION) return [];
    return [...this.members]
      .filter(([number]) => number !== this.self && (this.#parts.peers.versionOf(number) ?? 1) < GROUP_VERSION)
      .map(([, member]) => parseMember(member).replica);
  }

  #noteVersions(entries: readonly Entry[]): void {
    for (const { command } of entries) {
      if (command !== null) this.#logVersion = Math.max(this.#logVersion, versionOfCommand(command));
    }
  }

  #append(command: Uint8Array, done: Done<Answer>): void {
    this.#step(() => {
      const position = this.#member.propose(command);
      if (position === null) done(fail(NO_LEADER));
      else this.#proposed.add(position.index, { epoch: position.epoch, done });
    });
  }

  #confirmHere(done: Done<number>): void {
    if (this.#reads.size >= READS_PER_COMMAND * this.#limits.waitingMax) {
      return done(fail(new BaristaError('ERR_OVERLOADED', `${this.#reads.size} reads are waiting for a quorum`)));
    }
    this.#step(() => {
      const read = ++this.#readNumber;
      if (this.#member.read(read)) this.#reads.add(read, done);
      else done(fail(NO_LEADER));
    });
  }

  #wake(): void {
    if (this.#member.isQuiet) this.#step(() => this.#member.wake());
    else this.#member.wake();
  }

  /** Completes once `index` is applied locally. On a removed or partitioned member that may never happen. */
  waitForApplied(index: number, done: Done<void>, timeoutMs = Number.POSITIVE_INFINITY): void {
    if (this.#stopped !== null) done(fail(this.#stopped));
    else if (this.#applied >= index) done(succeed(undefined));
    else {
      this.#waiting.push({ index, done, until: this.#parts.clock.now() + timeoutMs });
      if (this.#waiting.length === 1) this.#step(() => this.#member.requestCommitIndex());
    }
  }

  #tick(): void {
    if (this.#stopped !== null) return;
    this.#cancelTick = this.#parts.timers.after(this.#limits.heartbeatMs / 2, () => this.#tick());
    this.#step((now) => {
      this.#member.mayQuiesce = this.#quiescenceBlocker === null;
      this.#member.tick(now);
      this.#proposeTimeouts(now);
    });
    const isStalled = this.#stall.check(this.leader !== null, this.#applied, this.#parts.clock.now());
    this.#watches.setStall(isStalled ? STALLED : null);
    this.#progress.sample(this.leader !== null, this.#applied, this.last.index, this.#parts.clock.now());
    this.#watches.sweep();
    this.#expireWaiters();
  }

  /** Steps the Raft core. Steps of the same event loop turn share one batch. */
  #step(step: (now: number) => void): void {
    if (this.#stopped !== null) return;
    step(this.#parts.clock.now());
    if (this.#isWorkDue) return;
    this.#isWorkDue = true;
    this.#parts.timers.soon(() => {
      this.#isWorkDue = false;
      if (this.#stopped === null) this.#processBatches();
    });
  }

  #processBatches(): void {
    // A callback may step the core again.
    if (this.#isWorking) return;
    this.#isWorking = true;
    for (let batch = this.#member.take(); batch !== null && this.#stopped === null; batch = this.#member.take()) {
      const { number, send, responses, chunks, committed, reads, lostReads } = batch;
      this.#noteVersions(batch.entries);
      this.#send(send);
      for (const chunk of chunks) this.#receiveChunk(chunk);
      const { state } = this.#member;
      this.#flushing.push(this.#parts.clock.now());
      this.#store((storage) =>
        storage.persist(batch, state, (outcome) => {
          this.#flushMs = this.#parts.clock.now() - (this.#flushing.shift() as number);
          if (!this.#isStored(outcome)) return;
          this.#send(responses);
          this.#member.persisted(number);
          this.#processBatches();
        }),
      );
      this.#reportLeadership();
      for (const entry of committed) this.#apply(entry);
      this.#reportLeadership();
      this.#resolveWaiters();
      for (const { read, index } of reads) this.#readDone(read, index);
      for (const read of lostReads) this.#readDone(read, null);
    }
    this.#isWorking = false;
    this.#reportLeadership();
    if (this.#wasLeader && !this.#member.isLeader) this.#failProposals(NO_LEADER);
    this.#wasLeader = this.#member.isLeader;
    this.#snapshots.compactIfDue();
  }

  /** A leader may change databases only after it has applied all entries of earlier epochs. */
  #reportLeadership(): void {
    const { isLeader, epoch } = this.#member;
    const leaderEpoch = isLeader && this.#appliedEpoch === epoch ? epoch : null;
    if (leaderEpoch === this.#leaderEpoch) return;
    this.#leaderEpoch = leaderEpoch;
    if (leaderEpoch !== null) this.#sessions.restart(this.#parts.clock.now());
    this.#expiry.settle();
    this.#parts.databases?.lead(leaderEpoch);
  }

  /** Queues a disk write after this turn's messages have been sent, so that the followers write in parallel. */
  #store(write: (storage: GroupStorage) => void): void {
    this.#parts.timers.soon(() => {
      if (this.#stopped === null) write(this.#parts.storage);
    });
  }

  /** Stops the member if a log write has failed. */
  #isStored(outcome: Outcome<void>): boolean {
    if (this.#stopped !== null) return false;
    if (outcome.ok) return true;
    this.stop(new BaristaError('ERR_CLOSED', `this member is out of service: ${outcome.error.message}`));
    this.#parts.onBroken(outcome.error);
    return false;
  }

  #readDone(read: number, index: number | null): void {
    this.#reads.take(read)?.(index === null ? fail(NO_LEADER) : succeed(index));
  }

  #apply({ index, epoch, command }: Entry): void {
    this.#applied = index;
    this.#appliedEpoch = epoch;
    this.#snapshots.countEntry(command);
    let events: readonly IndexedEvent[] = [];
    // A witness receives commands without their bytes, up to the entry that removes it.
    if (command?.length === 0) this.#lacksData = true;
    if (command !== null && command.length > 0) {
      const applied = isSqlCommit(command) ? this.#applySql(index, epoch, command) : this.#state.apply(index, command);
      const answer = { index: applied.index, result: applied.result };
      events = applied.events;
      if (this.#state.version > 1 && versionOfCommand(command) > 1) this.#appliedTimestamp(epoch);
      const proposed = this.#proposed.take(index);
      proposed?.done(proposed.epoch === epoch ? succeed(answer) : fail(NO_LEADER));
    }
    this.#watches.applied(index, events.every(isVisible) ? events : events.filter(isVisible));
  }

  #appliedTimestamp(epoch: number): void {
    this.#expiry.settle();
    if (!this.#member.isLeader || epoch !== this.#member.epoch) this.#expiry.synchronize(this.#parts.clock.now());
  }

  #applySql(index: number, epoch: number, command: Uint8Array): ReturnType<GroupState['apply']> {
    const commit = tryDecodeSqlCommit(command);
    if (commit !== null) {
      this.#state.sql.apply(index, commit);
      this.#parts.databases?.apply(index, epoch, commit);
    }
    return { index, result: { kind: 'changed', nodes: [] }, events: [] };
  }

  /** Resolves waiters up to the applied index. */
  #resolveWaiters(): void {
    const due = this.#waiting.filter(({ index }) => index <= this.#applied);
    if (due.length === 0) return;
    this.#waiting = this.#waiting.filter(({ index }) => index > this.#applied);
    for (const { done } of due) done(succeed(undefined));
  }

  #expireWaiters(): void {
    const now = this.#parts.clock.now();
    const expired = this.#waiting.filter(({ until }) => until <= now);
    if (expired.length === 0) return;
    this.#waiting = this.#waiting.filter(({ until }) => until > now);
    for (const { done } of expired) done(fail(NO_LEADER));
  }

  /** Fails all pending proposals. They may still commit, and a retry is applied once. */
  #failProposals(error: BaristaError): void {
    const proposed = this.#proposed.entries();
    this.#proposed.clear();
    for (const [, { done }] of proposed) done(fail(error));
  }

  /** Proposes the entries that close timed-out sessions and remove expired keys. */
  #proposeTimeouts(now: number): void {
    if (this.#leaderEpoch !== this.#member.epoch || !this.#member.acceptsProposals) return;
    for (const end of this.#sessions.takeCommands(now)) this.#member.propose(end);
    // An `expire` command also switches the state to version 2, whose limits stop its growth.
    const expire = this.#expiry.takeCommand(now, this.#state.needsUpgrade && this.#awaitedForUpgrade().length === 0);
    if (expire !== null) this.#member.propose(expire);
  }

  #send(envelopes: readonly { readonly to: MemberNumber; readonly message: Message }[]): void {
    const byMember = new Map<MemberNumber, Message[]>();
    for (const { to, message } of envelopes) {
      const filled = message.kind === 'piece' ? this.#snapshots.fill(to, message) : message;
      if (filled === null) continue;
      const messages = byMember.get(to);
      if (messages === undefined) byMember.set(to, [filled]);
      else messages.push(filled);
    }
    for (const [to, messages] of byMember) {
      const member = this.members.get(to) ?? this.#member.membersBefore.get(to) ?? this.#initialMembers.get(to);
      this.#parts.peers.send(to, member ?? null, messages, this.requiredVersion);
    }
  }

  #restore({ index }: SnapshotHead, data: Uint8Array): void {
    this.#lacksData = index > 0 && data.length === 0;
    if (data.length > 0) this.#state.restore(data, index);
    const now = this.#parts.clock.now();
    this.#sessions.restart(now);
    this.#expiry.synchronize(now);
  }

  /** Collects a snapshot chunk. After the last one it restores the state machine. */
  #receiveChunk(chunk: SnapshotChunk): void {
    const data = this.#snapshots.collect(chunk);
    if (data === null) return;

    const { snapshot } = chunk;
    this.#restore(snapshot, data);
    this.#parts.databases?.restore(this.#state.sql.databases(), snapshot.index);
    this.#snapshots.replace(snapshot, data);
    this.#apply({ ...snapshot, command: null, members: null });
    this.#watches.restart(snapshot.index);
  }
}

function isVisible({ space, path }: IndexedEvent): boolean {
  return !isReserved(space, path);
}

function notUpgraded(awaited: readonly string[]): BaristaError {
  const message = `this write waits until ${awaited.join(', ')} can read it`;
  return new BaristaError('ERR_GROUP', message, {
    advice: 'Nothing was changed. Start each such member, and upgrade it if necessary.',
  });
}
