import type { Address } from '../base/address.js';
import { BaristaError, type ErrorCode } from '../base/errors.js';
import { incarnationOf, type Origin, type ReplicaId } from '../base/ids.js';
import { ORIGINS_MAX } from '../base/limits.js';
import { type Done, fail, type Outcome, type Refused, succeed } from '../base/outcome.js';
import { isUnreachable } from '../base/retry/failures.js';
import type { Cancel, Clock, Timers } from '../base/time.js';
import type { OneWay, Progress } from '../bayou/admin-messages.js';
import type { DeferredPull, Drift, Integrated, News, PullBatch, PullRequest, Rejoin } from '../bayou/messages.js';
import type { ImportConnection, PeerConnection } from '../bayou/ports.js';
import { pullAhead, standsFor } from '../bayou/pull-ahead.js';
import { VersionVector } from '../bayou/write.js';
import { Deferred } from './loop/deferred.js';
import { FailureLog } from './loop/failure-log.js';
import { Pace } from './loop/pace.js';
import { Notifier } from './notifier.js';
import type { PullCounts } from './observation.js';
import type { DriverSettings } from './settings.js';

/** Failures to pull that end within this time, in milliseconds, are not logged. */
const TOLD_AFTER_MS = 2_000;
/** A peer that pulled or pushed within this time, in milliseconds, counts as present. */
const HEARD_MS = 60_000;
/** The interval between pushes to a peer that cannot pull, in milliseconds, if there is nothing new. */
const BRING_MS = 20_000;
/** The pause after a pull that found nothing, as a multiple of its duration, and the longest pause in milliseconds. */
const IDLE_FACTOR = 20;
const IDLE_MS_MAX = 8_000;
/** The interval between attempts to reach a peer that pushes its writes by itself, in milliseconds. */
const UNREACHED_MS = 20_000;

/** The connection of a link that never pulls by itself. */
export const NO_CONNECTION: PeerConnection<never> = {
  pull: (_request, _timeoutMs, done) => done(fail(new BaristaError('ERR_NOT_LINKED', 'there is no link'))),
  news: (_news, _timeoutMs, done) => done(fail(new BaristaError('ERR_NOT_LINKED', 'there is no link'))),
  close: () => undefined,
};

/** The calls of a link to the replica that it belongs to. */
export interface LinkSteps<Op> {
  /** Answers once the claims of the request are durable. */
  nextPull(peer: ReplicaId, how: PullManner, done: Done<PullRequest>): void;
  /** The approximate size of the batch, counted as for `PullRequest.bytesMax`. */
  bytesOf(batch: PullBatch<Op>): number;
  /** Reports that `ahead` was requested before the answer to `request` was taken. */
  askedAhead(ahead: PullRequest, request: PullRequest): void;
  /** Answers once the next step may begin. */
  integrate(
    peer: ReplicaId,
    request: PullRequest,
    batch: PullBatch<Op>,
    done: Done<Integrated | DeferredPull | Refused | Rejoin>,
  ): void;
  interrupted(peer: ReplicaId): void;
  /** Reports that pulls from `peer` have failed for some time: when that begins, and at intervals. */
  failing(peer: ReplicaId, error: BaristaError): void;
  /** Reports the end of failures that were reported, and how long they lasted. */
  recovered(peer: ReplicaId, lastedMs: number): void;
  /** Pushes everything that the replica holds to the peer, through calls of this side. */
  bring(connection: ImportConnection<Op>, done: Done<void>): void;
  /**
   * Reports that a peer refused `request`, because this replica was retired, or that the peer cannot accept the writes
   * of this incarnation.
   */
  rejoin(peer: ReplicaId, request: PullRequest): void;
  /** Reports that a peer refused `request`, because this replica runs on a copy, or on an older state, of its data. */
  copied(request: PullRequest, error: BaristaError): void;
  /** Reports once that the pull from `peer` waits for the wall clock to catch up. */
  deferred(peer: ReplicaId, drift: Drift): void;
  /** Reports that the pull from `peer` no longer waits. */
  released(peer: ReplicaId): void;
  /** Reports that a pull has ended, well or not, and that its callers were answered. */
  pullEnded(): void;
  /**
   * The next notice for a peer, or null if there is nothing to say. `known` are the writes that the peer knows of, and
   * `named` the replicas that it believes this replica notifies.
   */
  nextNews(peer: ReplicaId, known: VersionVector, named: readonly ReplicaId[], done: Done<News | null>): void;
  /** Reports that a peer could not be notified. */
  newsFailed(peer: ReplicaId): void;
}

