import type { BaristaError } from '../base/errors.js';
import { type Done, fail } from '../base/outcome.js';
import { RingMap } from '../base/ring-map.js';
import type { Method } from './services.js';

/** A call in flight. Its times are from `performance.now()`. */
export interface PendingCall {
  readonly method: Method<unknown, unknown>;
  readonly done: Done<unknown>;
  /** The inactivity timeout. */
  readonly timeoutMs: number;
  /** True for a long poll, whose reply the replica may delay. */
  readonly isLongPoll: boolean;
  /** True if only long polls were in flight when it was sent. */
  readonly isAlone: boolean;
  /** See `Waiting`. */
  readonly isOfLink: boolean;
  readonly bytes: number;
  readonly sentAt: number;
  /** When to check whether the call has timed out. */
  deadline: number;
}

/**
 * The calls in flight on one connection, by sequence id. They share one timer, which is set to the earliest deadline
 * and not touched when calls complete. At its deadline a call times out, unless the deadline has been extended.
 */
export class PendingCalls {
  readonly #calls = new RingMap<PendingCall>();
  readonly #deadlineOf: (call: PendingCall) => number;
  readonly #onTimeouts: (calls: readonly PendingCall[]) => void;
  #timer: NodeJS.Timeout | null = null;
  #timerAt = Number.POSITIVE_INFINITY;
  /** The number of long polls. They do not delay other calls. */
  held = 0;

  constructor(deadlineOf: (call: PendingCall) => number, onTimeouts: (calls: readonly PendingCall[]) => void) {
    this.#deadlineOf = deadlineOf;
    this.#onTimeouts = onTimeouts;
  }

  get size(): number {
    return this.#calls.size;
  }

  add(sequenceId: number, call: PendingCall): void {
    this.#calls.add(sequenceId, call);
    if (call.isLongPoll) this.held++;
    if (call.deadline < this.#timerAt) this.#arm(call.deadline);
  }

  take(sequenceId: number): PendingCall | undefined {
    const call = this.#calls.take(sequenceId);
    if (call?.isLongPoll === true) this.held--;
    return call;
  }

  failAll(error: BaristaError): void {
    const calls = this.#calls.entries();
    this.#calls.clear();
    this.held = 0;
    this.#disarm();
    for (const [, call] of calls) call.done(fail(error));
  }

  #arm(deadline: number): void {
    this.#disarm();
    this.#timerAt = deadline;
    const delayMs = Math.min(Math.ceil(deadline - performance.now()), 0x7fff_ffff);
    // The timer need not keep the process alive: the socket does. `setImmediate` ensures that replies that arrived
    // while the process was paused are read before any call times out.
    this.#timer = setTimeout(() => setImmediate(() => this.#expire()), Math.max(delayMs, 1)).unref();
  }

  #disarm(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    this.#timerAt = Number.POSITIVE_INFINITY;
  }

  #expire(): void {
    this.#disarm();
    if (this.#calls.size === 0) return;
    const now = performance.now();
    const expired: PendingCall[] = [];
    let earliest = Number.POSITIVE_INFINITY;
    for (const [sequenceId, call] of this.#calls.entries()) {
      if (call.deadline <= now) call.deadline = this.#deadlineOf(call);
      if (call.deadline <= now) {
        this.take(sequenceId);
        expired.push(call);
      } else if (call.deadline < earliest) earliest = call.deadline;
    }
    if (earliest < Number.POSITIVE_INFINITY) this.#arm(earliest);
    if (expired.length > 0) this.#onTimeouts(expired);
  }
}
