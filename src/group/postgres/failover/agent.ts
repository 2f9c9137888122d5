import { BaristaError } from '../../../base/errors.js';
import type { Log } from '../../../base/log.js';
import type { Done } from '../../../base/outcome.js';
import { backoffMs } from '../../../base/retry/backoff.js';
import { type ControllerParts, FailoverController } from './controller.js';
import type { DataStatus, GroupView, MemberState } from './ports.js';
import { areVotersSettled, FAILOVER_VERSION, type StoredRecord, vacate } from './record.js';
import { Standby } from './standby.js';
import { call, runTask, type Task } from './task.js';
import { configOf, type GateState, Term, type TermParts } from './term.js';
import { type History, isAscending } from './timeline.js';
import type { WriteWaits } from './write-waits.js';

/** The milliseconds between two calls of `Agent.tick`. */
export const TICK_MS = 50;
/** The milliseconds between two renewals of the lease. */
const RENEW_MS = 200;
/** The pause after a step that failed. It doubles with each further failure, up to the maximum. */
const RETRY_MS = 250;
const RETRY_MS_MAX = 8_000;
/** A standby is restarted after this many consecutive operations timed out. A primary resigns after the first. */
const STANDBY_TIMEOUTS_MAX = 3;

const FOREIGN_DATA =
  "its database is not the group's, as after a promotion or a restore by hand, and does not count in the election: start the other members";
const LOST_WAL =
  'it cannot replay all WAL that it has received, and does not count in the election: start the other members';

export interface AgentParts extends ControllerParts, TermParts {
  /** True if clients connect to the server directly, where their responses cannot be held. */
  readonly hasDirectClients: boolean;
  /** Ends all sessions with the primary, which has changed or has stopped serving. */
  readonly endSessions: () => void;
}

/**
 * The failover state machine of one member. It runs the member's PostgreSQL as the primary record demands, and takes
 * time, randomness, the group and the server as inputs. docs/internals/protocol/postgres.md has its rules.
 */
export class Agent {
  readonly #parts: AgentParts;
  readonly #log: Log;
  readonly #controller: FailoverController;
  readonly #standby: Standby;
  #view: GroupView | null = null;
  #record: StoredRecord | null = null;
  /** False until a quorum has confirmed the record. After a restart, the member first sees an old one. */
  #isSynced = false;
  /** The highest epoch that this member has seen, and since when. */
  #epoch = { number: 0, since: 0 };
  /** Null unless this process has promoted the server in the current epoch. */
  #term: Term | null = null;
  #renewedAt = Number.NEGATIVE_INFINITY;
  #isWorking = false;
  #failure: { readonly error: BaristaError; readonly count: number; readonly until: number } | null = null;
  /** The operator's requests that wait for the running step. */
  readonly #requests: { readonly task: () => Task<void>; readonly done: Done<void> }[] = [];
  #isStopped = false;

  constructor(parts: AgentParts) {
    this.#parts = parts;
    this.#log = parts.log;
    this.#controller = new FailoverController(parts);
    this.#standby = new Standby(parts);
  }

  get view(): GroupView | null {
    return this.#view;
  }

  get record(): StoredRecord | null {
    return this.#record;
  }

  /** The highest epoch that this member has seen. */
  get epoch(): number {
    return this.#epoch.number;
  }

  /** True if the server is the primary of the current epoch, and accepts standbys. */
  get isPrimary(): boolean {
    return this.#term !== null && this.#record?.isReady === true && this.#parts.server.role === 'primary';
  }

  /** Whether responses of the primary at this member may reach clients. */
  get gate(): GateState {
    return this.#term !== null && this.isPrimary && !this.#isStopped ? this.#term.gate : 'lost';
  }

  /** Null unless the server is the primary. */
  get writes(): WriteWaits | null {
    return this.#term?.writes ?? null;
  }

  /** True if the server is a standby that clients may read. */
  get isStreaming(): boolean {
    return this.#standby.isStreaming;
  }