export interface PullManner {
  readonly bytesMax: number;
  /** True in the middle of a transfer. Stability reports are requested only at its beginning. */
  readonly goesOn: boolean;
}

interface Detour<Op> {
  readonly way: PeerConnection<Op>;
  /** True if the peer itself answers, and not a bundle. */
  readonly isLive: boolean;
}

interface Answer<Op> {
  readonly outcome: Outcome<PullBatch<Op>>;
  readonly askedAt: number;
  readonly at: number;
}

interface AskedAhead<Op> {
  readonly request: PullRequest;
  readonly answer: Deferred<Answer<Op>>;
  /** The number of the batch that the answer must follow, if it was requested before that batch arrived; else null. */
  readonly follows: number | null;
}

/** A neighbour, and the pulls from it. At most one pull runs at a time, batch after batch until nothing is left. */
export class Link<Op> {
  readonly peer: ReplicaId;
  readonly address: Address;
  readonly #connection: PeerConnection<Op>;
  readonly #steps: LinkSteps<Op>;
  readonly #settings: DriverSettings;
  readonly #timers: Timers;
  readonly #clock: Clock;
  readonly #notifier: Notifier;
  #lastError: ErrorCode | null = null;
  readonly #failures = new FailureLog(TOLD_AFTER_MS);
  /** True if the last pull over the connection brought something or found nothing left. */
  #works = false;
  /** When the peer last pulled over a connection of its own; null if it never did. */
  #askedAt: number | null = null;
  /** When the peer last pushed its writes; null if it never did. */
  #broughtAt: number | null = null;
  /** The connection through which writes are pushed to a peer that cannot pull; null if it can. */
  #outward: ImportConnection<Op> | null = null;
  /** When writes were last pushed. */
  #carriedAt = 0;
  /** Callers that arrived during a push, and may want writes that came after it began; null if no push is under way. */
  #carriedNext: Done<void>[] | null = null;
  /** The write, too far ahead of the wall clock, that the pull waits for; null if it does not wait. */
  #drift: Drift | null = null;
  /** True if the last batch could not be used, or only in part, or if a failing disk kept it from arriving. */
  #unusable = false;
  /** The latest incarnation under which the peer has spoken. */
  #incarnation = 0;
  /** When the pull under way began, in milliseconds. */
  #begunAt = 0;
  /** The number of writes and snapshot entries that the pull under way has taken. */
  #taken = 0;
  /** The approximate number that it will take in all; null if it has only one batch. */
  #total: number | null = null;
  /** Callers whose pull is under way. */
  #callers: Done<void>[] = [];
  /** Callers that arrived later. The pull under way may be past what they want, so they get the next one. */
  #waiting: Done<void>[] = [];
  /** Callers whose pull uses another connection. Each gets a pull of its own. */
  #detours: (Detour<Op> & { readonly done: Done<void> })[] = [];
  /** The other connection that the pull under way uses; null if it uses the link's own. */
  #detour: Detour<Op> | null = null;
  /** Writes that the peer has announced, and the replica lacked, since the pull under way began. */
  #announced: VersionVector | null = null;
  /**
   * Writes that the peer had announced when the pull under way began. That pull brings them, if the peer told the
   * truth.
   */
  #expected: VersionVector | null = null;
  #held: readonly [Origin, VersionVector] | null = null;
  readonly #pace: Pace;
  /** The answers to requests that were sent before their content was known: those after the next answer. */
  #following: Deferred<Answer<Op>>[] = [];
  /** Identifies the pull under way, so that answers to an earlier one are ignored; null if there is none. */
  #turn: object | null = null;
  /**
   * The peer's next request, if it follows from the last batch that the peer was sent, and the number of that batch.
   */
  #served: { readonly request: PullRequest; readonly number: number } | null = null;
  #lastNumber: number;
  #cancelTimer: Cancel | null = null;
  #closed = false;
  readonly #counts = { ended: 0, failed: 0, writes: 0 };
  /** When the replica last held everything that the peer had; null if it never did. */
  #currentAt: number | null = null;

