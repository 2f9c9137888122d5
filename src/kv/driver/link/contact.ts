import { BaristaError, type ErrorCode } from '../../../base/errors.js';
import type { ReplicaId } from '../../../base/ids.js';
import { HeldPoll } from '../../../base/long-poll.js';
import { isUnreachable, mayBeElsewhere } from '../../../base/retry/failures.js';
import type { OneWay } from '../../core/messages/admin.js';
import type { Drift } from '../../core/messages/messages.js';
import type { DriverContext } from '../context.js';
import { FailureLog } from '../loop/failure-log.js';
import { isRejection } from './rejections.js';

/** Failures to pull that end within this time, in milliseconds, are not logged. */
const LOG_AFTER_MS = 2_000;
/** A peer that pulled within this time, in milliseconds, counts as present. */
const PRESENT_MS = 60_000;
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
  /** True if the last pull over the link's own connection succeeded. */
  works = false;
  /** The write, too far ahead of the time of day, that the pull waits for; null if it does not wait. */
  drift: Drift | null = null;
  /** When the replica last held everything that the peer had; null if it never did. */
  currentAt: number | null = null;
  /** When a write or snapshot entry last arrived from the peer; null if none has. */
  arrivedAt: number | null = null;
  /** The number of requests and replies that have come from the peer. A call that is only outstanding shows nothing. */
  signs = 0;
  /** True if writes are pushed to the peer, because it cannot pull. */
  pushes = false;
  /** When the peer last pulled over a connection of its own; null if it never did. */
  #askedAt: number | null = null;
  /** When the peer last pushed its writes; null if it never did. */
  #peerPushedAt: number | null = null;

  constructor(peer: ReplicaId, context: DriverContext, isRetired: () => boolean) {
    this.#peer = peer;
    this.#context = context;
    this.#isRetired = isRetired;
    this.heartbeat = new HeldPoll(context.timers, () => {
      this.#askedAt &&= this.#now;
    });
  }

  /** The error code of the last pull; null if it succeeded, none was tried, or the peer pushes its writes. */
  get lastError(): ErrorCode | null {
    return this.oneWay === 'in' ? null : this.#lastError;
  }

  /** The side that carries the writes of both; null if each side pulls, or if that is not known yet. */
  get oneWay(): OneWay | null {
    if (this.pushes) return 'out';
    // The private address of a peer behind NAT may belong to another machine in this network.
    const isUnreached = mayBeElsewhere(this.#lastError);
    const isPushed = this.#peerPushedAt !== null && this.#now - this.#peerPushedAt < 2 * IDLE_PULL_MS_MAX;
    return isUnreached && isPushed && this.wasAsked(PRESENT_MS) ? 'in' : null;
  }

  /** True if the peer pulled within so many milliseconds, or has nothing to pull and a heartbeat outstanding. */
  wasAsked(withinMs: number): boolean {
    return this.#askedAt !== null && (this.heartbeat.isQuiet || this.#now - this.#askedAt < withinMs);
  }

  /** True if the last pull failed for a reason that a prompt retry is unlikely to remove. */
  get isFailing(): boolean {
    const { lastError } = this;
    return mayBeElsewhere(lastError) || isRejection(lastError);
  }

  /** Records that the peer pulls, so that nothing need be pushed to it. */
  asked(): void {
    this.signs += 1;
    this.#askedAt = this.#now;
    this.pushes = false;
    this.heartbeat.acknowledge();
  }

  /** Forgets that the peer has pulled. */
  forgetAsked(): void {
    this.#askedAt = null;
  }

  /** Records that a batch with so many writes or snapshot entries was applied. */
  batchApplied(route: Route, size: number): void {
    const peer = this.#peer;
    if (route !== 'bundle') this.signs += 1;
    if (size > 0) this.arrivedAt = Math.floor(this.#now);
    if (route === 'own') {
      this.works = true;
      this.#lastError = null;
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
    this.signs += 1;
    this.works = true;
    this.drift = { origin, aheadMs };
    this.#lastError = 'ERR_CLOCK_DRIFT';
    const what = `replica ${this.#peer} has a write of ${origin} that is ${aheadMs} ms ahead of the time of day`;
    this.lastMessage = what;
    const fields = { peer: this.#peer, code: 'ERR_CLOCK_DRIFT', origin, aheadMs };
    if (!isKnown) this.#context.log.warn(fields, `${what}: its writes are deferred`);
    return new BaristaError('ERR_CLOCK_DRIFT', what);
  }

  /** Records that a pull over the link's own connection has failed. */
  failed({ code, message }: BaristaError): void {
    const peer = this.#peer;
    if (!isUnreachable(code)) this.signs += 1;
    this.works = false;
    this.#lastError = code;
    this.lastMessage = message;
    const isLogged = this.oneWay !== 'in' && !this.#isRetired() && this.#failures.failed(this.#now);
    if (isLogged) this.#context.log.warn({ peer, code }, `cannot pull from replica ${peer}, retrying: ${message}`);
  }

  get #now(): number {
    return this.#context.clock.now();
  }
}

/** How the batches of a pull arrive: over the link's own connection, over one that the peer has opened, or from a bundle. */
export type Route = 'own' | 'pushed' | 'bundle';
