import { BaristaError, type ErrorCode } from '../../../base/errors.js';
import type { LinkLimit } from '../../../base/flow/link-limit.js';
import type { ReplicaId } from '../../../base/ids.js';
import { HeldPoll } from '../../../base/long-poll.js';
import type { Done, Outcome } from '../../../base/outcome.js';
import { isUnreachable, mayBeElsewhere } from '../../../base/retry/failures.js';
import { StepError, type StepFailure, stepFailureOf } from '../../../base/step-error.js';
import type { LinkFailure, OneWay } from '../../core/messages/admin.js';
import type { Drift } from '../../core/messages/messages.js';
import type { DriverContext } from '../context.js';
import { PausedHere } from '../link-limits.js';
import { FailureLog } from '../loop/failure-log.js';
import { isRejection } from './rejections.js';

/** Failures to pull that end within this time, in milliseconds, are not logged. */
const LOG_AFTER_MS = 2_000;
/** A peer that pulled within this time, in milliseconds, counts as present. */
const PRESENT_MS = 60_000;
/** The longest time between two signs of life that counts as contact. It exceeds the longest backoff, unless the link is stuck. */
const SILENCE_MS_MAX = 45_000;
/** The heartbeat of a paused link may be renewed this long after its budget, in milliseconds. */
const RENEWAL_MS = 60_000;
/** The longest interval between the pulls of an idle link, in milliseconds. */
export const IDLE_PULL_MS_MAX = 30 * 60_000;

/** What the last exchanges with a peer say about it: whether it can be reached, and whether it can reach this replica. */
export class Contact {
  readonly #peer: ReplicaId;
  readonly #context: DriverContext;
  readonly #isRetired: () => boolean;
  /** The peer's heartbeat. Answering it early makes the peer pull. */
  readonly heartbeat: HeldPoll;
  readonly #failures = new FailureLog(LOG_AFTER_MS);
  #lastError: ErrorCode | null = null;
  /** The message of the last pull that failed. */
  lastMessage = '';
  /** The errors of the last pull over the link's own connection, and of the last push; null if it succeeded. */
  #pullError: BaristaError | null = null;
  #pushError: BaristaError | null = null;
  /** Why the peer cannot pull from this replica, as its status said; null if it has pulled since. */
  #failureAtPeer: StepFailure | null = null;
  /** True if the last pull over the link's own connection succeeded. */
  works = false;
  /** The write, too far ahead of the time of day, that the pull waits for; null if it does not wait. */
  drift: Drift | null = null;
  /** When the replica last held everything that the peer had; null if it never did. */
  currentAt: number | null = null;
  /** When a write or snapshot entry last arrived from the peer; null if none has. */
  arrivedAt: number | null = null;
  /** The sum of the short intervals between the peer's requests and replies. A call that is only outstanding shows nothing. */
  contactMs = 0;
  #heardAt = Number.NEGATIVE_INFINITY;
  /** True if the peer has refused the last pull, because its operator has paused the link. */
  isRefusedAsPaused = false;
  /** True if the last heartbeat of this replica's paused link has failed. */
  isPauseUnanswered = false;
  /** The peer's heartbeat while the link is paused. It is answered early if this replica resumes the link. */
  readonly #pauseHeartbeat: HeldPoll;
  /** The last such heartbeat: whether the peer has paused the link, and for how long that holds. */
  #pauseHeard: { readonly paused: boolean; readonly at: number; readonly forMs: number } | null = null;
  /** True if the peer has said in its last request, or in reply to the last push, that it cannot store anything. */
  isPeerFull = false;
  /** True if writes are pushed to the peer, because it cannot pull. */
  pushes = false;
  /** When the peer last pulled over a connection of its own; null if it never did. */
  #askedAt: number | null = null;
  /** When the peer last said that a reply is still arriving; null if it has pulled since. */
  #receivingAt: number | null = null;
  /** The rate to which the peer's operator has limited the link, as its fleet record says; null if there is none. */
  peerRate: number | null = null;
  /** When the peer last pushed its writes; null if it never did. */
  #peerPushedAt: number | null = null;

  constructor(peer: ReplicaId, context: DriverContext, isRetired: () => boolean) {
    this.#peer = peer;
    this.#context = context;
    this.#isRetired = isRetired;
    this.heartbeat = new HeldPoll(context.timers, () => {
      this.#askedAt &&= this.#now;
    });
    this.#pauseHeartbeat = new HeldPoll(context.timers, () => undefined);
  }

  /** The error code of the last pull; null if it succeeded, none was tried, the peer pushes its writes, or the link is paused. */
  get lastError(): ErrorCode | null {
    return this.oneWay === 'in' || this.isPaused ? null : this.#lastError;
  }

  /** The operator's limit of the link; undefined if there has never been one. */
  get limit(): LinkLimit | undefined {
    return this.#context.limits?.of(this.#peer);
  }

