import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { put as putOf, replicaOf } from './replicas.js';
import { DAY, HOUR, MINUTE, put, Site, Sites, UNSET, YEAR } from './sites.js';

/* The accept time only orders. Three bounds keep one bad clock from using it up. */

/** A lone replica that has written with a right clock. */
function started() {
  const sites = Sites.today();
  const [till] = sites.cluster('till');
  till.write('k', put('v'));
  return { sites, till };
}

/** The same, after a write with a clock that was a month ahead. */
function ahead() {
  const { sites, till } = started();
  till.skewMs = 30 * DAY;
  till.write('k', put('v'));
  till.skewMs = 0;
  return { sites, till };
}

describe('the accept time', () => {
  test.each([
    [299, 299],
    [301, 0],
  ])('of a running replica follows a jump of %i days by %i', (days, followed) => {
    const { till } = started();
    till.skewMs = days * DAY;
    expect(till.leadHours).toBe(followed * 24);
  });

  test('of a new replica follows any clock that is set', () => {
    expect(new Site(Sites.today(), 'till', undefined, 10 * YEAR).leadHours).toBe(10 * 365 * 24);
  });

  test('follows an agreed time beyond 300 days', () => {
    const sites = Sites.today();
    const [till, a, b] = sites.cluster('till', 'a', 'b');
    till.restart(400 * DAY);
    expect(till.leadHours).toBeLessThan(-396 * 24);
    for (const peer of [a, b]) till.pull(peer);
    expect(till.leadHours).toBe(0);
  });

  test.each([
    [Date.UTC(2020, 0, 1) - 1, false],
    [Date.UTC(2020, 0, 1), true],
    [Date.UTC(2070, 0, 1) - 1, true],
    [Date.UTC(2070, 0, 1), false],
  ])('follows a clock only in the years 2020 to 2069: %i', (time, isSet) => {
    const sites = Sites.today();
    const till = new Site(sites, 'till', undefined, time - sites.now);
    expect([till.replica.reading(time), till.replica.clocks(time).own]).toEqual(
      isSet ? [time * 2_048, time] : [0, null],
    );
  });

  test('runs at 15/16 while it is ahead, until the time of day has caught up', () => {
    const { sites, till } = ahead();
    sites.now += 160 * DAY;
    expect(till.leadHours).toBe(20 * 24);
    sites.now += 330 * DAY;
    expect(till.leadHours).toBe(0);
  });

  test.each([
    [16 * HOUR, 15],
    [20 * DAY, 67.5],
  ])('counts at most 3 days of downtime: of %i ms, %d hours', (offMs, hours) => {
    const { sites, till } = ahead();
    // The downtime after the run with the fast clock does not count.
    till.restart();
    sites.run([till], 30 * MINUTE);
    const before = till.replica.reading(till.now);
    till.restart(offMs);
    expect((till.replica.reading(till.now) - before) / 2_048 / HOUR).toBeCloseTo(hours, 1);
  });

  test('stays within days of the true time if the machine often boots years ahead', () => {
    const { sites, till } = started();
    for (let boot = 0; boot < 3; boot++) {
      for (const skewMs of [10 * YEAR, 0]) {
        till.boot(skewMs);
        till.write('k', put('v'));
        sites.run([till], DAY);
      }
    }
    expect(till.leadHours).toBeLessThan(9 * 24);
  });

  test.each([
    ['stays fast', 10 * HOUR],
    ['is set right after each start', 0],
  ])('gains the error only once if the clock %s', (_, laterMs) => {
    const sites = Sites.today();
    const [till, a, b] = sites.cluster('till', 'a', 'b');
    for (let boot = 0; boot < 6; boot++) {
      till.boot(10 * HOUR, HOUR);
      till.write('k', put('v'));
      till.skewMs = laterMs;
      for (const peer of [a, b]) till.pull(peer);
      sites.run([till], 30 * MINUTE);
      expect(till.leadHours).toBeLessThanOrEqual(10);
    }
  });

  test('of a restricted replica never leads by more than its clock has', async () => {
    const boot = fc.record({ skew: fc.integer({ min: -DAY, max: DAY }), offMs: fc.nat({ max: DAY }) });
    await fc.assert(
      fc.property(fc.array(boot), (boots) => {
        const sites = Sites.today();
        sites.restricted.add('till');
        const till = new Site(sites, 'till');
        for (const { skew, offMs } of boots) {
          till.boot(skew, offMs);
          till.write('k', put('v'));
          sites.run([till], 30 * MINUTE);
          expect(till.leadHours).toBeLessThanOrEqual(24);
        }
      }),
    );
  });

  test('is not ahead after a restart if the state was stored long after the last step', () => {
    const { sites, till } = started();
    sites.now += 5 * HOUR;
    till.replica.setHorizon(DAY, till.now);
    till.restart();
    expect(till.leadHours).toBe(0);
  });

  test('never goes back, whatever the wall clock does', async () => {
    const skew = fc.oneof(
      fc.integer({ min: -2 * HOUR, max: 2 * HOUR }),
      fc.constantFrom(UNSET, -YEAR, 100 * DAY, YEAR),
    );
    const step = fc.record({ passed: fc.nat({ max: HOUR }), skew, restarts: fc.boolean() });
    await fc.assert(
      fc.property(fc.array(step), (steps) => {
        const { sites, till } = started();
        let last = 0;
        for (const { passed, skew, restarts } of steps) {
          sites.now += passed;
          till.skewMs = skew;
          if (restarts) till.restart();
          const { acceptTime } = till.write('k', put('v'));
          expect(acceptTime).toBeGreaterThan(last);
          expect(till.replica.reading(till.now)).toBeGreaterThanOrEqual(acceptTime);
          last = acceptTime;
        }
      }),
    );
  });
});

test('a logical clock ignores the wall clock, and measures a time to live in accept times', () => {
  const replica = replicaOf('a');
  const request = putOf('c', 1, 'k', 'v');
  const { stamp } = replica.accept({ ...request, operation: { ...request.operation, ttlMs: 5 } }, HOUR);
  const { expires } = replica.read({ key: 'k', needs: null }, DAY);
  expect([stamp.acceptTime, replica.reading(DAY), replica.timeOfDay(DAY), expires]).toEqual([1, 1, 1, 6]);
});
