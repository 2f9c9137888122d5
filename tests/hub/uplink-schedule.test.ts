import { expect, test } from 'vitest';
import { DEFAULT_PACE } from '../../src/hub/limits.js';
import { UplinkSchedule } from '../../src/hub/site/uplink-schedule.js';

const MINUTE = 60_000;

/** A schedule whose pauses end at once, and move its clock. */
function newSchedule(random: number) {
  const clock = { now: 0 };
  const after = (ms, run) => {
    clock.now += ms;
    run();
    return () => undefined;
  };
  const system = { now: () => clock.now, steady: () => clock.now, after, random: () => random, newId: () => '' };
  return { clock, schedule: new UplinkSchedule(system, DEFAULT_PACE) };
}

test('a refused site retries soon at first, then rarely, and always within 30 minutes', async () => {
  for (const random of [0, 0.999]) {
    const { clock, schedule } = newSchedule(random);
    const attempts: number[] = [];
    while (clock.now < 24 * 60 * MINUTE) {
      const before = clock.now;
      await schedule.backOffRefused(() => 'old');
      expect(clock.now - before).toBeLessThan(before < 2 * MINUTE ? 15_001 : 30 * MINUTE);
      attempts.push(clock.now);
    }
    // At 10 kB for a handshake, 50 MB a month pay for 166 attempts a day.
    expect(attempts.filter((at) => at > 12 * 60 * MINUTE).length).toBeLessThan(166 / 2);
  }
});

test('new credentials end the pause of a site that was refused for a day', async () => {
  const { clock, schedule } = newSchedule(0.999);
  while (clock.now < 24 * 60 * MINUTE) await schedule.backOffRefused(() => 'old');
  const changedAt = clock.now + MINUTE;
  await schedule.backOffRefused(() => (clock.now < changedAt ? 'old' : 'new'));
  expect(clock.now - changedAt).toBeLessThanOrEqual(1_000);

  await schedule.backOffRefused(() => 'new');
  expect(clock.now - changedAt).toBeLessThanOrEqual(2_000);
});

test('an idle site reports within the minute after which a proxy closes its connection, and a busy one every 10 s', async () => {
  for (const [isNeedless, everyMs] of [
    [true, 50_000],
    [false, 10_000],
  ] as const) {
    const { clock, schedule } = newSchedule(0);
    const reports: number[] = [];
    for (; reports.length < 3; await schedule.idle()) {
      if (!schedule.takeRefresh(() => isNeedless)) continue;
      schedule.refreshing();
      reports.push(clock.now);
    }
    expect(reports).toEqual([0, everyMs, 2 * everyMs]);
  }
});

test('an upload on a distant link omits reports for as long as it has announced, and only while it lasts', async () => {
  const { clock, schedule } = newSchedule(0);
  const isDueAt = (ms, isUploading) => {
    clock.now = ms;
    return schedule.takeRefresh(() => true, isUploading);
  };
  schedule.refreshing(true);
  expect([schedule.quietMs, isDueAt(129_000, true), isDueAt(130_000, true)]).toEqual([120_000, false, true]);
  schedule.refreshing(true);
  expect(isDueAt(180_000, false)).toBe(true);
});
