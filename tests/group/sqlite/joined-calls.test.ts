import { expect, test } from 'vitest';
import { succeed } from '../../../src/base/outcome.js';
import { JoinedCalls } from '../../../src/group/sqlite/joined-calls.js';

test('a statement whose reply was lost is applied once for as long as its client may retry', () => {
  let now = 0;
  const timers = new Set();
  const after = (ms, work) => {
    const timer = { at: now + ms, work };
    timers.add(timer);
    return () => timers.delete(timer);
  };
  const pass = (ms) => {
    for (const until = now + ms; now < until; now += 100)
      for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.work();
  };
  const calls = new JoinedCalls({ after });
  let [times, isWanted] = [0, true];
  const heard = [];
  const ask = () =>
    calls.join(
      { client: 'c', clientTime: 1 },
      1_000,
      ({ value }) => heard.push(value),
      (done) => {
        times += 1;
        const value = times;
        after(100, () => done(succeed(value)));
        return {
          end: () => undefined,
          isRunning: () => true,
          timeoutError: () => null,
          isKept: true,
          isWanted: () => isWanted,
        };
      },
    );
  ask();
  pass(60_000);
  ask();
  expect(heard).toEqual([1, 1]);
  isWanted = false;
  pass(20_000);
  ask();
  pass(20_000);
  expect(heard).toEqual([1, 1, 2]);
});
