import type { Address } from '../../base/address.js';
import { BaristaError, type ErrorCode } from '../../base/errors.js';
import { incarnationOf, type Origin, type ReplicaId } from '../../base/ids.js';
import { ORIGINS_MAX } from '../../base/limits.js';
import { HeldPoll, LongPoll } from '../../base/long-poll.js';
import { type Done, fail, type Outcome, type Refused, succeed } from '../../base/outcome.js';
import { isUnreachable } from '../../base/retry/failures.js';
import type { Cancel } from '../../base/time.js';
import { pullAhead, substitutesFor } from '../core/anti-entropy/pull-ahead.js';
import type { OneWay, Progress } from '../core/messages/admin.js';
import type {
  DeferredPull,
  Drift,
  Integrated,
  PullBatch,
  PullRequest,
  Renewal,
  UpdateNotice,
} from '../core/messages/messages.js';
import type { ImportConnection, LinkConnection, PeerConnection } from '../core/ports.js';
import { STEP_MS } from '../core/time-of-day.js';
import { VersionVector } from '../core/version-vector.js';
import type { DriverContext } from './context.js';
import { Deferred } from './loop/deferred.js';
import { FailureLog } from './loop/failure-log.js';
import { Pace } from './loop/pace.js';
import { Notifier } from './notifier.js';

/** Failures to pull that end within this time, in milliseconds, are not logged. */
const LOG_AFTER_MS = 2_000;
/** A peer that pulled within this time, in milliseconds, counts as present. */
const PRESENT_MS = 60_000;
/** The shortest interval between periodic pushes to a peer that cannot pull, in milliseconds. */
const PUSH_MS = 5_000;
/** The longest interval between the pulls of an idle link, in milliseconds. */
const IDLE_PULL_MS_MAX = 30 * 60_000;
/** While stability reports are needed, the interval between pulls is at most this fraction of the idle time. */
const REPORT_FRACTION = 1 / 5;
/** How long after its budget the answer to a heartbeat may arrive, in milliseconds. */
const HEARTBEAT_GRACE_MS = 10_000;
const HELD_MS_MIN = 100;
/** The pause after a pull that found nothing, as a multiple of its duration, and the longest pause in milliseconds. */
const IDLE_FACTOR = 20;
const IDLE_MS_MAX = 8_000;
/** The interval between attempts to reach a peer that pushes its writes. */
const UNREACHABLE_MS = 20_000;
/** The longest interval between attempts to reach a peer that does not respond, or that rejects the link. */
export const BACKOFF_MS_MAX = 30_000;
/** The shortest interval between such attempts on behalf of waiting callers, in milliseconds. */
const WAITED_FOR_MS = 1_000;

/** The errors, besides those of an unreachable peer, that last until an operator acts. */
const REJECTIONS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'ERR_NOT_LINKED',
  'ERR_IDENTITY',
  'ERR_CLUSTER_MISMATCH',
  'ERR_PROTOCOL',
  'ERR_TLS',
  'ERR_DENIED',
]);

const unlinked = (_request: unknown, _timeoutMs: number, done: Done<never>): void =>
  done(fail(new BaristaError('ERR_NOT_LINKED', 'there is no link')));

/** The connection of a link that never starts a pull. */
export const NO_CONNECTION = {
  pull: unlinked,
  news: unlinked,
  beginImport: unlinked,
  importBatch: unlinked,
  close: () => undefined,
};

