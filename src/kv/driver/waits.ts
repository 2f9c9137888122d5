import { BaristaError } from '../../base/errors.js';
import { backoffMs } from '../../base/retry/backoff.js';
import type { Cancel, Timers } from '../../base/time.js';
import type { Awaited } from '../core/membership/surveyor.js';
import type { WriteState, WriteStateRequest } from '../core/messages/read.js';
import { VersionVector } from '../core/model/version-vector.js';
import type { AcceptStamp } from '../core/model/write.js';
import type { DriverContext } from './context.js';

/** The current value that a caller waits for, and whether it is enough. */
interface Polled<T> {
  readonly value: T;
  readonly isEnough: boolean;
}

interface Wait {
  /** Answers if the value is enough, or if this is the `last` check. True if it answered. */
  poll(last: boolean): boolean;
  readonly cancel: Cancel;
}

/** The delay before neighbours are asked again, in milliseconds. It doubles each time, up to the maximum. */
const ASK_MS = 4;
const ASK_MS_MAX = 1_024;

/** Holds callers until writes have arrived or replicated, or their budget is spent. */
export class Waits {
  readonly #context: DriverContext;
  readonly #ask: () => void;
  readonly #waiting = new Set<Wait>();
  readonly #pollSoon: CoalescedTask;
  #asking: { readonly delayMs: number; readonly cancel: Cancel } | null = null;

  /** `ask` asks the neighbours what they hold. It is called at growing intervals while a caller waits. */
  constructor(context: DriverContext, ask: () => void) {
    this.#context = context;
    this.#ask = ask;
    this.#pollSoon = new CoalescedTask(context.timers, () => {
      for (const wait of [...this.#waiting]) wait.poll(false);
    });
  }

  get size(): number {
    return this.#waiting.size;
  }

  /** Waits until the value is enough, and calls `done` once. Returns an error if too many calls wait already. */
  wait<T>(budgetMs: number, poll: () => Polled<T>, done: (value: T) => void): BaristaError | null {
    const now = poll();
    if (now.isEnough || budgetMs === 0) {
      done(now.value);
      return null;
    }
    if (this.#waiting.size >= this.#context.settings.waitsMax) {
      return new BaristaError('ERR_OVERLOADED', `${this.#context.settings.waitsMax} calls are already waiting`);
    }
    const wait: Wait = {
      poll: (last) => {
        const { value, isEnough } = poll();
        if (!isEnough && !last) return false;
        this.#waiting.delete(wait);
        wait.cancel();
        done(value);
        return true;
      },
      cancel: this.#context.timers.after(Math.min(budgetMs, this.#context.settings.waitMsMax), () => wait.poll(true)),
    };
    this.#waiting.add(wait);
    this.#askAgain(ASK_MS);
    return null;
  }

  /** Checks the waiting calls soon, because something may have arrived. */
  changed(): void {
    if (this.#waiting.size > 0) this.#pollSoon.ask();
  }

  /** Answers all waiting calls with the current state, and cancels every timer. */
  close(): void {
    this.#asking?.cancel();
    this.#asking = null;
    for (const wait of [...this.#waiting]) wait.poll(true);
  }

  #askAgain(delayMs: number): void {
    if (this.#asking !== null && this.#asking.delayMs <= delayMs) return;
    this.#asking?.cancel();
    const ask = (): void => {
      this.#asking = null;
      if (this.#waiting.size === 0) return;
      this.#ask();
      this.#askAgain(backoffMs(delayMs, 1, ASK_MS_MAX));
    };
    this.#asking = { delayMs, cancel: this.#context.timers.after(delayMs, ask) };
  }
}

/** Runs a task soon. Requests that arrive before it runs share one run. */
export class CoalescedTask {
  readonly #timers: Timers;
  readonly #run: () => void;
  #isDue = false;

  constructor(timers: Timers, run: () => void) {
    this.#timers = timers;
    this.#run = run;
  }

  ask(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    this.#timers.soon(() => {
      this.#isDue = false;
      this.#run();
    });
  }
}

/** The number of rounds in which only neighbours are asked, if there are enough. Later rounds start surveys. */
const ROUNDS_OF_NEIGHBOURS = 4;
/** The number of rounds before stability reports are requested too, for replicas that do not support surveys. */
const ROUNDS_OF_SURVEYS = 8;

interface AwaitedState {
  readonly request: WriteStateRequest;
  readonly poll: () => Polled<WriteState>;
  /** The number of times that others were asked since the wait began. */
  rounds: number;
}

/** The writes whose state callers wait for. */
export class AwaitedStates {
  readonly #waiting = new Set<AwaitedState>();

  get size(): number {
    return this.#waiting.size;
  }

  /** Adds a waiting call. The returned function removes it. */
  add(request: WriteStateRequest, poll: () => Polled<WriteState>): () => void {
    const waiting = { request, poll, rounds: 0 };
    this.#waiting.add(waiting);
    return () => this.#waiting.delete(waiting);
  }

  /** Counts one more round of questions. True if this round should ask the members for stability reports. */
  nextRound(): boolean {
    let attest = false;
    for (const waiting of this.#waiting) {
      waiting.rounds += 1;
      attest ||= waiting.rounds > ROUNDS_OF_SURVEYS;
    }
    return attest;
  }

  /** The awaited writes that need a survey beyond the `neighbours`; null if there are none. */
  beyond(
    neighbours: number,
    seen: VersionVector,
    claimedFor: (stamp: AcceptStamp) => AcceptStamp | null,
  ): Awaited | null {
    const writes = new VersionVector();
    const stable = new VersionVector();
    for (const { request, poll, rounds } of this.#waiting) {
      const stamp = claimedFor(request.stamp);
      const isNear = !request.stable && request.holders <= 1 + neighbours && rounds <= ROUNDS_OF_NEIGHBOURS;
      if (isNear || stamp === null || !seen.includes(stamp) || poll().isEnough) continue;
      writes.raise(stamp.origin, stamp.acceptTime);
      if (request.stable) stable.raise(stamp.origin, stamp.acceptTime);
    }
    return writes.size === 0 ? null : { writes, stable: stable.size === 0 ? null : stable };
  }
}
