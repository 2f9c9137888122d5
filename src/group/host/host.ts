import { concatBytes, utf8Length } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { isLeaderUnavailable, mayStillCommit } from '../../base/retry/failures.js';
import { RingMap } from '../../base/ring-map.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import { decodeCommand, encodeCommand, GROUP_VERSION, type Space, versionOfCommand } from '../machine/group-codec.js';
import { type Answer, FORGOTTEN, GroupState, type IndexedEvent, type StateLimits } from '../machine/group-state.js';
import type { ReadableNodes } from '../machine/nodes.js';
import { decodeSqlCommit, encodeSqlCommit, isSqlCommit, type SqlCommit } from '../machine/sql-commit.js';
import type { SqlState } from '../machine/sql-state.js';
import { type ElectionPolicy, RAFT } from '../raft/election-policy.js';
import type { Entry, MemberEntry, MemberNumber, Members, Position, SnapshotHead } from '../raft/entry.js';
import { type GroupRecords, MEMBER_LIMITS, Member, type MemberLimits } from '../raft/member.js';
import type { Message, SnapshotChunk } from '../raft/message.js';
import {
  forgottenError,
  type NodeReply,
  type NodeRequest,
  type ProposeRequest,
  type SqlReply,
  type SqlRequest,
  staleSqlReply,
} from './calls.js';
import { aliasOf, ClientNames } from './client-names.js';
import type { Events, WatchedNodes } from './events.js';
import { KeyExpiry } from './key-expiry.js';
import { readNodes } from './node-reads.js';
import type { GroupDatabases, GroupPeers, GroupStorage, SqlHandler } from './ports.js';
import { isReserved } from './reserved.js';
import { RunningClock } from './running-clock.js';
import { SessionTimers } from './session-timers.js';
import { StallTimer } from './stall-timer.js';
import { WatchRegistry } from './watch-registry.js';

export interface GroupLimits extends MemberLimits {
  /** The log is compacted once this many entries, or command bytes, follow the last snapshot. */
  readonly entriesKept: number;
  readonly bytesKept: number;
  /** The size limit of a snapshot chunk. */
  readonly chunkBytes: number;
  /** The most uncommitted proposals at one member. */
  readonly waitingMax: number;
  /** The liveness timeout for a member that is preparing a database copy, in milliseconds. */
  readonly silenceMs: number;
  /** Replaces limits of the state machine, at all members alike. */
  readonly state?: Partial<StateLimits>;
}

export const GROUP_LIMITS: GroupLimits = {
  ...MEMBER_LIMITS,
  entriesKept: 100_000,
  bytesKept: 64 * 1024 * 1024,
  chunkBytes: 1024 * 1024,
  waitingMax: 10_000,
  silenceMs: 5_000,
};

/** Reads are cheaper than commands, so this many times as many may wait. */
const READS_PER_COMMAND = 10;

/** The approximate size of an entry without its command. */
const ENTRY_BYTES = 100;

/** While a snapshot is being sent, the log may grow to this multiple of its usual limit. */
const SNAPSHOT_SEND_FACTOR = 4;

/** If more than this fraction of `bytesKept` is appended while a snapshot is encoded, a second snapshot is taken. */
const TAIL_SHARE = 1 / 8;

/** Deletes trigger a snapshot only after freeing this fraction of `bytesKept`. */
const FREED_SHARE = 1 / 8;

/** The delay before retrying a request that no leader accepted. */
const RETRY_MS = 20;

/**
 * The timeout of a forwarded request. By then a leader with a stalled disk has stepped down, and its successor can
 * answer.
 */
const LEADER_MS = 2_000;

/** Allocated once, because many attempts fail while a group has no leader. */
const NO_LEADER = noLeader();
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

/** Identifies a client's command across its attempts. */
type CommandName = Pick<ProposeRequest, 'client' | 'clientTime' | 'since' | 'user' | 'action'>;

