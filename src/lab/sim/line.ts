import { Patience, type Waiting } from '../../net/frames.js';
import { LARGE_REQUEST_BYTES_MIN, SILENT_MS_MIN, SILENT_TIMEOUTS_MAX, TOLD_EVERY_MS } from '../../net/limits.js';

/** A call in progress. */
export interface LineCall extends Waiting {
  /** The size of its request; 0 if that goes through at once. */
  readonly bytes: number;
  /** True if no other call was in progress when it was sent. */
  readonly isAlone: boolean;
}

/**
 * One TCP connection, as its caller knows it. `ReplicaConnection` has the same rules for how long calls wait, and for
 * when a connection is replaced by a new one. Times are on the caller's clock.
 */
export class Line {
  /** True if nothing goes through it any more, and neither side is told. */
  isSilent = false;
  readonly #patience: Patience;
  readonly #large = { calls: 0, bytes: 0 };
  #timeouts = 0;
  #toldAt = Number.NEGATIVE_INFINITY;

  constructor(now: number) {
    this.#patience = new Patience(now);
    this.#patience.connected(now);
  }

  sent({ bytes }: LineCall): void {
    if (bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(1, bytes);
  }

  /** Records that a part of a request has arrived. The caller is told of that from time to time. */
  arriving(now: number): void {
    if (now < this.#toldAt + TOLD_EVERY_MS) return;
    this.#toldAt = now;
    this.#patience.sending(now);
  }

  /** Records bytes of an answer. `isPartial`: more follow. */
  received(now: number, bytes: number, isPartial: boolean): void {
    this.#patience.received(now, bytes, isPartial);
  }

  answered(now: number, { bytes, sentAt, isAlone }: LineCall): void {
    this.#timeouts = 0;
    if (bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -bytes);
    else this.#patience.answered(now, sentAt, isAlone);
  }

  /** Returns the time until which the call may wait, as far as is known. */
  waitsUntil(call: LineCall): number {
    return this.#patience.waitsUntil(call, this.#large.bytes, true);
  }

  /**
   * Records that a call has waited too long. Returns true if the connection must be given up with it. `isIdle`: no
   * other call is in progress.
   */
  timedOut(now: number, call: LineCall, isIdle: boolean): boolean {
    if (call.bytes >= LARGE_REQUEST_BYTES_MIN) this.#countLarge(-1, -call.bytes);
    this.#timeouts += 1;
    return this.#patience.silentMs(now, call) >= SILENT_MS_MIN || (isIdle && this.#timeouts >= SILENT_TIMEOUTS_MAX);
  }

  #countLarge(calls: number, bytes: number): void {
    this.#large.calls += calls;
    this.#large.bytes += bytes;
    if (this.#large.calls === 0) this.#patience.sent();
  }
}
