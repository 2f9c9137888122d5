import type { Clock, Timers } from '../base/time.js';

let clockOffsetMs = 0;

/** The wall clock without the offset of a script, whose change must not look like a suspension of the process. */
export const machineClock: Clock = { now: () => Date.now() };

export const systemClock: Clock = { now: () => Date.now() + clockOffsetMs };

/** Makes `systemClock` wrong by this many milliseconds, for a replica of a script. */
export function setClockOffset(ms: number): void {
  clockOffsetMs = ms;
}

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
