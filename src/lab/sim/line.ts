import { AdaptiveTimeout, type Waiting } from '../../net/frames.js';
import { LARGE_REQUEST_BYTES_MIN, PROGRESS_INTERVAL_MS, SILENT_MS_MIN, SILENT_TIMEOUTS_MAX } from '../../net/limits.js';

/** A call in progress. */
export interface LineCall extends Waiting {
  /** The size of its request; 0 if the link has no bandwidth limit. */
  readonly bytes: number;
  /** True if no other call was in progress when it was sent. */
  readonly isAlone: boolean;
}

/**
 * One TCP connection, from the caller's side. It has the timeout and reconnect rules of `ReplicaConnection`. Times are
 * on the caller's clock.
 */
export class Line {
  /** True if it drops everything, and neither side notices. */
  isSilent = false;
  readonly #timeout: AdaptiveTimeout;
  readonly #large = { calls: 0, bytes: 0 };
  #timeouts = 0;
  #reportedAt = Number.NEGATIVE_INFINITY;

  constructor(now: number) {
    this.#timeout = new AdaptiveTimeout(now);
    this.#timeout.connected(now);
  }

  sent({ bytes }: LineCall): void {
    if (bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(1, bytes);
  }

  /** Records that a part of a request has arrived. True if the caller gets one of its periodic progress reports. */
  arriving(now: number): boolean {
    if (now < this.#reportedAt + PROGRESS_INTERVAL_MS) return false;
    this.#reportedAt = now;
    this.#timeout.sending(now);
    return true;
  }

  /** Records bytes of an answer. `isPartial`: more follow. */
  received(now: number, bytes: number, isPartial: boolean): void {
    this.#timeout.received(now, bytes, isPartial);
  }

  answered(now: number, { bytes, sentAt, isAlone }: LineCall): void {
    this.#timeouts = 0;
    if (bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -bytes);
    else this.#timeout.answered(now, sentAt, isAlone);
  }

  /** Returns the call's current deadline. */
  waitsUntil(call: LineCall): number {
    return this.#timeout.deadlineOf(call, this.#large.bytes, true);
  }

  /** Records a timeout. Returns true if the connection must be closed too. `isIdle`: no other call is in flight. */
  timedOut(now: number, call: LineCall, isIdle: boolean): boolean {
    if (call.bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -call.bytes);
    this.#timeouts += 1;
    return this.#timeout.silentMs(now, call) >= SILENT_MS_MIN || (isIdle && this.#timeouts >= SILENT_TIMEOUTS_MAX);
  }

  #countLarge(calls: number, bytes: number): void {
    this.#large.calls += calls;
    this.#large.bytes += bytes;
    if (this.#large.calls === 0) this.#timeout.sent();
  }
}
