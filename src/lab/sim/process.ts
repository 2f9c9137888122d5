import type { Cancel, Clock, Timers } from '../../base/time.js';
import type { Scheduler } from './scheduler.js';

/** Wall-clock time at virtual time 0: 2000-01-01. */
export const EPOCH_MS = 946_684_800_000;

/** A wall clock before this time counts as not set: five years before the world begins. */
export const EARLIEST_MS = EPOCH_MS - 5 * 365 * 86_400_000;

/** Returns the time of a wall clock that is ahead by `skewMs`. */
export function wallClockAt({ now, skipped }: Scheduler, skewMs: number): number {
  return EPOCH_MS + now + skipped.wallMs + skewMs;
}

/**
 * A process of the simulated world. While it is paused its events queue up. After it is killed they are dropped. While
 * its machine sleeps its timers stop too, but its wall clock keeps running.
 */
export class SimProcess implements Clock, Timers {
  /** Milliseconds by which its wall clock is ahead of the world's. */
  skewMs = 0;
  readonly #scheduler: Scheduler;
  #state: 'running' | 'paused' | 'dead' = 'running';
  /** The time at which the machine fell asleep; null if it is awake. */
  #asleepSince: number | null = null;
  /** Milliseconds that the machine slept before. */
  #sleptMs = 0;
  #backlog: (() => void)[] = [];
  readonly #guard: (step: () => void) => void;

  /** `guard` runs each step of the process, and handles its exceptions. */
  constructor(scheduler: Scheduler, guard: (step: () => void) => void = (step) => step()) {
    this.#scheduler = scheduler;
    this.#guard = guard;
  }

  get isDead(): boolean {
    return this.#state === 'dead';
  }

  get isPaused(): boolean {
    return this.#state === 'paused';
  }

  get isAsleep(): boolean {
    return this.#asleepSince !== null;
  }

  now(): number {
    return wallClockAt(this.#scheduler, this.skewMs);
  }

  after(delayMs: number, run: () => void): Cancel {
    let cancelled = false;
    const due = this.steadyMs + Math.ceil(delayMs);
    const ring = (): void => {
      if (cancelled) return;
      const leftMs = due - this.steadyMs;
      if (leftMs <= 0) run();
      else cancelEvent = this.#scheduler.after(leftMs, () => this.run(ring));
    };
    let cancelEvent = this.#scheduler.after(Math.ceil(delayMs), () => this.run(ring));
    return () => {
      cancelled = true;
      cancelEvent();
    };
  }

  soon(run: () => void): void {
    this.#scheduler.after(0, () => this.run(run));
  }

  /** Runs a step in the process: immediately, when it resumes, or never. */
  run(step: () => void): void {
    if (this.#state === 'running') this.#guard(step);
    else if (this.#state === 'paused') this.#backlog.push(step);
  }

  /** Pauses the process because its machine sleeps. The time until `wake` does not count for its timers. */
  sleep(): void {
    if (this.#state !== 'running') return;
    this.pause();
    this.#asleepSince = this.#scheduler.now;
  }

  wake(): void {
    if (this.#asleepSince === null) return;
    this.#sleptMs += this.#scheduler.now - this.#asleepSince;
    this.#asleepSince = null;
    this.resume();
  }

  /** A monotonic clock, which stops while the machine sleeps. */
  get steadyMs(): number {
    return (this.#asleepSince ?? this.#scheduler.now) - this.#sleptMs;
  }

  pause(): void {
    if (this.#state === 'running') this.#state = 'paused';
  }

  resume(): void {
    if (this.#state !== 'paused' || this.#asleepSince !== null) return;
    this.#state = 'running';
    const backlog = this.#backlog;
    this.#backlog = [];
    for (const [i, step] of backlog.entries()) {
      // A step may pause or kill the process.
      if (this.#state !== 'running') {
        this.#backlog = this.#state === 'paused' ? [...backlog.slice(i), ...this.#backlog] : [];
        return;
      }
      this.#guard(step);
    }
  }

  kill(): void {
    this.#state = 'dead';
    this.#backlog = [];
  }
}
