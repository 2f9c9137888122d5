import { onTestFinished } from 'vitest';

/** The most milliseconds that pass between two readings of the clock. */
const GAP_MS_MAX = 50;

/**
 * Until the test ends, `performance.now()` stops while this process is stalled. A stall also halts the servers and links
 * in this process, which a client with a short timeout would take for silence.
 */
export function ignoreStalls(): void {
  const { now } = performance;
  let [last, stalledMs] = [performance.now(), 0];
  performance.now = () => {
    const real = now.call(performance);
    stalledMs += Math.max(0, real - last - GAP_MS_MAX);
    last = real;
    return real - stalledMs;
  };
  const ticks = setInterval(performance.now, GAP_MS_MAX / 5);
  onTestFinished(() => {
    clearInterval(ticks);
    Reflect.deleteProperty(performance, 'now');
  });
}