/** The calls of a link to the replica that it belongs to. */
export interface LinkSteps<Op> {
  /** Answers once the claims of the request are durable. */
  nextPull(peer: ReplicaId, options: PullOptions, done: Done<PullRequest>): void;
  /** The approximate size of the batch, counted as for `PullRequest.bytesMax`. */
  bytesOf(batch: PullBatch<Op>): number;
  /** Reports that `ahead` was requested before the reply to `request` was applied. */
  pipelined(ahead: PullRequest, request: PullRequest): void;
  /** Answers once the next step may begin. `askedAt` is as in `Replica.integrate`. */
  integrate(
    peer: ReplicaId,
    request: PullRequest,
    batch: PullBatch<Op>,
    done: Done<Integrated | DeferredPull | Refused | Renewal>,
    askedAt: number | null,
  ): void;
  interrupted(peer: ReplicaId): void;
  /** Pushes everything that the replica holds to the peer. */
  push(connection: ImportConnection<Op>, done: Done<void>): void;
  /** Reports that the reply to `request` ends this incarnation. */
  renew(peer: ReplicaId, request: PullRequest): void;
  /** Reports that a peer refused `request`, because this replica runs on copied or rolled-back data. */
  copied(request: PullRequest, error: BaristaError): void;
  /** Reports that a pull has ended, and that its callers were answered. */
  pullEnded(): void;
  /** The next notice, or null. The peer knows of `known`, and believes that this replica notifies `named`. */
  nextNews(peer: ReplicaId, known: VersionVector, named: readonly ReplicaId[], done: Done<UpdateNotice | null>): void;
  /** A notice without content. */
  emptyNews(peer: ReplicaId): UpdateNotice;
  /** True if the next pull from `peer` asks for a stability report. */
  needsReport(peer: ReplicaId): boolean;
  /** True if the peer was retired, and has not returned. */
  isRetired(peer: ReplicaId): boolean;
  /** Reports that a peer could not be notified. */
  newsFailed(peer: ReplicaId): void;
}

export interface PullOptions {
  readonly bytesMax: number;
  /** False in the middle of a transfer, and if the pull is expected to fail: a later pull asks for the report. */
  readonly mayReport: boolean;
}

interface AlternatePull<Op> {
  readonly source: PeerConnection<Op>;
  /** True if the peer itself answers, and not a bundle. */
  readonly isLive: boolean;
}

interface Answer<Op> {
  readonly outcome: Outcome<PullBatch<Op>>;
  readonly askedAt: number;
  readonly at: number;
}

interface PipelinedRequest<Op> {
  readonly request: PullRequest;
  readonly answer: Deferred<Answer<Op>>;
  /** The number of the batch that the answer must follow, if it was requested before that batch arrived; else null. */
  readonly follows: number | null;
}