  /** The error for every call in either direction while this replica has paused the link; else null. */
  get refusal(): BaristaError | null {
    return this.#context.limits?.refusalOf(this.#peer) ?? null;
  }

  /** True if an operator has paused the link, at either end. */
  get isPaused(): boolean {
    return this.isPausedByPeer || this.limit?.throttle.paused === true;
  }

  /** True if the peer's operator has paused the link. That ends when the peer falls silent. */
  get isPausedByPeer(): boolean {
    return this.isRefusedAsPaused || (this.#isPauseHeard && this.#pauseHeard?.paused === true);
  }

  /** True if the link is paused, and a heartbeat in either direction shows that the peer is present. */
  get isPausedAndPresent(): boolean {
    const isCalling = this.isRefusedAsPaused || this.limit?.throttle.paused === true;
    return this.isPaused && (this.#isPauseHeard || (isCalling && !this.isPauseUnanswered));
  }

  get #isPauseHeard(): boolean {
    return this.#pauseHeard !== null && Math.abs(this.#now - this.#pauseHeard.at) < this.#pauseHeard.forMs;
  }

  /** Holds the heartbeat of a paused link. `paused` is as in `UpdateNotice`. */
  holdPauseHeartbeat(paused: boolean, budgetMs: number, done: Done<void>): void {
    const heldMs = Math.min(budgetMs, IDLE_PULL_MS_MAX);
    this.#pauseHeard = { paused, at: this.#now, forMs: heldMs + RENEWAL_MS };
    // The peer may wait for the end of a pause that has ended already.
    this.#pauseHeartbeat.hold(paused || this.refusal !== null ? heldMs : 0, done);
  }

  /** Answers the peer's heartbeats, which makes it pull. */
  releaseHeartbeats(): void {
    this.heartbeat.signal();
    this.#pauseHeartbeat.signal();
    this.#pauseHeartbeat.acknowledge();
  }

  /** Records that the link was paused or resumed here. Earlier errors say nothing any more. */
  pauseChanged(): void {
    this.works = this.isRefusedAsPaused = false;
    this.#lastError = this.#pullError = this.#pushError = this.#failureAtPeer = null;
    // The peer pulls, and so learns of the change.
    this.releaseHeartbeats();
  }

  /** The side that carries the writes of both; null if each side pulls, or if that is not known yet. */
  get oneWay(): OneWay | null {
    if (this.pushes) return 'out';
    // The private address of a peer behind NAT may belong to another machine in this network.
    const isUnreached = mayBeElsewhere(this.#lastError);
    const isPushed = this.#peerPushedAt !== null && this.#now - this.#peerPushedAt < 2 * IDLE_PULL_MS_MAX;
    return isUnreached && (isPushed || this.isPeerFull) && (this.wasAsked(PRESENT_MS) || this.isReceiving)
      ? 'in'
      : null;
  }

  /** True while the peer makes no request because it is still receiving the last reply. */
  get isReceiving(): boolean {
    return this.#receivingAt !== null && Math.abs(this.#now - this.#receivingAt) < PRESENT_MS;
  }

  /** Records a request or a reply. After a long silence, the peer may be back from an absence. */
  heard(): void {
    const silentMs = this.#now - this.#heardAt;
    this.#heardAt = this.#now;
    if (silentMs > 0 && silentMs <= (this.isStuck ? PRESENT_MS : SILENCE_MS_MAX)) this.contactMs += silentMs;
  }

  heardReceiving(): void {
    this.#receivingAt = this.#now;
  }

  /** True if the peer pulled within so many milliseconds, or has nothing to pull and a heartbeat outstanding. */
  wasAsked(withinMs: number): boolean {
    return this.#askedAt !== null && (this.heartbeat.isQuiet || this.#now - this.#askedAt < withinMs);
  }

  /** True if the last pull failed for a reason that a prompt retry is unlikely to remove. */
  get isFailing(): boolean {
    return mayBeElsewhere(this.lastError) || this.isRejected;
  }

  /** True if the last pull has reached the peer and failed all the same, as with a full disk or a deferred write. */
  get isStuck(): boolean {
    return this.lastError !== null && !this.isFailing;
  }

  /** True if the peer itself has rejected the last pull. */
  get isRejected(): boolean {
    return this.isPaused || (this.lastError !== null && this.#pullError !== null && isRejection(this.#pullError));
  }

  /** The step that fails, for each direction in which no writes travel. */
  get failures(): readonly LinkFailure[] {
    if (this.isPaused) return [];
    const receive = this.lastError === null ? null : failureOf(this.#pullError);
    const send = this.pushes ? failureOf(this.#pushError) : this.works ? this.#failureAtPeer : null;
    return [
      ...(receive === null ? [] : [{ direction: 'receive', ...receive } as const]),
      ...(send === null ? [] : [{ direction: 'send', ...send } as const]),
    ];
  }

  /** Records why the peer cannot pull, as its own status says. A pull may have overtaken that status. */
  heardOfFailure(failure: StepFailure | undefined): void {
    this.#failureAtPeer =
      failure === undefined || this.wasAsked(LOG_AFTER_MS)
        ? null
        : { step: failure.step, text: `replica ${this.#peer} reports: ${failure.text}` };
  }

  pushEnded(outcome: Outcome<void>): void {
    this.#pushError = outcome.ok ? null : outcome.error;
    this.isPeerFull = isDiskFault(this.#pushError?.code);
  }

  /** Records that part of a large batch has arrived during the peer's push. It may be the first, and take minutes. */
  pushArriving(): void {
    this.#peerPushedAt = this.#now;
  }

  /** Records that the peer pulls, so that nothing need be pushed to it. */
  asked(): void {
    this.heard();
    this.#askedAt = this.#now;
    this.#receivingAt = null;
    this.pushes = false;
    if (this.isPausedByPeer) this.#lastError = this.#pullError = null;
    this.isRefusedAsPaused = false;
    this.#pauseHeard = null;
    this.#failureAtPeer = null;
    this.#pushError = null;
    this.heartbeat.acknowledge();
  }

  /** Forgets that the peer has pulled. */
  forgetAsked(): void {
    this.#askedAt = null;
  }

  /** Records that a batch with so many writes or snapshot entries was applied. */
  batchApplied(route: Route, size: number): void {
    const peer = this.#peer;
    if (route !== 'bundle') this.heard();
    if (route !== 'bundle') this.isRefusedAsPaused = false;
    if (route === 'pushed') this.#failureAtPeer = null;
    if (size > 0) this.arrivedAt = Math.floor(this.#now);
    if (route === 'own') {
      this.#pauseHeard = null;
      this.works = !this.isPaused;
      this.#lastError = null;
      this.#pullError = null;
      this.#peerPushedAt = null;
    } else if (route === 'pushed') this.#peerPushedAt = this.#now;
    const lastedMs = this.#failures.succeeded(this.#now);
    if (lastedMs !== null) this.#context.log.info({ peer, lastedMs }, `pulling from replica ${peer} works again`);
  }

  /** Records that the last batch of a pull was applied. */
  pullCompleted(route: Route): void {
    const peer = this.#peer;
    if (this.drift !== null) this.#context.log.info({ peer }, `writes from replica ${peer} are no longer deferred`);
    this.drift = null;
    if (route !== 'bundle') this.currentAt = this.#now;
  }

  /** Records that a batch was beyond the drift limit, and returns the error for the callers of the pull. */
  deferred({ origin, aheadMs }: Drift): BaristaError {
    const isKnown = this.drift?.origin === origin;
    this.heard();
    this.works = true;
    this.drift = { origin, aheadMs };
    this.#lastError = 'ERR_CLOCK_DRIFT';
    this.#pullError = null;
    const what = `replica ${this.#peer} has a write of ${origin} that is ${aheadMs} ms ahead of the time of day`;
    this.lastMessage = what;
    const fields = { peer: this.#peer, code: 'ERR_CLOCK_DRIFT', origin, aheadMs };
    if (!isKnown) this.#context.log.warn(fields, `${what}: its writes are deferred`);
    return new BaristaError('ERR_CLOCK_DRIFT', what);
  }

  /** Records that a pull over the link's own connection has failed. */
  failed(error: BaristaError): void {
    const { code, message } = error;
    const peer = this.#peer;
    if (!isUnreachable(code) && StepError.stepOf(error) === null) this.heard();
    this.works = false;
    this.#lastError = code;
    this.#pullError = error;
    this.lastMessage = message;
    this.isRefusedAsPaused = error.reason === 'paused' && !(error instanceof PausedHere);
    const isLogged = !this.isPaused && this.oneWay !== 'in' && !this.#isRetired() && this.#failures.failed(this.#now);
    if (isLogged) this.#context.log.warn({ peer, code }, `cannot pull from replica ${peer}, retrying: ${message}`);
  }

  get #now(): number {
    return this.#context.clock.now();
  }
}

export function isDiskFault(code: ErrorCode | undefined): boolean {
  return code === 'ERR_STORAGE' || code === 'ERR_NO_ROOM';
}

/** A simulated network has no steps, so its failures name none. */
function failureOf(error: BaristaError | null): StepFailure | null {
  return error === null || (isUnreachable(error.code) && StepError.stepOf(error) === null)
    ? null
    : stepFailureOf(error);
}

/** How the batches of a pull arrive: over the link's own connection, over one that the peer has opened, or from a bundle. */
export type Route = 'own' | 'pushed' | 'bundle';
