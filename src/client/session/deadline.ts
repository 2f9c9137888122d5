import { BaristaError, toBaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { onAbort } from '../on-abort.js';
import { kindName } from './kind-name.js';
import { TIMEOUT_MS_MAX } from './limits.js';

/** Only sessions call this. Devices import the module too, and compile without the types of Node.js. */
declare function setImmediate(run: () => void): unknown;

/**
 * The timeout and abort signal of a call. It uses the monotonic clock: a call in flight continues after the machine
 * sleeps, and is unaffected by changes to the wall clock. Whether a write may still be retried is decided by a
 * stopwatch, which does count sleep.
 */
export class Deadline {
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  readonly #at: number;

  /** Throws ERR_OPTION for an invalid limit, ERR_ABORTED if the signal has fired. */
  constructor(timeoutMs: number, signal: AbortSignal | undefined) {
    this.timeoutMs = checkedMs('timeoutMs', timeoutMs);
    if (signal !== undefined && !(signal instanceof AbortSignal)) {
      throw new BaristaError('ERR_OPTION', 'signal is not an AbortSignal');
    }
    this.signal = signal;
    this.#at = performance.now() + timeoutMs;
    if (signal?.aborted === true) throw aborted(signal);
  }

  /** The remaining milliseconds; never negative. */
  get leftMs(): number {
    return Math.max(0, this.#at - performance.now());
  }

  /** Throws ERR_TIMEOUT if no time is left. */
  check(what: string): void {
    if (this.leftMs === 0) throw timeout(what, this.timeoutMs);
  }

  /**
   * Runs `start` and resolves with its result. Rejects with ERR_TIMEOUT after `timeoutMs` or at the deadline, and with
   * ERR_ABORTED when the signal fires.
   */
  run<T>(what: string, start: (done: Done<T>) => void, timeoutMs = Number.POSITIVE_INFINITY): Promise<T> {
    const { signal } = this;
    const { leftMs } = this;
    const limitMs = Math.min(timeoutMs, leftMs);
    return new Promise<T>((resolve, reject) => {
      if (signal?.aborted === true) return reject(aborted(signal));
      let isOver = false;
      const end = (): boolean => {
        if (isOver) return false;
        isOver = true;
        clearTimeout(timer);
        stopListening();
        return true;
      };
      const stopListening = onAbort(signal, () => {
        if (end()) reject(aborted(signal as AbortSignal));
      });
      const expire = (): void => {
        if (end()) reject(timeout(what, timeoutMs < leftMs ? timeoutMs : this.timeoutMs));
      };
      // The reply may have arrived while the event loop was blocked. `setImmediate` lets it be read first.
      const timer = setTimeout(() => setImmediate(expire), limitMs);
      const done: Done<T> = (outcome) => {
        if (!end()) return;
        if (outcome.ok) resolve(outcome.value);
        else reject(outcome.error);
      };
      try {
        start(done);
      } catch (thrown) {
        done(fail(toBaristaError(thrown)));
      }
    });
  }
}

/** Resolves after `ms`. Rejects as `Deadline.run` does. */
export async function pause(what: string, deadline: Deadline, ms: number): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    await deadline.run<void>(what, (done) => {
      timer = setTimeout(() => done(succeed(undefined)), ms);
    });
  } finally {
    clearTimeout(timer);
  }
}

function timeout(what: string, limitMs: number): BaristaError {
  return new BaristaError('ERR_TIMEOUT', `${what} took more than ${Math.round(limitMs)} ms`);
}

function aborted(signal: AbortSignal): BaristaError {
  return new BaristaError('ERR_ABORTED', 'the caller aborted', { cause: signal.reason });
}

/** Returns `ms`. Throws ERR_OPTION if it is not a number of milliseconds from 0 to an hour. */
export function checkedMs(name: string, ms: number): number {
  if (typeof ms === 'number' && ms >= 0 && ms <= TIMEOUT_MS_MAX) return ms;
  const given = typeof ms === 'number' ? ms : kindName(ms);
  throw new BaristaError('ERR_OPTION', `${name} must be from 0 to ${TIMEOUT_MS_MAX} milliseconds, not ${given}`);
}

/**
 * Returns a function that reports the milliseconds elapsed since this call. It takes the larger of two clocks, because
 * the monotonic clock stops while the machine sleeps and the wall clock may be set back. So it never underestimates.
 */
export function startStopwatch(): () => number {
  const startedAt = performance.now();
  const wall = Date.now();
  return () => Math.max(performance.now() - startedAt, Date.now() - wall);
}
