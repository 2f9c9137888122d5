import { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } from 'node:timers';
import type { Cancel } from '../base/time.js';
import { Scheduler } from '../lab/sim/scheduler.js';

/** A timer up to this long is part of some exchange, and runs without being waited for. */
export const PROMPT_MS_MAX = 64;
/** The real interval at which simulated time follows real time, and the number of intervals before it begins to. */
const FOLLOW_MS = 10;
const QUIET_INTERVALS = 5;
/** The longest real time for which one call of a hook stops simulated time. The hook may be waiting for the test. */
const HOLD_MS_MAX = 1_000;

/**
 * The simulated time of a cluster. It stands still, so that a test is repeatable, with two exceptions:
 *
 * - Messages and short timers are *prompt*. They run in the background, one in each turn of the event loop, so that the
 *   program's promises settle between any two of them.
 * - While the test does nothing, it presumably waits for something that needs a longer timer. Time then follows real time.
 *
 * The program's hooks run in real time, so simulated time waits for them.
 *
 * It takes its timers from `node:timers`, so the fake timers of a test framework do not stop it.
 */
export class SimulatedTime {
  readonly #scheduler = new Scheduler();
  readonly #startMs: number;
  readonly #follower = setInterval(() => this.#follow(), FOLLOW_MS).unref();
  /** The milliseconds that have passed for all clocks, but for no timer. */
  #skippedMs = 0;
  /** The number of prompt events that have yet to run. */
  #prompt = 0;
  /** The number of hooks that are running. */
  #holds = 0;
  readonly #alarms = new Set<{ readonly at: number; readonly ring: () => void; cancel: Cancel }>();
  #isPumping = false;
  /** Called once no prompt event is left. */
  #onIdle: (() => void)[] = [];
  /** The real intervals since the test last acted. Unlike a duration, a stall of the process counts only once. */
  #quiet = 0;

  constructor(startMs: number) {
    this.#startMs = startMs;
  }

  get elapsedMs(): number {
    return this.#scheduler.now + this.#skippedMs;
  }

  get now(): number {
    return this.#startMs + Math.floor(this.elapsedMs);
  }

  /** The time as timers count it. */
  get timerMs(): number {
    return this.#scheduler.now;
  }

  after(delayMs: number, run: () => void): Cancel {
    return delayMs <= PROMPT_MS_MAX ? this.promptly(delayMs, run) : this.#scheduler.after(delayMs, run);
  }

  /** Schedules a prompt event. All earlier timers run before it. */
  promptly(delayMs: number, run: () => void): Cancel {
    let isPending = true;
    const settle = (): void => {
      if (isPending) this.#prompt -= 1;
      isPending = false;
    };
    const cancel = this.#scheduler.after(delayMs, () => {
      settle();
      run();
    });
    this.#prompt += 1;
    this.#pump();
    return () => {
      settle();
      cancel();
    };
  }

  /** Schedules an event for which time must pass, however short its delay is. */
  slowly(delayMs: number, run: () => void): Cancel {
    return delayMs <= 0 ? this.promptly(0, run) : this.#scheduler.after(delayMs, run);
  }

  /** Like `slowly`, but the time that is skipped counts too. */
  alarm(delayMs: number, run: () => void): Cancel {
    const ring = (): void => {
      this.#alarms.delete(alarm);
      run();
    };
    const alarm = { at: this.elapsedMs + delayMs, ring, cancel: this.slowly(delayMs, ring) };
    this.#alarms.add(alarm);
    return () => {
      this.#alarms.delete(alarm);
      alarm.cancel();
    };
  }

  /** The time until the next alarm; infinite if there is none. */
  get untilAlarmMs(): number {
    return Math.min(...Array.from(this.#alarms, ({ at }) => Math.max(at - this.elapsedMs, 0)));
  }

  /** Runs all timers of the next milliseconds. */
  run(ms: number): Promise<void> {
    this.#quiet = 0;
    return new Promise((resolve) => this.promptly(ms, resolve));
  }

  /** Moves all clocks ahead, without running timers. */
  skip(ms: number): void {
    this.#quiet = 0;
    this.#skippedMs += ms;
    for (const alarm of ms > 0 ? this.#alarms : []) {
      alarm.cancel();
      alarm.cancel = this.slowly(alarm.at - this.elapsedMs, alarm.ring);
    }
  }

  /** Wraps a hook of the program, so that no time passes until its promise settles. Anything but a function is returned as it is. */
  awaiting<Hook>(hook: Hook): Hook {
    if (typeof hook !== 'function') return hook;
    return ((...given: unknown[]): unknown => {
      const result: unknown = hook(...given);
      if (typeof (result as Partial<Promise<unknown>> | null)?.then !== 'function') return result;
      const promise = Promise.resolve(result);
      this.#holdFor(promise);
      return promise;
    }) as Hook;
  }

  /** Resolves once no prompt event is left, and no hook is running. */
  idle(): Promise<void> {
    this.#quiet = 0;
    this.#pump();
    return new Promise((resolve) => this.#onIdle.push(resolve));
  }

  close(): void {
    for (const { cancel } of this.#alarms) cancel();
    clearInterval(this.#follower);
  }

  #holdFor(work: Promise<unknown>): void {
    let isHolding = true;
    const release = (): void => {
      if (isHolding) this.#holds -= 1;
      isHolding = false;
      clearTimeout(limit);
      this.#pump();
    };
    const limit = setTimeout(release, HOLD_MS_MAX);
    this.#holds += 1;
    work.then(release, release);
  }

  #pump(): void {
    if (this.#isPumping) return;
    this.#isPumping = true;
    setImmediate(() => {
      this.#isPumping = false;
      if (this.#holds > 0) {
        // Only the events of this instant run. The end of the hook starts the pump again.
        if (!this.#scheduler.runUntil(this.#scheduler.now, 1)) this.#pump();
        return;
      }
      if (this.#prompt === 0) {
        for (const resolve of this.#onIdle.splice(0)) resolve();
        return;
      }
      // The next turn is scheduled first, because the event may throw. It also finds what the event's promises schedule.
      this.#pump();
      this.#scheduler.step();
    });
  }

  #follow(): void {
    if (this.#prompt + this.#holds > 0) return;
    this.#quiet += 1;
    if (this.#quiet > QUIET_INTERVALS) this.promptly(FOLLOW_MS, () => undefined);
  }
}