interface Encoding {
  readonly index: number;
  readonly epoch: number;
  readonly bytes: number;
  readonly steps: Generator<void, Uint8Array, void>;
  /** True if it replaces a snapshot whose log tail grew too long. */
  readonly isSecond: boolean;
}

/**
 * Runs a member: steps the Raft core, persists its log, applies committed entries, and serves clients. Any member
 * accepts any request, and forwards it to the leader if necessary.
 */
export class GroupHost {
  readonly #parts: Omit<GroupHostParts, 'found'>;
  readonly #limits: GroupLimits;
  readonly #member: Member;
  readonly #state: GroupState;
  readonly #names = new ClientNames((client) => this.#state.ownerOf(client));
  readonly #sessions = new SessionTimers(() => this.#state.sessions());
  readonly #expiry: KeyExpiry;
  readonly #watches: WatchRegistry;
  readonly #stall: StallTimer;
  /** The highest version of the commands that this member's log has held. */
  #logVersion = 1;
  #applied: number;
  /** The snapshot that is sent to lagging followers. */
  #snapshot: Pick<GroupRecords, 'snapshot' | 'data'>;
  /**
   * The membership that this member started with. A joining member receives the log from its beginning, where the
   * leader may not be a member yet, and must still be able to respond to it.
   */
  readonly #initialMembers: Members;
  #chunks: Uint8Array[] = [];
  #bytesSince = 0;
  /** The largest size of the tree and the keys since the last snapshot began. */
  #nodeBytesPeak = 0;
  /** The snapshot being encoded; null if there is none. */
  #encoding: Encoding | null = null;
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
  /** The number of commands in flight that were forwarded to the leader. */
  #forwarded = 0;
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
    this.#snapshot = { snapshot: found.snapshot, data: found.data };
    this.#initialMembers = found.snapshot.members;
    this.#applied = found.snapshot.index;
    this.#appliedEpoch = found.snapshot.epoch;
    this.#restore(found.snapshot, found.data);
    parts.databases?.restore(this.#state.sql.databases(), this.#applied);
    this.#watches = new WatchRegistry(this.#applied, clock);
    this.#stall = new StallTimer(limits.electionMs, clock.now());
    this.#noteVersions(found.entries);
    this.#member = new Member({ self, order, random, limits, ...found, applied: this.#applied, now: clock.now() });
    this.#tick();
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
    return { ...this.#member.durableState, data: this.#snapshot.data };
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
   * Transfers leadership if this member has it. The default target is the most up-to-date voter, which spares the group
   * an election timeout after a clean shutdown. Returns false if there is no target.
   */
  transferLeadership(to: MemberNumber | null = null): boolean {
    const matches = [...(this.#member.matches ?? [])].filter(
      ([number]) =>
        this.members.get(number)?.part === 'voter' && this.#parts.peers.runsFewerServices?.(number) !== true,
    );
    const [best] = matches.sort(([, a], [, b]) => b - a);
    const next = to ?? best?.[0];
    if (next !== undefined) this.#step(() => this.#member.transferLeadership(next));
    return next !== undefined;
  }

  /** Processes Raft messages from a peer. */
  receive(from: MemberNumber, messages: readonly Message[]): void {
    this.#step((now) => {
      this.#member.isWaiting = this.#forwarded + this.#waiting.length > 0 || this.#watches.hasWaiters;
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
    let mayHaveRun = false;
    const receive: Done<Answer> = (outcome) => {
      // The client must not send the command with another `since`.
      const isUnknown = mayHaveRun && outcome.ok && outcome.value.isStale === true;
      done(isUnknown ? succeed({ index: outcome.value.index, result: FORGOTTEN }) : outcome);
    };
    this.#retry(timeoutMs, receive, (leftMs, answered) => {
      const attempted: Done<Answer> = (outcome) => {
        mayHaveRun ||= !outcome.ok;
        answered(outcome);
      };
      if (this.#member.isLeader) {
        const own = this.#underOwnName(command, name);
        if (!own.ok) return answered(own);
        const [renamed, ownName] = own.value;
        if (ownName === undefined || !this.#answersWithoutEntry(ownName, leftMs, answered))
          this.#proposeAsLeader(renamed, attempted);
        return;
      }
      this.#atLeader(answered, (leader) => {
        const forwarded: Done<Answer> = (outcome) => {
          this.#forwarded -= 1;
          if (!outcome.ok || outcome.value.isStale === true) return attempted(outcome);
          this.waitForApplied(outcome.value.index, (applied) => attempted(applied.ok ? outcome : applied), leftMs);
        };
        this.#forwarded += 1;
        this.#parts.peers.propose(leader, command, Math.min(leftMs, LEADER_MS), forwarded, name?.since);
      });
    });
  }