  constructor(
    peer: ReplicaId,
    address: Address,
    connection: PeerConnection<Op>,
    steps: LinkSteps<Op>,
    settings: DriverSettings,
    timers: Timers,
    clock: Clock,
  ) {
    this.peer = peer;
    this.address = address;
    this.#connection = connection;
    this.#steps = steps;
    this.#settings = settings;
    this.#timers = timers;
    this.#clock = clock;
    this.#pace = new Pace(settings.batchBytesMax);
    // Numbers begin above those of an earlier process.
    this.#lastNumber = clock.now();
    this.#notifier = new Notifier({
      nextNews: (known, named, done) => steps.nextNews(peer, known, named, done),
      send: (news, done) => {
        if (this.#outward === null) connection.news(news, settings.pullTimeoutMs, done);
        else this.#bring(done);
      },
      failed: () => steps.newsFailed(peer),
    });
    if (settings.antiEntropyMs !== null) this.#pullPeriodically(settings.antiEntropyMs);
  }

  /** The error code of the last pull; null if it succeeded, none was tried, or the peer pushes its writes by itself. */
  get lastError(): ErrorCode | null {
    return this.oneWay === 'in' ? null : this.#lastError;
  }

  /** True if the last pull over the connection brought something or found nothing left. */
  get works(): boolean {
    return this.#works;
  }

  /** The side that carries the writes of both; null if each side pulls, or if that is not known yet. */
  get oneWay(): OneWay | null {
    if (this.#outward !== null) return 'out';
    const isUnreached = this.#lastError !== null && isUnreachable(this.#lastError);
    return isUnreached && this.#isRecent(this.#askedAt) && this.#isRecent(this.#broughtAt) ? 'in' : null;
  }

  /**
   * The full request that `{ ahead: true }` of the peer stands for, and the number of the batch that it follows; null
   * if nothing follows.
   */
  following(request: PullRequest): { readonly request: PullRequest; readonly number: number } | null {
    const { from, life, clock, writesMax, bytesMax } = request;
    const next = this.#served;
    if (next?.request.from !== from || next.request.life !== life) return null;
    return { request: { ...next.request, clock, writesMax, bytesMax }, number: next.number };
  }

  /**
   * Prepares a batch for the peer. Both sides can compute the next request from it, so the batch gets a number if there
   * is one.
   */
  gives(batch: PullBatch<Op>, request: PullRequest, follows: number | null): PullBatch<Op> {
    const next = pullAhead(request, batch);
    this.#served = null;
    const named = follows === null ? batch : { ...batch, follows };
    if (next === null) return named;
    this.#lastNumber += 1;
    this.#served = { request: next, number: this.#lastNumber };
    return { ...named, number: this.#lastNumber };
  }

  /** Records that the peer pulls by itself, so that nothing need be pushed to it. */
  asked(): void {
    this.#askedAt = this.#clock.now();
    this.#outward?.close();
    this.#outward = null;
  }

  /** Records that this replica has a new incarnation, whose writes the peer has yet to pull. */
  begunAgain(): void {
    this.#askedAt = null;
  }

  /** True if the peer pulled within so many milliseconds. */
  wasAsked(withinMs: number): boolean {
    return this.#askedAt !== null && this.#clock.now() - this.#askedAt < withinMs;
  }

  /** Pushes writes through `connection` to the peer, which cannot pull, until it can. */
  bringThrough(connection: ImportConnection<Op>): void {
    this.#outward?.close();
    this.#outward = connection;
    this.#bring(() => this.#notifier.tell());
  }

  /** The pulls from the peer, without those of bundles. */
  get counts(): PullCounts {
    return this.#counts;
  }

  /** When the replica last held everything that the peer had; null if it never did. */
  get currentAt(): number | null {
    return this.#currentAt;
  }

  get drift(): Drift | null {
    return this.#drift;
  }

  /** The progress of the pull under way; null if there is none, or it has only one batch. */
  get progress(): Progress | null {
    if (this.#turn === null || this.#total === null) return null;
    const seconds = Math.max(this.#clock.now() - this.#begunAt, 1) / 1_000;
    const total = Math.max(this.#total, this.#taken);
    return { done: this.#taken, total, perSecond: Math.round(this.#taken / seconds) };
  }

  get pulling(): boolean {
    return this.#turn !== null;
  }

  /** True if the pull under way uses another connection, and so tells the peer nothing. */
  get isDetour(): boolean {
    return this.#detour !== null;
  }

  /** Writes that the peer has announced and no pull has been begun for; null if there are none. */
  get announced(): VersionVector | null {
    return this.#announced;
  }

  /** True if the peer is notified of new writes: the last notice did not fail. */
  get isTold(): boolean {
    return this.#notifier.isTold;
  }

  /** True if the pull under way should bring all of `vector`. */
  expects(vector: VersionVector): boolean {
    return this.#expected?.dominates(vector) === true;
  }

  /** Notifies the peer of new writes, unless it knows them. */
  tell(): void {
    this.#notifier.tell();
  }

  /** The origin and vector that the peer last said it holds on disk; null if it never did. */
  get held(): readonly [Origin, VersionVector] | null {
    return this.#held;
  }

  /** Records that the peer holds `vector`. */
  holds(origin: Origin, vector: VersionVector): void {
    this.#held = [origin, vector];
  }

  /** Records that the peer is present, and that it holds `vector` or was notified of it. */
  heardFrom(origin: Origin, vector: VersionVector): void {
    const incarnation = incarnationOf(origin);
    if (incarnation > this.#incarnation) {
      this.#incarnation = incarnation;
      // The peer has rejoined so that its writes can be taken. By the next period they may be too old again.
      this.#unusable = false;
    }
    this.#notifier.heardFrom(origin, vector);
  }

  /**
   * Records that the peer holds `lacking`, which the replica lacks. If the last batch could not be used, the
   * periodic pull must bring the writes: two replicas that cannot use each other's batches would otherwise pull without
   * end.
   */
  announce(lacking: VersionVector): void {
    if (this.#unusable || this.oneWay === 'in') return;
    // Earlier announcements that exceed the limit are left to the periodic pull.
    if (this.#announced === null || this.#announced.sizeWith(lacking) > ORIGINS_MAX)
      this.#announced = new VersionVector();
    this.#announced.merge(lacking);
  }

  /** Forgets the announced writes, because the replica holds them by now. */
  forgetAnnounced(): void {
    this.#announced = null;
  }

  /** Takes everything that the peer may claim at some moment after this call. */
  pull(done: Done<void>): void {
    this.#waiting.push(done);
    if (this.#turn === null) this.#begin();
  }

  /**
   * Pulls once through `way`: from a bundle that the peer made, or, if `isLive`, from the peer itself. The caller
   * closes `way`.
   */
  pullThrough(way: PeerConnection<Op>, isLive: boolean, done: Done<void>): void {
    this.#detours.push({ way, isLive, done });
    if (this.#turn === null) this.#begin();
    else if (isLive && this.#detour === null && !this.#works) {
      // The peer was not found at its address, and has come by itself.
      this.#end(fail(new BaristaError('ERR_CONN', `replica ${this.peer} came by itself before it was reached`)));
    }
  }

  /** Cuts the link: nothing more is sent to the peer, and its answers are ignored. */
  close(): void {
    this.#closed = true;
    this.#cancelTimer?.();
    this.#connection.close();
    this.#outward?.close();
    this.#end(fail(new BaristaError('ERR_NOT_LINKED', `the link to replica ${this.peer} was cut`)));
  }

  #pullPeriodically(periodMs: number): void {
    this.pull((outcome) => {
      if (this.#closed) return;
      if (outcome.ok && this.#carriedNext === null && this.#clock.now() - this.#carriedAt >= BRING_MS) {
        this.#bring(() => undefined);
      }
      const delayMs = this.oneWay === 'in' ? UNREACHED_MS : this.#idleMs(outcome);
      this.#cancelTimer = this.#timers.after(Math.max(delayMs, periodMs), () => this.#pullPeriodically(periodMs));
    });
  }

  /**
   * The pause before the next pull. It is longer on a slow link if there was nothing to pull, since notices announce
   * new writes.
   */
  #idleMs(outcome: Outcome<void>): number {
    if (!outcome.ok || this.#taken > 0) return 0;
    const factor = this.#outward === null ? IDLE_FACTOR : IDLE_FACTOR / 4;
    return Math.min(factor * (this.#clock.now() - this.#begunAt), IDLE_MS_MAX);
  }

  /** Pushes one at a time, because the peer takes a second push for a sign that the first has ended. */
  #bring(done: Done<void>): void {
    if (this.#outward === null) return done(succeed(undefined));
    if (this.#carriedNext !== null) {
      this.#carriedNext.push(done);
      return;
    }
    this.#carriedNext = [];
    this.#steps.bring(this.#outward, (outcome) => {
      const next = this.#carriedNext ?? [];
      this.#carriedNext = null;
      this.#carriedAt = this.#clock.now();
      done(outcome);
      if (next.length === 0) return;
      this.#bring((again) => {
        for (const waiting of next) waiting(again);
      });
    });
  }

  #isRecent(at: number | null): boolean {
    return at !== null && this.#clock.now() - at < HEARD_MS;
  }

  #begin(): void {
    this.#turn = {};
    this.#begunAt = this.#clock.now();
    this.#pace.begin();
    this.#taken = 0;
    this.#total = null;
    const detour = this.#detours.shift();
    if (detour !== undefined) {
      this.#detour = detour;
      this.#callers = [detour.done];
      return this.#step();
    }
    this.#callers = this.#waiting;
    this.#waiting = [];
    this.#expected = this.#announced;
    this.#announced = null;
    this.#step();
  }

  /**
   * Begins the next step of a pull. The answer to the request `ahead` is ignored if the replica needs something else by
   * now.
   */
  #step(ahead: AskedAhead<Op> | null = null): void {
    const turn = this.#turn;
    // A bundle is read as fast as the disk allows.
    const bytesMax = this.#detour?.isLive === false ? this.#settings.batchBytesMax : this.#pace.bytes;
    this.#steps.nextPull(this.peer, { bytesMax, goesOn: ahead !== null }, (next) => {
      if (this.#turn !== turn) return;
      if (!next.ok) return this.#fail(next.error);
      if (ahead === null || !standsFor(ahead.request, next.value)) return this.#ask(next.value);
      ahead.answer.take((answer) => {
        if (this.#turn !== turn) return;
        if (isUseful(ahead, answer.outcome)) this.#take(ahead.request, answer);
        else this.#ask(next.value);
      });
    });
  }

  #ask(request: PullRequest): void {
    const turn = this.#turn;
    this.#following = [];
    this.#call(request).take((answer) => {
      if (this.#turn === turn) this.#take(request, answer);
    });
  }

  #call(request: PullRequest): Deferred<Answer<Op>> {
    const answer = new Deferred<Answer<Op>>();
    const askedAt = this.#clock.now();
    const isDirect = this.#detour === null;
    (this.#detour?.way ?? this.#connection).pull(request, this.#settings.pullTimeoutMs, (outcome) => {
      if (isDirect && this.#detour?.isLive === true && isAnswered(outcome)) {
        // A peer that is pulled from stops pushing, so nothing more arrives on this way.
        this.#end(fail(new BaristaError('ERR_CONN', `replica ${this.peer} was reached after all, and brings nothing`)));
      }
      answer.give({ outcome, askedAt, at: this.#clock.now() });
    });
    return answer;
  }

  #take(request: PullRequest, answer: Answer<Op>): void {
    const { outcome } = answer;
    if (!outcome.ok) {
      if (outcome.error.code === 'ERR_RETIRED') this.#steps.rejoin(this.peer, request);
      if (outcome.error.code === 'ERR_COPIED') this.#steps.copied(request, outcome.error);
      return this.#fail(outcome.error);
    }
    const batch = outcome.value;
    if (batch.more && this.#detour?.isLive !== false) {
      const [bytes, origins] = [this.#steps.bytesOf(batch), batch.seen.size];
      this.#pace.arrived({ ...answer, bytes, origins, isFollowed: batch.number !== undefined });
    }
    const ahead = this.#askAhead(request, batch);
    if (ahead === null) return this.#integrate(request, batch, null);
    // The new request is sent before this thread is busy with the batch.
    const turn = this.#turn;
    this.#timers.soon(() => {
      if (this.#turn === turn) this.#integrate(request, batch, ahead);
    });
  }

  #integrate(request: PullRequest, batch: PullBatch<Op>, ahead: AskedAhead<Op> | null): void {
    const turn = this.#turn;
    this.#steps.integrate(this.peer, request, batch, (outcome) => {
      if (this.#turn !== turn) return;
      if (!outcome.ok) return this.#fail(outcome.error);
      this.#unusable = outcome.value.kind !== 'integrated';
      if (outcome.value.kind === 'refused')
        return this.#fail(BaristaError.of(outcome.value.code, outcome.value.message));
      if (outcome.value.kind === 'rejoin') {
        this.#steps.rejoin(this.peer, request);
        return this.#fail(new BaristaError('ERR_BEHIND', outcome.value.message));
      }
      if (outcome.value.kind === 'deferred') return this.#defer(outcome.value);
      this.#count(batch);
      if (this.#detour === null) {
        this.#works = true;
        this.#lastError = null;
      } else if (this.#detour.isLive) this.#broughtAt = this.#clock.now();
      const lastedMs = this.#failures.succeeded(this.#clock.now());
      if (lastedMs !== null) this.#steps.recovered(this.peer, lastedMs);
      if (outcome.value.more) return this.#step(ahead);
      if (this.#drift !== null) this.#steps.released(this.peer);
      this.#drift = null;
      if (this.#detour?.isLive !== false) this.#currentAt = this.#clock.now();
      this.#end(succeed(undefined));
    });
  }

  /**
   * Has the peer work on the next batch while this one is taken. If the peer can tell by itself what follows, it also
   * requests as many further batches as should be in flight.
   */
  #askAhead(request: PullRequest, batch: PullBatch<Op>): AskedAhead<Op> | null {
    // A bundle is read part by part, so nothing is requested ahead.
    const following = this.#detour === null ? pullAhead(request, batch) : null;
    if (following === null) return null;
    const next = { ...following, bytesMax: this.#pace.bytes };
    this.#steps.askedAhead(next, request);
    const asked = this.#following.shift();
    const { number = null } = batch;
    const ahead = { request: next, answer: asked ?? this.#call(next), follows: asked === undefined ? null : number };
    if (number !== null) this.#askFurther(next, batch);
    return ahead;
  }

  #askFurther(request: PullRequest, batch: PullBatch<Op>): void {
    const left = batch.left ?? (this.#total ?? 0) - this.#taken - sizeOf(batch);
    // One batch was requested already.
    const wanted = Math.min(this.#pace.ahead, left / Math.max(sizeOf(batch), 1)) - 1;
    while (this.#following.length < wanted) {
      const nothing = { seen: new VersionVector(), resume: null, store: null };
      this.#following.push(this.#call({ ...request, ...nothing, ahead: true }));
    }
  }

  #count(batch: PullBatch<Op>): void {
    this.#taken += sizeOf(batch);
    if (batch.left !== null) this.#total = this.#taken + batch.left;
  }

  #defer({ origin, aheadMs }: Drift): void {
    const known = this.#drift?.origin === origin;
    this.#works = true;
    this.#drift = { origin, aheadMs };
    this.#lastError = 'ERR_CLOCK_DRIFT';
    if (!known) this.#steps.deferred(this.peer, this.#drift);
    const what = `replica ${this.peer} has a write of ${origin} that is ${aheadMs} ms ahead of the wall clock`;
    this.#end(fail(new BaristaError('ERR_CLOCK_DRIFT', what)));
  }

  #fail(error: BaristaError): void {
    // Nothing can be taken or given before the disk works again.
    if (error.code === 'ERR_STORAGE') this.#unusable = true;
    if (this.#detour === null) {
      if (isUnreachable(error.code)) this.#pace.broke();
      this.#works = false;
      this.#lastError = error.code;
      if (this.oneWay !== 'in' && this.#failures.failed(this.#clock.now())) this.#steps.failing(this.peer, error);
    }
    this.#end(fail(error));
  }

  #end(outcome: Outcome<void>): void {
    if (this.#turn !== null && this.#detour?.isLive !== false) {
      this.#counts.ended += 1;
      if (!outcome.ok) this.#counts.failed += 1;
      this.#counts.writes += this.#taken;
    }
    if (!outcome.ok) this.#steps.interrupted(this.peer);
    const left = this.#closed ? [...this.#waiting.splice(0), ...this.#detours.splice(0).map(({ done }) => done)] : [];
    const ended = [...this.#callers, ...left];
    this.#callers = [];
    this.#turn = null;
    this.#following = [];
    this.#detour = null;
    this.#expected = null;
    for (const done of ended) done(outcome);
    if (!this.#closed && this.#turn === null && this.#waiting.length + this.#detours.length > 0) this.#begin();
    this.#steps.pullEnded();
  }
}

/** True if the peer itself answered. */
function isAnswered(outcome: Outcome<unknown>): boolean {
  return outcome.ok || !(isUnreachable(outcome.error.code) || outcome.error.code === 'ERR_CLOSED');
}

/**
 * False if the answer to a request made ahead turned out not to follow the last batch, or the request failed although
 * the peer was reached.
 */
function isUseful<Op>({ follows }: AskedAhead<Op>, outcome: Outcome<PullBatch<Op>>): boolean {
  if (follows === null) return true;
  return outcome.ok ? outcome.value.follows === follows : isUnreachable(outcome.error.code);
}

/** The number of writes or snapshot entries. */
function sizeOf<Op>({ store, writes }: PullBatch<Op>): number {
  return store?.entries.length ?? writes.length;
}
