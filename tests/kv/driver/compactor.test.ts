import { expect, test } from 'vitest';
import { Compactor } from '../../../src/kv/driver/compactor.js';

/** Compacts a backlog of 20,000 writes in steps of 1,000 and 100 ms. Clients write while no step blocks the thread. */
function compactBacklog({ writesPerMs, isAsked = false }) {
  const state = { now: 0, due: 20_000, written: 0 };
  const timers = [];
  const after = (ms, run) => void timers.push({ at: state.now + ms, run });
  const compactor = new Compactor({
    settings: { compactMs: isAsked ? null : 0 },
    clock: { now: () => state.now },
    timers: { after, soon: (run) => after(0, run) },
    compact: (_, done) => {
      state.now += 100;
      state.due -= 1_000;
      done(state.due > 0);
    },
    throttle: (next) => next(),
    neighbours: () => [],
    hasToCompact: () => true,
    logSize: () => state.due + state.written,
  });
  if (isAsked) compactor.run(() => undefined);

  while (state.due > 0) {
    const { at, run } = timers.shift();
    state.written += writesPerMs * (at - state.now);
    state.now = at;
    run();
  }
  return state;
}

test('clients get more than half of the time while a backlog is compacted', () => {
  const { now, written } = compactBacklog({ writesPerMs: 5 });
  expect(written).toBeGreaterThan((5 * now) / 2);
});

test.each([1, 5, 20])('the log shrinks while clients make %i writes a millisecond', (writesPerMs) => {
  expect(compactBacklog({ writesPerMs }).written).toBeLessThan(20_000);
});

test('an idle replica gives compaction a fifth of its time, or all of it on request', () => {
  expect(compactBacklog({ writesPerMs: 0 }).now).toBeLessThanOrEqual(5 * 2_000);
  expect(compactBacklog({ writesPerMs: 0, isAsked: true }).now).toBe(2_000);
});
