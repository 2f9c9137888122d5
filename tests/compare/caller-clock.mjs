/**
 * Replaces the timers and the clock on which the timeouts of calls count, as a test runner's fake timers do. A call
 * then times out after simulated time, so a busy machine does not change its result. Returns the function that advances them.
 */
export function installCallerClock() {
  const timers = new Set();
  let now = 0;
  const { timeOrigin } = performance;
  globalThis.performance = { timeOrigin, now: () => now };
  globalThis.setTimeout = (run, delayMs = 0) => {
    const timer = { at: now + delayMs, run, ref: () => timer, unref: () => timer };
    timers.add(timer);
    return timer;
  };
  globalThis.clearTimeout = (timer) => timers.delete(timer);
  return (ms) => {
    now += ms;
    for (const timer of [...timers].sort((a, b) => a.at - b.at)) {
      if (timer.at <= now && timers.delete(timer)) timer.run();
    }
  };
}
