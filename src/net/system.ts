import type { Clock, Timers } from '../base/time.js';

export const systemClock: Clock = { now: () => Date.now() };

/** Monotonic milliseconds, unaffected by clock changes. They do not advance while the machine is suspended. */
export const monotonicMs = (): number => performance.now();

export const systemTimers: Timers = {
  after: (delayMs, run) => {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
  // Runs after the frames of the current read, and after the continuations of the calls that just completed.
  soon: (run) => process.nextTick(run),
};
