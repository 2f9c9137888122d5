import { describe, expect, test } from 'vitest';
import { StallWatch } from '../../../src/kv/driver/loop/flush-gate.js';
import { SimProcess } from '../../../src/lab/sim/process.js';
import { Scheduler } from '../../../src/lab/sim/scheduler.js';

const MINUTE = 60_000;

function watched(retryWindowMs = 10 * MINUTE) {
  const scheduler = new Scheduler();
  const process = new SimProcess(scheduler);
  const watch = new StallWatch({ clock: process, timers: process }, retryWindowMs);
  const sleep = (ms: number): void => void scheduler.runUntil(scheduler.now + ms);
  return { process, watch, sleep };
}

describe('writes that reach a process', () => {
  test('are accepted while it runs, however idle it is', () => {
    const { watch, sleep } = watched();
    for (const ms of [0, 1, MINUTE, 9 * MINUTE, 24 * 60 * MINUTE]) {
      sleep(ms);
      expect(watch.refusal()).toBeNull();
    }
  });

  test('are briefly refused after it stalled for most of the retry window', () => {
    const { process, watch, sleep } = watched();
    sleep(MINUTE);
    process.pause();
    sleep(9 * MINUTE);
    process.resume();
    expect(watch.refusal()).toMatchObject({ code: 'ERR_OVERLOADED' });
    sleep(500);
    expect(watch.refusal()).not.toBeNull();
    sleep(1_000);
    expect(watch.refusal()).toBeNull();
  });

  test('are accepted after a short stall', () => {
    const { process, watch, sleep } = watched();
    process.pause();
    sleep(2 * MINUTE);
    process.resume();
    expect(watch.refusal()).toBeNull();
  });

  test('are not refused for longer if the clock is set meanwhile, in either direction', () => {
    const { process, watch, sleep } = watched(MINUTE);
    for (const skewMs of [60 * MINUTE, -60 * MINUTE]) {
      process.skewMs = skewMs;
      watch.refusal();
      sleep(1_001);
      expect(watch.refusal()).toBeNull();
    }
    watch.close();
  });
});