/** A neighbour, and the pulls from it. At most one pull runs at a time, batch after batch until nothing is left. */
export class Link<Op> {
  readonly peer: ReplicaId;
  readonly address: Address;
  readonly #connection: LinkConnection<Op>;
  readonly #steps: LinkSteps<Op>;
  readonly #context: DriverContext;
  readonly #notifier: Notifier;
  readonly #heartbeat: LongPoll;
  /** The peer's heartbeat. Answering it early makes the peer pull. */
  readonly #peerHeartbeat: HeldPoll;
  /** The time since the last change or failure, and since the last periodic pull. Both are sums of timer delays. */
  #idleMs = 0;
  #sinceSyncMs = 0;
  /** How long the peer has been unreachable or has rejected the link, since it last called. A sum of timer delays. */
  #failingMs = 0;
  #pauseMs = 0;
  #lastError: ErrorCode | null = null;
  readonly #failures = new FailureLog(LOG_AFTER_MS);
  /** True if the last pull over the link's own connection succeeded. */
  #works = false;
  /** When the peer last pulled over a connection of its own; null if it never did. */
  #askedAt: number | null = null;
  /** When the peer last pushed its writes; null if it never did. */
  #peerPushedAt: number | null = null;
  /** True if writes are pushed to the peer, because it cannot pull. */
  #pushes = false;
  /** When writes were last pushed. */
  #pushedAt = 0;
  /** The callers that need another push after the one in progress; null if none is in progress. */
  #nextPush: Done<void>[] | null = null;
  /** The write, too far ahead of the time of day, that the pull waits for; null if it does not wait. */
  #drift: Drift | null = null;
  /** True if the last batch could not be used, or only in part, or if a failing disk kept it from arriving. */
  #unusable = false;
  /** The peer's latest known incarnation. */
  #incarnation = 0;
  /** When the current pull began. */
  #begunAt = 0;
  /** The number of writes and snapshot entries that the current pull has received. */
  #received = 0;
  /** The estimated total; null if the pull has only one batch. */
  #total: number | null = null;
  /** The callers of the current pull. */
  #callers: Done<void>[] = [];
  /** Later callers. The current pull may have missed their writes, so they get the next one. */
  #waiting: Done<void>[] = [];
  /** Callers whose pull uses another connection. Each gets a pull of its own. */
  #alternates: (AlternatePull<Op> & { readonly done: Done<void> })[] = [];
  /** The other connection that the current pull uses; null if it uses the link's own. */
  #alternate: AlternatePull<Op> | null = null;
  /** The missing writes that the peer has announced since the current pull began. */
  #announced: VersionVector | null = null;
  /** The writes that the peer had announced when the current pull began. */
  #expected: VersionVector | null = null;
  #held: readonly [Origin, VersionVector] | null = null;
  readonly #pace: Pace;
  /** The replies to pipelined requests, after the next reply. */
  #following: Deferred<Answer<Op>>[] = [];
  /** Identifies the current pull, so that replies to an earlier one are ignored; null if there is none. */
  #turn: object | null = null;
  /** The request that follows from the last batch sent to the peer, and the number of that batch. */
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
    connection: LinkConnection<Op>,
    steps: LinkSteps<Op>,
    context: DriverContext,
  ) {
    const { settings, timers, clock } = context;
    this.peer = peer;
    this.address = address;
    this.#connection = connection;
    this.#steps = steps;
    this.#context = context;
    this.#pace = new Pace(settings.batchBytesMax);
    // Numbers begin above those of an earlier process.
    this.#lastNumber = clock.now();
    this.#notifier = new Notifier({
      nextNews: (known, named, done) => steps.nextNews(peer, known, named, done),
      send: (news, done) => {
        if (this.#pushes) return this.#push(done);
        this.#peerHeartbeat.raise();
        if (this.oneWay !== 'in') return connection.news(news, settings.pullTimeoutMs, done);
        this.#peerHeartbeat.signal();
        done(succeed(undefined));
      },
      failed: () => {
        this.#peerHeartbeat.signal();
        steps.newsFailed(peer);
      },
    });
    this.#peerHeartbeat = new HeldPoll(timers, () => {
      this.#askedAt &&= clock.now();
    });
    this.#heartbeat = new LongPoll(
      clock,
      (budgetMs, done) => connection.news({ ...steps.emptyNews(peer), budgetMs }, budgetMs + HEARTBEAT_GRACE_MS, done),
      (tookMs) =>
        this.#sync(() => {
          // A peer that holds no heartbeats answers within a round trip. Its next one waits for the next period.
          const wasHeld = tookMs > HELD_MS_MIN + 2 * (clock.now() - this.#begunAt);
          if (wasHeld || this.#received > 0) this.#startHeartbeat();
        }),
    );
    const periodMs = settings.antiEntropyMs;
    if (periodMs === null) return;
    if (settings.updateNotices) this.#tick(periodMs);
    else this.#cancelTimer = timers.after(periodMs, () => this.#tick(periodMs));
  }

  /** The error code of the last pull; null if it succeeded, none was tried, or the peer pushes its writes. */
  get lastError(): ErrorCode | null {
    return this.oneWay === 'in' ? null : this.#lastError;
  }

  /** True if the last pull over the link's own connection succeeded. */
  get works(): boolean {
    return this.#works;
  }

  /** The side that carries the writes of both; null if each side pulls, or if that is not known yet. */
  get oneWay(): OneWay | null {
    if (this.#pushes) return 'out';
    const isUnreached = this.#lastError !== null && isUnreachable(this.#lastError);
    const isPushed = this.#peerPushedAt !== null && this.#now - this.#peerPushedAt < 2 * IDLE_PULL_MS_MAX;
    return isUnreached && isPushed && this.wasAsked(PRESENT_MS) ? 'in' : null;
  }

  /** Expands the peer's `{ ahead: true }` to a full request, with the number of the preceding batch; else null. */
  following(request: PullRequest): { readonly request: PullRequest; readonly number: number } | null {
    const { from, life, clock, writesMax, bytesMax } = request;
    const next = this.#served;
    if (next?.request.from !== from || next.request.life !== life) return null;
    return { request: { ...next.request, clock, writesMax, bytesMax }, number: next.number };
  }

  /** Numbers a batch for the peer if both sides can derive the next request from it. */
  numbered(batch: PullBatch<Op>, request: PullRequest, follows: number | null): PullBatch<Op> {
    const next = pullAhead(request, batch);
    this.#served = null;
    const named = follows === null ? batch : { ...batch, follows };
    if (next === null) return named;
    this.#lastNumber += 1;
    this.#served = { request: next, number: this.#lastNumber };
    return { ...named, number: this.#lastNumber };
  }

  /** Records that the peer pulls, so that nothing need be pushed to it. */
  asked(): void {
    this.#askedAt = this.#now;
    this.#pushes = false;
    // The peer is back, so its link may work again too.
    this.#failingMs = 0;
    this.#peerHeartbeat.acknowledge();
  }

  /** Holds the peer's heartbeat until the peer should pull, or until the budget expires. */
  holdHeartbeat(budgetMs: number, done: Done<void>): void {
    this.#peerHeartbeat.hold(budgetMs, done);
  }

  /** Makes both sides pull, because something changed that notices do not announce. */
  wake(): void {
    this.#idleMs = 0;
    this.#peerHeartbeat.signal();
  }

  /** Records that this replica has a new incarnation, whose writes the peer has yet to pull. */
  reincarnated(): void {
    this.#askedAt = null;
    this.wake();
  }

  /** True if the peer pulled within so many milliseconds, or has nothing to pull and a heartbeat outstanding. */
  wasAsked(withinMs: number): boolean {
    return this.#askedAt !== null && (this.#peerHeartbeat.isQuiet || this.#now - this.#askedAt < withinMs);
  }

  /** Pushes writes to the peer, which cannot pull, until it can. */
  startPushing(): void {
    this.#pushes = true;
    this.#push(() => this.#notifier.notify());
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

  /** The progress of the current pull; null if there is none, or it has only one batch. */
  get progress(): Progress | null {
    if (this.#turn === null || this.#total === null) return null;
    const seconds = Math.max(this.#now - this.#begunAt, 1) / 1_000;
    const total = Math.max(this.#total, this.#received);
    return { done: this.#received, total, perSecond: Math.round(this.#received / seconds) };
  }

  get pulling(): boolean {
    return this.#turn !== null;
  }

  /** True if a pull is in progress or queued. */
  get isBusy(): boolean {
    return this.#turn !== null || this.#waiting.length + this.#alternates.length > 0;
  }

  /** True if the current pull uses another connection, so that the peer does not see its requests. */
  get isAlternate(): boolean {
    return this.#alternate !== null;
  }

  /** The announced writes for which no pull has started; null if there are none. */
  get announced(): VersionVector | null {
    return this.#announced;
  }

  /** True if the peer is notified of new writes: the last notice did not fail. */
  get isNotified(): boolean {
    return this.#notifier.isNotified;
  }

  /** True if the current pull should deliver all of `vector`. */
  expects(vector: VersionVector): boolean {
    return this.#expected?.dominates(vector) === true;
  }

  /** Notifies the peer of new writes, unless it knows them. */
  notify(): void {
    this.#idleMs = 0;
    this.#notifier.notify();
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
      // The new incarnation may have fixed whatever made its batches unusable.
      this.#unusable = false;
    }
    this.#notifier.heardFrom(origin, vector);
  }

  /** Records announced writes. After an unusable batch they wait for the periodic pull, to avoid a busy loop. */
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

  /** Pulls everything that the peer claims at some moment after this call. */
  pull(done: Done<void>): void {
    // A peer that cannot be reached pushes after it has pulled.
    if (this.oneWay === 'in') this.#peerHeartbeat.signal();
    this.#waiting.push(done);
    if (this.#turn === null) this.#begin();
  }

  /** True if a pull on behalf of a waiting caller is worth starting. Many callers must not defeat the backoff. */
  get mayAsk(): boolean {
    if (this.pulling) return false;
    if (!this.#isFailing) return true;
    // The wall clock may have been set back, so the difference may be negative.
    return Math.abs(this.#now - this.#begunAt) >= WAITED_FOR_MS && !this.#steps.isRetired(this.peer);
  }

  /** Pulls without waiting for the backoff to end, because an operator or the link keeper expects the peer to be back. */
  retry(): void {
    if (this.#isFailing && this.#context.settings.antiEntropyMs !== null) this.#sync(() => this.#startHeartbeat());
  }

  /** Pulls once through `source`: from the peer's bundle, or if `isLive` from the peer. The caller closes `source`. */
  pullThrough(source: PeerConnection<Op>, isLive: boolean, done: Done<void>): void {
    this.#alternates.push({ source, isLive, done });
    if (this.#turn === null) this.#begin();
    else if (isLive && this.#alternate === null && !this.#works) {
      // The peer is unreachable at its address, but has connected to this replica.
      this.#end(
        fail(new BaristaError('ERR_CONN', `replica ${this.peer} connected to this replica before it could be reached`)),
      );
    }
  }

  /** Closes the link: nothing more is sent to the peer, and its replies are ignored. */
  close(): void {
    this.#closed = true;
    this.#cancelTimer?.();
    this.#connection.close();
    this.#peerHeartbeat.signal();
    this.#end(fail(new BaristaError('ERR_NOT_LINKED', `the link to replica ${this.peer} was closed`)));
  }

  get #now(): number {
    return this.#context.clock.now();
  }

  /** True if the last pull failed for a reason that a prompt retry is unlikely to remove. */
  get #isFailing(): boolean {
    const { lastError } = this;
    return lastError !== null && (isUnreachable(lastError) || REJECTIONS.has(lastError));
  }

  /**
   * Runs once a period. With heartbeats, the interval between pulls grows with the time since the last change. While
   * the link fails, the interval is a third of the time since the first failure, so a short outage ends with a short delay.
   */
  #tick(periodMs: number): void {
    const next = (): void => {
      if (this.#closed) return;
      this.#startHeartbeat();
      // On a slow link, pulls that find nothing take a small part of the time.
      const delayMs = Math.max(this.oneWay === 'in' ? UNREACHABLE_MS : this.#pauseMs, periodMs);
      const dueAt = this.#now + delayMs;
      this.#cancelTimer = this.#context.timers.after(delayMs, () => {
        this.#idleMs += delayMs;
        // After a step of this machine's clock, both sides need a new reading of the other's.
        if (Math.abs(this.#now - dueAt) > STEP_MS) this.wake();
        this.#sinceSyncMs += delayMs;
        this.#failingMs = this.#isFailing ? this.#failingMs + delayMs : 0;
        this.#tick(periodMs);
      });
    };
    if (this.#context.settings.heartbeatMs === null || this.lastError !== null) this.#idleMs = 0;
    const intervalMs = this.#idleMs * (this.#steps.needsReport(this.peer) ? REPORT_FRACTION : 1 / 2);
    const backoffMs = Math.min(this.#failingMs / 3, BACKOFF_MS_MAX);
    if (this.#sinceSyncMs >= Math.max(Math.min(intervalMs, IDLE_PULL_MS_MAX), backoffMs)) this.#sync(next);
    else next();
  }

  /** Pulls, and then pushes if the peer cannot pull. */
  #sync(done: () => void): void {
    if (this.#closed) return;
    this.#sinceSyncMs = 0;
    this.pull((outcome) => {
      const now = this.#now;
      const isEmpty = outcome.ok && this.#received === 0;
      const mayPause = isEmpty && this.#context.settings.updateNotices;
      this.#pauseMs = mayPause ? Math.min(IDLE_FACTOR * (now - this.#begunAt), IDLE_MS_MAX) : 0;
      if (outcome.ok && this.#nextPush === null && Math.abs(now - this.#pushedAt) >= PUSH_MS)
        this.#push(() => undefined);
      done();
    });
  }

  /** A one-way link has one heartbeat instead of two, and so can afford twice the rate to keep a NAT mapping open. */
  #startHeartbeat(): void {
    const { heartbeatMs } = this.#context.settings;
    if (heartbeatMs === null || this.#closed || !this.#works) return;
    this.#heartbeat.start(() => (this.#pushes ? heartbeatMs / 2 : heartbeatMs));
  }

  /** Serializes pushes, because the peer treats a second push as the end of the first. */
  #push(done: Done<void>): void {
    if (!this.#pushes) return done(succeed(undefined));
    if (this.#nextPush !== null) {
      this.#nextPush.push(done);
      return;
    }
    this.#nextPush = [];
    this.#steps.push(this.#connection, (outcome) => {
      const next = this.#nextPush ?? [];
      this.#nextPush = null;
      this.#pushedAt = this.#now;
      done(outcome);
      if (next.length === 0) return;
      this.#push((again) => {
        for (const waiting of next) waiting(again);
      });
    });
  }

  #begin(): void {
    this.#turn = {};
    this.#begunAt = this.#now;
    this.#pace.begin();
    this.#received = 0;
    this.#total = null;
    const alternate = this.#alternates.shift();
    if (alternate !== undefined) {
      this.#alternate = alternate;
      this.#callers = [alternate.done];
      return this.#step();
    }
    this.#callers = this.#waiting;
    this.#waiting = [];
    this.#expected = this.#announced;
    this.#announced = null;
    this.#step();
  }

  /** Starts the next step of a pull. The reply to `ahead` is discarded if the replica now needs something else. */
  #step(ahead: PipelinedRequest<Op> | null = null): void {
    const turn = this.#turn;
    // A bundle is read as fast as the disk allows.
    const bytesMax = this.#alternate?.isLive === false ? this.#context.settings.batchBytesMax : this.#pace.bytes;
    const mayReport = ahead === null && (this.#alternate !== null || this.oneWay !== 'in');
    this.#steps.nextPull(this.peer, { bytesMax, mayReport }, (next) => {
      if (this.#turn !== turn) return;
      if (!next.ok) return this.#fail(next.error);
      if (ahead === null || !substitutesFor(ahead.request, next.value)) return this.#request(next.value);
      ahead.answer.take((answer) => {
        if (this.#turn !== turn) return;
        if (isUseful(ahead, answer.outcome)) this.#take(ahead.request, answer);
        else this.#request(next.value);
      });
    });
  }

  #request(request: PullRequest): void {
    const turn = this.#turn;
    this.#following = [];
    this.#call(request).take((answer) => {
      if (this.#turn === turn) this.#take(request, answer);
    });
  }

  #call(request: PullRequest): Deferred<Answer<Op>> {
    const answer = new Deferred<Answer<Op>>();
    const askedAt = this.#now;
    const isDirect = this.#alternate === null;
    (this.#alternate?.source ?? this.#connection).pull(request, this.#context.settings.pullTimeoutMs, (outcome) => {
      if (isDirect && this.#alternate?.isLive === true && isAnswered(outcome)) {
        // A peer that is pulled from stops pushing, so nothing more arrives on this way.
        this.#end(
          fail(new BaristaError('ERR_CONN', `replica ${this.peer} is reachable again, and has stopped pushing`)),
        );
      }
      answer.give({ outcome, askedAt, at: this.#now });
    });
    return answer;
  }

  #take(request: PullRequest, answer: Answer<Op>): void {
    const { outcome } = answer;
    if (!outcome.ok) {
      if (outcome.error.code === 'ERR_RETIRED') this.#steps.renew(this.peer, request);
      if (outcome.error.code === 'ERR_COPIED') this.#steps.copied(request, outcome.error);
      return this.#fail(outcome.error);
    }
    const batch = outcome.value;
    if (batch.more && this.#alternate?.isLive !== false) {
      const bytes = this.#steps.bytesOf(batch);
      const origins = batch.seen.size;
      this.#pace.arrived({ ...answer, bytes, origins, isFollowed: batch.number !== undefined });
    }
    const ahead = this.#pipeline(request, batch);
    if (ahead === null) return this.#integrate(request, batch, answer.askedAt, null);
    // The new request is sent before this thread is busy with the batch.
    const turn = this.#turn;
    this.#context.timers.soon(() => {
      if (this.#turn === turn) this.#integrate(request, batch, answer.askedAt, ahead);
    });
  }

  #integrate(request: PullRequest, batch: PullBatch<Op>, askedAt: number, ahead: PipelinedRequest<Op> | null): void {
    const turn = this.#turn;
    const { peer } = this;
    const { log } = this.#context;
    const integrated: Done<Integrated | DeferredPull | Refused | Renewal> = (outcome) => {
      if (this.#turn !== turn) return;
      if (!outcome.ok) return this.#fail(outcome.error);
      this.#unusable = outcome.value.kind !== 'integrated';
      if (outcome.value.kind === 'refused')
        return this.#fail(BaristaError.of(outcome.value.code, outcome.value.message));
      if (outcome.value.kind === 'renew') {
        this.#steps.renew(this.peer, request);
        return this.#fail(new BaristaError('ERR_BEHIND', outcome.value.message));
      }
      if (outcome.value.kind === 'deferred') return this.#defer(outcome.value);
      this.#count(batch);
      if (this.#alternate === null) {
        this.#works = true;
        this.#lastError = null;
        this.#peerPushedAt = null;
      } else if (this.#alternate.isLive) this.#peerPushedAt = this.#now;
      const lastedMs = this.#failures.succeeded(this.#now);
      if (lastedMs !== null) log.info({ peer, lastedMs }, `pulling from replica ${peer} works again`);
      if (outcome.value.more) return this.#step(ahead);
      if (this.#drift !== null) log.info({ peer }, `writes from replica ${peer} are no longer deferred`);
      this.#drift = null;
      if (this.#alternate?.isLive !== false) this.#currentAt = this.#now;
      this.#end(succeed(undefined));
    };
    this.#steps.integrate(peer, request, batch, integrated, this.#alternate?.isLive === false ? null : askedAt);
  }

  /** Pipelines the next request, and further ones if the peer can derive them, while this batch is applied. */
  #pipeline(request: PullRequest, batch: PullBatch<Op>): PipelinedRequest<Op> | null {
    // A bundle is read part by part, so nothing is requested ahead.
    const following = this.#alternate === null ? pullAhead(request, batch) : null;
    if (following === null) return null;
    const next = { ...following, bytesMax: this.#pace.bytes };
    this.#steps.pipelined(next, request);
    const asked = this.#following.shift();
    const { number = null } = batch;
    const ahead = { request: next, answer: asked ?? this.#call(next), follows: asked === undefined ? null : number };
    if (number !== null) this.#fillPipeline(next, batch);
    return ahead;
  }

  #fillPipeline(request: PullRequest, batch: PullBatch<Op>): void {
    const left = batch.left ?? (this.#total ?? 0) - this.#received - sizeOf(batch);
    // One batch was requested already.
    const wanted = Math.min(this.#pace.ahead, left / Math.max(sizeOf(batch), 1)) - 1;
    while (this.#following.length < wanted) {
      const nothing = { seen: new VersionVector(), resume: null, store: null };
      this.#following.push(this.#call({ ...request, ...nothing, ahead: true }));
    }
  }

  #count(batch: PullBatch<Op>): void {
    this.#received += sizeOf(batch);
    if (batch.left !== null) this.#total = this.#received + batch.left;
  }

  #defer({ origin, aheadMs }: Drift): void {
    const known = this.#drift?.origin === origin;
    this.#works = true;
    this.#drift = { origin, aheadMs };
    this.#lastError = 'ERR_CLOCK_DRIFT';
    const what = `replica ${this.peer} has a write of ${origin} that is ${aheadMs} ms ahead of the time of day`;
    const fields = { peer: this.peer, code: 'ERR_CLOCK_DRIFT', origin, aheadMs };
    if (!known) this.#context.log.warn(fields, `${what}: its writes are deferred`);
    this.#end(fail(new BaristaError('ERR_CLOCK_DRIFT', what)));
  }

  #fail(error: BaristaError): void {
    // Nothing can be exchanged until the disk works again.
    if (error.code === 'ERR_STORAGE') this.#unusable = true;
    if (this.#alternate === null) {
      if (isUnreachable(error.code)) this.#pace.broke();
      this.#works = false;
      this.#lastError = error.code;
      const { peer } = this;
      const { code, message } = error;
      const isLogged = this.oneWay !== 'in' && !this.#steps.isRetired(peer) && this.#failures.failed(this.#now);
      if (isLogged) this.#context.log.warn({ peer, code }, `cannot pull from replica ${peer}, retrying: ${message}`);
    }
    this.#end(fail(error));
  }

  #end(outcome: Outcome<void>): void {
    if (this.#turn !== null && this.#alternate?.isLive !== false) {
      this.#counts.ended += 1;
      if (!outcome.ok) this.#counts.failed += 1;
      this.#counts.writes += this.#received;
    }
    if (!outcome.ok) this.#steps.interrupted(this.peer);
    const left = this.#closed
      ? [...this.#waiting.splice(0), ...this.#alternates.splice(0).map(({ done }) => done)]
      : [];
    const ended = [...this.#callers, ...left];
    this.#callers = [];
    this.#turn = null;
    this.#following = [];
    this.#alternate = null;
    this.#expected = null;
    for (const done of ended) done(outcome);
    if (!this.#closed && this.#turn === null && this.isBusy) this.#begin();
    this.#steps.pullEnded();
  }
}

/** True if the peer itself answered. */
function isAnswered(outcome: Outcome<unknown>): boolean {
  return outcome.ok || !(isUnreachable(outcome.error.code) || outcome.error.code === 'ERR_CLOSED');
}

/** False if a pipelined reply does not follow the last batch, or the peer refused its request. */
function isUseful<Op>({ follows }: PipelinedRequest<Op>, outcome: Outcome<PullBatch<Op>>): boolean {
  if (follows === null) return true;
  return outcome.ok ? outcome.value.follows === follows : isUnreachable(outcome.error.code);
}

/** The number of writes or snapshot entries. */
function sizeOf<Op>({ store, writes }: PullBatch<Op>): number {
  return store?.entries.length ?? writes.length;
}

/** The pulls from a peer since it was linked. */
export interface PullCounts {
  readonly ended: number;
  readonly failed: number;
  /** The writes and snapshot entries received. */
  readonly writes: number;
}
