import type { Clock, Timers } from '../base/time.js';

export const systemClock: Clock = { now: () => Date.now() };

/** Monotonic milliseconds, which setting the clock does not change. They stand still while the machine sleeps. */
export const steadyMs = (): number => performance.now();

export const systemTimers: Timers = {
  after: (delayMs, run) => {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
  // Runs after the frames of this read, and after the continuations of the callers that were just answered.
  soon: (run) => process.nextTick(run),
};