  /** Gives a user's command an alias, if its client ID belongs to another user. */
  #underOwnName(command: Uint8Array, name?: CommandName): Outcome<readonly [Uint8Array, CommandName | undefined]> {
    if (name?.user === undefined) return succeed([command, name]);
    // The owner may be among the entries of earlier leaders.
    if (this.#leaderEpoch !== this.#member.epoch) return fail(NO_LEADER);
    const client =
      name.action.kind === 'end' ? this.#sessionOf(name.client, name.user) : this.#names.claim(name.client, name.user);
    if (client === name.client) return succeed([command, name]);

    // Ephemeral nodes show the alias as a client ID.
    if (name.action.kind === 'open' && utf8Length(client) > DEFAULT_LIMITS.idBytesMax)
      return fail(new BaristaError('ERR_INVALID_ID', 'another user has this client ID', { advice: 'Choose another.' }));
    return succeed([encodeCommand({ ...decodeCommand(command), client }), { ...name, client }]);
  }

  /** A user without such a client means the session of another user, which the permissions on its nodes protect. */
  #sessionOf(client: string, user: string | undefined): string {
    const hasAlias = user !== undefined && this.#state.ownerOf(aliasOf(client, user)) !== undefined;
    return hasAlias ? this.#names.claim(client, user) : client;
  }

  /**
   * Keeps a command out of the log if `apply` might execute it a second time, because its client is evicted by then.
   * Returns false if the command may be proposed.
   */
  #answersWithoutEntry({ client, clientTime, since }: CommandName, timeoutMs: number, done: Done<Answer>): boolean {
    if (since === undefined) return false;
    const [state, waiting] = [this.#state, this.#proposed.size];
    const cached = state.answerTo(client, clientTime, this.#applied);
    if (cached !== null) done(succeed(cached));
    // An earlier attempt may be among the entries of earlier leaders.
    else if (this.#leaderEpoch !== this.#member.epoch) done(fail(NO_LEADER));
    else if (since > this.#applied) this.#refuseIfAhead(since, timeoutMs, staleAnswer, done);
    else if (state.mayHaveForgotten(client, since)) done(succeed(staleAnswer(this.#applied)));
    // It may also be among this leader's entries, which must be too few to evict its result.
    else if (waiting > 0 && waiting >= state.clientRoom) done(fail(overloaded(waiting)));
    else return false;
    return true;
  }

  /**
   * Handles a `since` beyond the applied index. Either this leader was deposed, and the request is retried, or the index
   * is from before a rescue. An entry below it would then execute the request, and its eviction would go unnoticed.
   */
  #refuseIfAhead<T>(since: number, timeoutMs: number, stale: (index: number) => T, done: Done<T>): void {
    this.confirm(timeoutMs, (confirmed) => {
      if (!confirmed.ok) done(confirmed);
      else done(since > this.#applied ? succeed(stale(this.#applied)) : fail(NO_LEADER));
    });
  }

  /** The read barrier: completes once this member has applied every write that was acknowledged before the call. */
  confirm(timeoutMs: number, done: Done<number>): void {
    this.#retry(timeoutMs, done, (leftMs, answered) => {
      const applied: Done<number> = (outcome) => {
        if (!outcome.ok) return answered(outcome);
        this.waitForApplied(outcome.value, (reached) => answered(reached.ok ? outcome : reached), leftMs);
      };
      if (this.#member.isLeader) return this.#confirmHere(applied);
      this.#atLeader(answered, (leader) => this.#parts.peers.confirm(leader, Math.min(leftMs, LEADER_MS), applied));
    });
  }

  /** Records a session heartbeat. */
  keepSession(client: string, timeoutMs: number, done: Done<void>, user?: string): void {
    this.#retry(timeoutMs, done, (leftMs, answered) => {
      if (!this.#member.isLeader) {
        return this.#atLeader(answered, (leader) =>
          this.#parts.peers.keep(leader, client, Math.min(leftMs, LEADER_MS), answered, user),
        );
      }
      // A deposed leader may still see a session that its successor has closed.
      this.#confirmHere((confirmed) => {
        if (!confirmed.ok) return answered(confirmed);
        const session = this.#sessionOf(client, user);
        if (!this.#state.hasSession(session)) {
          return answered(fail(new BaristaError('ERR_SESSION', 'the group has closed the session')));
        }
        answered(this.#sessions.keep(session, this.#parts.clock.now()) ? succeed(undefined) : fail(NO_LEADER));
      });
    });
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
    const { since = 0 } = request;
    let attempts = 0;
    let mayStillExecute = false;
    const nextAttempt = (): SqlRequest => (attempts++ === 0 ? request : { ...request, isAgain: true });
    const receive: Done<SqlReply> = (outcome) => {
      // The client must not send the request with another `since`. A `begin` changes nothing.
      if (outcome.ok && outcome.value.isStale === true && attempts > 1 && request.kind !== 'begin')
        return done(fail(forgottenError()));
      if (outcome.ok || outcome.error.code !== 'ERR_SQL_BUSY' || !mayStillExecute) return done(outcome);
      // This attempt has not started, but an earlier, unanswered one may still execute.
      done(
        fail(
          new BaristaError('ERR_OUTCOME', outcome.error.message, {
            cause: outcome.error,
            reason: outcome.error.reason,
          }),
        ),
      );
    };
    this.#retry(request.budgetMs, receive, (budgetMs, answered) => {
      // With a stalled disk the databases learn late that leadership is lost, and would execute changes in vain.
      const leads = this.#leaderEpoch !== null && this.#member.acceptsProposals;
      if (leads && since > this.#applied) return this.#refuseIfAhead(since, budgetMs, staleSqlReply, answered);
      if (leads) return here(nextAttempt(), answered);
      this.#atLeader(answered, (leader) => {
        this.#parts.peers.sql(leader, { ...nextAttempt(), budgetMs }, (outcome) => {
          mayStillExecute ||= !outcome.ok && mayStillCommit(outcome.error.code);
          answered(outcome);
        });
      });
    });
  }

  /** Serves a read from the leader's state, forwarding it if necessary. */
  readAtLeader(request: NodeRequest, done: Done<NodeReply>): void {
    this.#retry(request.budgetMs, done, (leftMs, answered) => {
      if (this.#member.hasCommittedInEpoch) return answered(this.read(request));
      const budgetMs = Math.min(leftMs, LEADER_MS);
      this.#atLeader(answered, (leader) => this.#parts.peers.read(leader, { ...request, budgetMs }, answered));
    });
  }

  #proposeAsLeader(command: Uint8Array, done: Done<Answer>): void {
    if (this.#proposed.size >= this.#limits.waitingMax) return done(fail(overloaded(this.#proposed.size)));
    if (versionOfCommand(command) === 1) return this.#append(command, done);
    // The group clock is known only after all entries of earlier leaders are applied.
    if (this.#leaderEpoch !== this.#member.epoch) return done(fail(NO_LEADER));
    if (!this.#mayUpgrade()) return done(fail(notUpgraded()));
    this.#append(this.#expiry.stamp(command, this.#parts.clock.now()), done);
  }

  /** True if commands of the newest version may enter the log. */
  #mayUpgrade(): boolean {
    const reads = (number: MemberNumber): boolean =>
      number === this.self || (this.#parts.peers.versionOf(number) ?? 1) >= GROUP_VERSION;
    return this.#state.version === GROUP_VERSION || [...this.members.keys()].every(reads);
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

  #atLeader<T>(done: Done<T>, ask: (leader: MemberEntry) => void): void {
    const leader = this.#member.leader === null ? undefined : this.members.get(this.#member.leader);
    if (leader === undefined || this.#member.leader === this.self) done(fail(NO_LEADER));
    else ask(leader);
  }

  /** Retries until the timeout, because a new leader may be elected at any moment. */
  #retry<T>(timeoutMs: number, done: Done<T>, attempt: (leftMs: number, answered: Done<T>) => void): void {
    const { clock, timers } = this.#parts;
    const until = clock.now() + timeoutMs;
    const tryOnce = (): void => {
      if (this.#stopped !== null) return done(fail(this.#stopped));
      this.#wake();
      let isAnswered = false;
      attempt(Math.max(Math.ceil(until - clock.now()), 1), (outcome) => {
        if (isAnswered) return;
        isAnswered = true;
        if (outcome.ok || !isLeaderUnavailable(outcome.error.code)) return done(outcome);
        if (this.#stopped !== null) return done(fail(this.#stopped));
        if (clock.now() + RETRY_MS >= until) done(fail(noLeader(outcome.error)));
        else timers.after(RETRY_MS, tryOnce);
      });
    };
    tryOnce();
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
    this.#compact();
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
    this.#bytesSince += command?.length ?? 0;
    this.#nodeBytesPeak = Math.max(this.#nodeBytesPeak, this.#state.nodeBytes);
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
    const expire = this.#expiry.takeCommand(now, this.#state.needsUpgrade && this.#mayUpgrade());
    if (expire !== null) this.#member.propose(expire);
  }

  #send(envelopes: readonly { readonly to: MemberNumber; readonly message: Message }[]): void {
    const byMember = new Map<MemberNumber, Message[]>();
    for (const { to, message } of envelopes) {
      const filled = message.kind === 'piece' ? this.#fill(to, message) : message;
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

  #fill(to: MemberNumber, chunk: SnapshotChunk): SnapshotChunk | null {
    const { snapshot, data } = this.#snapshot;
    if (this.members.get(to)?.part === 'witness') return chunk;
    if (snapshot.index !== chunk.snapshot.index) return null;
    const bytes = data.subarray(chunk.offset, chunk.offset + this.#limits.chunkBytes);
    return { ...chunk, bytes, isLast: chunk.offset + bytes.length === data.length };
  }

  #restore({ index }: SnapshotHead, data: Uint8Array): void {
    this.#lacksData = index > 0 && data.length === 0;
    if (data.length > 0) this.#state.restore(data, index);
    const now = this.#parts.clock.now();
    this.#sessions.restart(now);
    this.#expiry.synchronize(now);
  }

  /** Collects a snapshot chunk. After the last one it restores the state machine. */
  #receiveChunk({ snapshot, offset, bytes, isLast }: SnapshotChunk): void {
    if (offset === 0) this.#chunks = [];
    this.#chunks.push(bytes);
    if (!isLast) return;
    const data = concatBytes(this.#chunks);
    this.#chunks = [];
    this.#restore(snapshot, data);
    this.#parts.databases?.restore(this.#state.sql.databases(), snapshot.index);
    this.#snapshot = { snapshot, data };
    this.#bytesSince = 0;
    this.#nodeBytesPeak = 0;
    this.#encoding = null;
    this.#apply({ ...snapshot, command: null, members: null });
    this.#watches.restart(snapshot.index);
  }

  /**
   * Starts a snapshot once the log is about as large as the last snapshot, which amortizes the cost. It also starts one
   * when deletes have halved the data, to free their disk space.
   */
  #compact(): void {
    const { entriesKept, bytesKept } = this.#limits;
    const { snapshot, data } = this.#snapshot;
    const entries = this.#applied - snapshot.index;
    const bytes = this.#bytesSince + ENTRY_BYTES * entries;
    const { nodeBytes } = this.#state;
    const hasShrunk = this.#nodeBytesPeak - nodeBytes >= Math.max(nodeBytes, FREED_SHARE * bytesKept);
    const isDue = hasShrunk || ((entries >= entriesKept || bytes >= bytesKept) && bytes >= data.length);
    if (!isDue || this.#encoding !== null) return;
    if (this.#member.isSendingSnapshot && bytes < SNAPSHOT_SEND_FACTOR * Math.max(bytesKept, data.length)) return;
    this.#beginSnapshot(false);
  }

  #beginSnapshot(isSecond: boolean): void {
    this.#nodeBytesPeak = 0;
    this.#encoding = {
      index: this.#applied,
      epoch: this.#appliedEpoch,
      bytes: this.#bytesSince,
      steps: this.#state.encode(),
      isSecond,
    };
    this.#encode();
  }

  /** Encodes one step of the snapshot, and schedules the next behind pending input. */
  #encode(): void {
    const encoding = this.#encoding;
    if (encoding === null || this.#stopped !== null) return;
    const { done, value } = encoding.steps.next();
    if (done !== true) {
      this.#parts.timers.after(0, () => this.#encode());
      return;
    }
    const { databases } = this.#parts;
    if (databases === undefined) this.#installSnapshot(encoding, value);
    else databases.flush(encoding.index, encoding.epoch, () => this.#installSnapshot(encoding, value));
  }

  /** Compacts the log up to the encoded snapshot, unless one from the leader has replaced it meanwhile. */
  #installSnapshot(encoding: Encoding, value: Uint8Array): void {
    if (this.#encoding !== encoding || this.#stopped !== null) return;
    // The entries after a snapshot are rewritten with it, which blocks the log. The tail of a large database change
    // would take seconds.
    const isTailLong = this.#bytesSince - encoding.bytes > Math.max(TAIL_SHARE * this.#limits.bytesKept, value.length);
    if (isTailLong && !encoding.isSecond) return this.#beginSnapshot(true);
    this.#encoding = null;
    const compacted = this.#member.compact(encoding.index);
    if (compacted === null) return;
    this.#bytesSince -= encoding.bytes;
    this.#snapshot = { snapshot: compacted.snapshot, data: value };
    this.#store((storage) => storage.begin({ ...compacted, data: value }, (outcome) => void this.#isStored(outcome)));
  }
}

function isVisible({ space, path }: IndexedEvent): boolean {
  return !isReserved(space, path);
}

function noLeader(cause?: BaristaError): BaristaError {
  return new BaristaError('ERR_NO_MAJORITY', 'the group has no reachable leader', { cause });
}

function overloaded(waiting: number): BaristaError {
  return new BaristaError('ERR_OVERLOADED', `${waiting} commands are waiting to commit`);
}

function staleAnswer(index: number): Answer {
  return { index, result: FORGOTTEN, isStale: true };
}

function notUpgraded(): BaristaError {
  const message = 'expiring keys need Barista 0.2.0 or later on every member, and not all have reported that';
  return new BaristaError('ERR_GROUP', message, { advice: 'Nothing was changed. Upgrade and start all members.' });
}

/** Returns null for a malformed commit, which every member skips. */
function tryDecodeSqlCommit(command: Uint8Array): SqlCommit | null {
  try {
    return decodeSqlCommit(command);
  } catch {
    return null;
  }
}