  state(): MemberState {
    const { server, port } = this.#parts;
    const { position, behind } = this.#standby;
    const { fault } = server;
    const role =
      this.#term !== null && this.#admits() && this.#term.hasOpened && fault === null
        ? 'serves'
        : this.isPrimary
          ? 'leads'
          : this.isStreaming
            ? 'follows'
            : 'prepares';
    const dataStatus =
      this.#view === null || !this.#isSynced ? null : this.#standby.dataStatusIn(this.#record, this.#view);
    const former = dataStatus?.counts === false ? dataStatus.floor : undefined;
    const isForeign = this.#isForeign();
    const problem = this.#problem(isForeign);
    return {
      port,
      epoch: this.#epoch.number,
      role,
      version: FAILOVER_VERSION,
      hasData: server.hasData,
      ...(position === null ? {} : { position }),
      ...(former === undefined ? {} : { formerPosition: former }),
      ...(behind === null || role !== 'follows' ? {} : { behind }),
      ...(this.#record?.isPaused === true ? { isPaused: true } : {}),
      ...(problem === null ? {} : { problem }),
      ...(role === 'serves' && this.#record !== null ? { voters: reportedVoters(this.#record) } : {}),
      ...(isForeign ? { isForeign } : {}),
      ...(this.#term === null ? {} : { flushed: this.#term.flushed }),
      ...(fault === null ? {} : { fault: fault.message, lacksSpace: fault.kind === 'space' }),
    };
  }

  /** True if the member has data, but not the group's. During an adoption that is expected of all members. */
  #isForeign(): boolean {
    const [record, view] = [this.#record, this.#view];
    if (!this.#isSynced || view === null || record?.isFounded !== true || record.adopter !== undefined) return false;
    return this.#parts.server.hasData && this.#standby.dataStatusIn(record, view) === null;
  }

  #problem(isForeign: boolean): string | null {
    const failure = this.#failure;
    const isFailing = failure !== null && failure.count > 1 && failure.error.code !== 'ERR_NO_MAJORITY';
    const problems = [
      this.#parts.server.fault?.message ?? null,
      isForeign && this.#record?.isReady === false ? FOREIGN_DATA : null,
      this.#standby.hasLostWal && this.#record?.isReady === false ? LOST_WAL : null,
      this.#standby.isRebuildDue ? 'its database must be copied again, which waits for barista postgres resume' : null,
      this.#controller.problem,
      isFailing ? failure.error.message : this.#standby.rebuildFailure,
    ];
    return problems.filter((problem) => problem !== null).join('; ') || null;
  }

  /**
   * Holds all responses until a quorum stores the WAL written so far. It covers commits that did not wait for the
   * standbys.
   */
  hold(): void {
    this.#term?.hold();
  }

  /** Advances the member. Call it every `TICK_MS`. */
  tick(): void {
    if (this.#isStopped) return;
    this.#observe();
    if (this.#view !== null) this.#controller.tick(this.#view, this.#record, this.state());
    this.#renewLease();
    this.poll();
  }

  /** Starts the next step unless one is running. Calling it between ticks reopens a held gate sooner. */
  poll(): void {
    const { server, clock } = this.#parts;
    server.admit(this.#admits());
    if (this.#isWorking) return;
    const request = this.#requests.shift();
    const view = this.#view;
    const isIdle = this.#isStopped || view === null || clock.now() < (this.#failure?.until ?? 0);
    const task = request?.task() ?? (isIdle ? null : this.#step(view));
    if (task === null) return;
    this.#isWorking = true;
    runTask(task, (outcome) => {
      this.#isWorking = false;
      if (request !== undefined) request.done(outcome);
      else if (outcome.ok) this.#failure = null;
      else this.#failed(outcome.error);
      if (this.#requests.length > 0) this.poll();
    });
  }

  /** True if clients may use the direct port. A hold does not end their sessions; an expired lease does. */
  #admits(): boolean {
    const [term, record] = [this.#term, this.#record];
    if (this.#isStopped || record === null) return false;
    if (term === null) return this.#standby.hasStreamed && record.primary !== this.#view?.self;
    return this.isPrimary && term.hasLease && record.established === term.epoch && term.hasSkippedXids;
  }

  /** Restarts the server in place. A primary stays the primary. */
  restart(done: Done<void>): void {
    this.#requests.push({ task: () => this.#restart(), done });
    this.poll();
  }

  /** Stops the server permanently. A primary first sends its WAL to the standbys, and then resigns. */
  stop(done: Done<void>): void {
    // A copy may take hours.
    if (this.#term === null) this.#standby.fence();
    this.#requests.push({ task: () => this.#stop(), done });
    this.#isStopped ||= this.#term === null;
    this.poll();
  }

  #failed(error: BaristaError): void {
    const last = this.#failure;
    const count = last?.error.code === error.code ? last.count + 1 : 1;
    // A request to the group has waited already, and is due again as soon as there is a quorum.
    const pauseMs = error.code === 'ERR_NO_MAJORITY' ? 0 : backoffMs(RETRY_MS, count - 1, RETRY_MS_MAX);
    this.#failure = { error, count, until: this.#parts.clock.now() + pauseMs };
    // The group reports a lost quorum itself.
    if (error.code === 'ERR_NO_MAJORITY' || last?.error.message === error.message || this.#isStopped) return;
    this.#log.warn({}, `PostgreSQL: ${error.message}`);
  }

  /** Reads the record. A new epoch fences off the former primary before anything else happens. */
  #observe(): void {
    const { group, clock } = this.#parts;
    const [before, view] = [this.#view, group.view()];
    this.#view = view;
    // After a rescue the record may be older than the one that this member has seen.
    if (view?.id !== before?.id || view?.self !== before?.self) {
      this.#isSynced = false;
      this.#enterEpoch(0, clock.now());
    }
    const record = view === null ? null : group.read();
    // A member that reopens its log applies old records again.
    if (this.#isSynced && (record?.epoch ?? 0) < this.#epoch.number) this.#isSynced = false;
    else this.#record = record;
    if (record !== null && record.epoch > this.#epoch.number) this.#enterEpoch(record.epoch, clock.now());
  }

  #enterEpoch(number: number, since: number): void {
    this.#epoch = { number, since };
    this.#failure = null;
    this.#standby.forgetFailures();
    this.#standby.fence();
    this.#endTerm();
  }

  #endTerm(): void {
    if (this.#term !== null) this.#parts.server.admit(false);
    this.#term = null;
    this.#parts.endSessions();
  }

  #renewLease(): void {
    const { group, clock } = this.#parts;
    const [term, askedAt] = [this.#term, clock.now()];
    if (term === null || askedAt < this.#renewedAt + RENEW_MS) return;
    this.#renewedAt = askedAt;
    if (term.isIsolated) this.#parts.endSessions();
    group.confirm((outcome) => {
      if (!outcome.ok) return;
      this.#observe();
      if (this.#term === term && this.#isSynced) term.renew(askedAt);
    });
  }

  /** Waits until the record is current. Returns false if its epoch is no longer `epoch`. */
  *#confirm(epoch: number): Task<boolean> {
    const before = this.#view;
    yield* call<void>((done) => this.#parts.group.confirm(done));
    this.#observe();
    if (before?.id !== this.#view?.id || before?.self !== this.#view?.self) return false;
    this.#isSynced = (this.#record?.epoch ?? 0) === this.#epoch.number;
    return this.#epoch.number === epoch;
  }

  *#step(view: GroupView): Task<void> {
    const { server, hasDirectClients } = this.#parts;
    const record = this.#record;
    // A driver that is given several hosts tries the next one only if this one refuses the connection.
    if (hasDirectClients && this.#term?.isIsolated === true) this.#endTerm();
    if (server.role === 'primary' && this.#term === null)
      return yield* call<void>((done) => server.stop('immediate', done));
    if (view.hasFault) return;
    if (!this.#isSynced) return void (yield* this.#confirm(0));
    try {
      if (server.fault?.kind === 'socket') yield* this.#restart();
      else if (record === null) yield* this.#standby.locate(null, view);
      else if (record.adopter === view.self && this.#standby.dataStatusIn(record, view) === null)
        yield* this.#adopt(record, view);
      else if (record.primary !== view.self) yield* this.#standby.step(record, view);
      else if (this.#term !== null && server.role === 'primary') yield* this.#serve(this.#term, record, view);
      // A primary whose server or process has restarted does not continue: its data may no longer be the most recent.
      else if (this.#term !== null || record.isReady) yield* this.#resign();
      else yield* this.#promote(record, view);
    } catch (thrown) {
      if (thrown instanceof BaristaError && thrown.code === 'ERR_TIMEOUT') yield* this.#recoverFromHang();
      throw thrown;
    }
  }

  *#recoverFromHang(): Task<void> {
    const timeouts = this.#failure?.error.code === 'ERR_TIMEOUT' ? this.#failure.count + 1 : 1;
    const isElected = this.#record?.primary === this.#view?.self;
    if (this.#record?.isPaused === true || (!isElected && timeouts < STANDBY_TIMEOUTS_MAX)) return;
    this.#log.warn({}, 'PostgreSQL does not respond: stopping it');
    try {
      if (isElected) yield* this.#resign();
    } finally {
      yield* call<void>((done) => this.#parts.server.stop('immediate', done));
    }
  }

  *#adopt({ generation }: StoredRecord, { id, self }: GroupView): Task<void> {
    const { server } = this.#parts;
    yield* call<void>((done) => server.stop('immediate', done));
    yield* call<void>((done) => server.adopt({ followed: 1, counts: true, generation, group: id, member: self }, done));
    this.#log.info({}, 'the group adopts the database of this member');
  }

  *#promote(record: StoredRecord, view: GroupView): Task<void> {
    const { group, server, clock } = this.#parts;
    const { epoch } = record;
    const { since } = this.#epoch;
    const owner = { counts: true, generation: record.generation, group: view.id, member: view.self };
    const config = configOf(record, view);
    if (!record.isFounded) {
      // This also cancels a write in flight by which an earlier process announces the database that it created.
      if (!(yield* call<boolean>((done) => group.write(record, record, done)))) return;
      yield* call<void>((done) => server.stop('immediate', done));
      yield* call<void>((done) => server.create({ ...owner, followed: 1 }, done));
      const system = yield* call<string>((done) => server.startPrimary(config, done));
      server.save({ ...owner, followed: 1, role: 'primary' });
      if (this.#epoch.number === epoch) this.#term = new Term(this.#parts, { epoch, since, history: [], system });
      // Scripts wait for "leads PostgreSQL" in the log, here and after a promotion.
      return this.#log.info({}, 'this member has created the database, and leads PostgreSQL');
    }
    const replayed = yield* this.#standby.locate(record, view);
    const { position, isFailing } = this.#standby;
    const canStart = !isFailing && (this.#standby.dataStatusIn(record, view)?.followed ?? 0) > 0;
    if (replayed === null && canStart) return;
    if (replayed === null || position === null || position.timeline >= epoch) return yield* this.#resign();
    // A member that was partitioned sees past epochs first, and must not act on them.
    if (!(yield* this.#confirm(epoch))) return;
    const begun = clock.now();
    server.save({ ...(server.dataStatus as DataStatus), role: 'candidate' });
    let history: History;
    try {
      history = yield* call<History>((done) => server.promote(config, done));
      if (!isAscending(history, epoch))
        throw new BaristaError('ERR_CORRUPT', `the history of timeline ${epoch} is invalid`);
    } catch (thrown) {
      yield* call<void>((done) => server.stop('immediate', done));
      yield* this.#resign();
      throw thrown;
    }
    server.save({ ...owner, followed: epoch, floor: { timeline: epoch, lsn: 0 }, role: 'primary' });
    if (this.#epoch.number !== epoch) return;
    this.#term = new Term(this.#parts, { epoch, since, history, system: replayed.system ?? undefined });
    this.#log.info({ ms: Math.round(clock.now() - begun) }, 'this member leads PostgreSQL');
  }

  *#serve(term: Term, record: StoredRecord, view: GroupView): Task<void> {
    if (record.switchTo === undefined || !record.isReady) return yield* term.step(record, view);
    this.#log.info({ member: record.switchTo }, 'switchover: demoting the PostgreSQL primary at this member');
    yield* this.#demote();
  }

  /** Stops the primary after the standbys have all its WAL, so that it can follow its successor without a rebuild. */
  *#demote(): Task<void> {
    const { server } = this.#parts;
    yield* call<void>((done) => server.checkpoint(done));
    this.#parts.endSessions();
    yield* call<void>((done) => server.stop('fast', done));
    yield* this.#resign();
  }

  /** Starts an election without waiting for a timeout. */
  *#resign(): Task<void> {
    const { group, server } = this.#parts;
    this.#observe();
    const record = this.#record;
    if (record === null || record.primary !== this.#view?.self) return;
    this.#endTerm();
    yield* call<boolean>((done) => group.write(record, vacate(record, server.role !== 'primary'), done));
  }

  *#restart(): Task<void> {
    const { server } = this.#parts;
    const [term, record, view] = [this.#term, this.#record, this.#view];
    if (term === null || record === null || view === null)
      return yield* call<void>((done) => server.stop('fast', done));
    yield* call<void>((done) => server.checkpoint(done));
    term.restarted();
    this.#parts.endSessions();
    yield* call<void>((done) => server.stop('fast', done));
    if (this.#term === term) yield* call<string>((done) => server.startPrimary(configOf(record, view), done));
  }

  *#stop(): Task<void> {
    try {
      if (this.isPrimary) yield* this.#demote();
    } finally {
      this.#isStopped = true;
      this.#endTerm();
      yield* call<void>((done) => this.#parts.server.stop('fast', done));
    }
  }
}

/** An even number of voters survives the loss of half of them only once it is settled. */
function reportedVoters(record: StoredRecord): readonly number[] {
  return record.voters.length % 2 === 1 || areVotersSettled(record) ? record.voters : [];
}
