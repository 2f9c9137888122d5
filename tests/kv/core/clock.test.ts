import fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { AcceptClock, HYBRID_TICKS_PER_MS } from '../../../src/kv/core/clock.js';

const NOON = 1_800_000_000_000;
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

/** The true time, which the wall clock is off by `skewMs`. */
let passedMs = 0;
let skewMs = 0;
const now = (): number => NOON + passedMs + skewMs;
const clockOf = (maxDriftMs: number | null = MINUTE) => new AcceptClock('hybrid', maxDriftMs, () => passedMs);
const inMs = (acceptTime: number): number => acceptTime / HYBRID_TICKS_PER_MS;
const isOver = (clock: AcceptClock, end: number): boolean => clock.reading(now()) >= end;

/** Accepts a write that expires after `ttlMs`. Returns the expiry time. */
function accept(clock: AcceptClock, ttlMs: number): number {
  return clock.after(clock.next(0, now()) ?? 0, ttlMs, now());
}

beforeEach(() => {
  passedMs = 0;
  skewMs = 0;
});

describe('a hybrid clock that is ahead of the wall clock', () => {
  test.each([50, 500, 50_000, HOUR, 1_000 * HOUR])('by %i ms expires a time to live on time', (aheadMs) => {
    const clock = clockOf();
    skewMs = aheadMs;
    clock.next(0, now());
    skewMs = 0;
    for (const ttlMs of [2, 1_000, 30_000, 10 * MINUTE, 3 * HOUR]) {
      const end = accept(clock, ttlMs);
      expect(inMs(clock.wallAt(end, now())) - now()).toBeCloseTo(ttlMs, 0);
      passedMs += ttlMs - 1;
      expect(isOver(clock, end)).toBe(false);
      passedMs += 3;
      expect(isOver(clock, end)).toBe(true);
    }
  });

  test('expires on time what was accepted before the wall clock was set back by under a minute', () => {
    const clock = clockOf();
    const end = accept(clock, 10_000);
    passedMs = 4_000;
    skewMs = -HOUR;
    expect(isOver(clock, end)).toBe(false);
    passedMs = 10_001;
    expect(isOver(clock, end)).toBe(true);
  });

  test('lets the wall clock catch up: quickly if others wait for it, otherwise within 18 minutes', () => {
    for (const [aheadMs, withinMs] of [
      [HOUR, 1.1 * HOUR],
      [MINUTE, 18 * MINUTE],
    ] as const) {
      const clock = clockOf();
      skewMs = aheadMs;
      clock.next(0, now());
      skewMs = 0;
      const begun = passedMs;
      while (clock.aheadMs(clock.next(0, now()) ?? 0, now()) > (aheadMs === HOUR ? MINUTE : 0)) passedMs += 10_000;
      expect(passedMs - begun).toBeLessThan(withinMs);
    }
  });

  test('follows the timestamps it sees, and no time to live expires more than a sixteenth early', () => {
    const clock = clockOf();
    const fast = (): number => (now() + 50_000) * HYBRID_TICKS_PER_MS;
    clock.observe(fast());
    const end = accept(clock, 1_600);
    for (; passedMs < 1_490; passedMs += 10) {
      clock.observe(fast());
      expect(isOver(clock, end)).toBe(false);
    }
    passedMs = 1_601;
    expect(isOver(clock, end)).toBe(true);
  });

  test('never goes back, whatever the wall clock does', () => {
    const step = fc.record({ passed: fc.nat({ max: HOUR }), skew: fc.integer({ min: -2 * HOUR, max: 2 * HOUR }) });
    fc.assert(
      fc.property(fc.array(step), (steps) => {
        passedMs = 0;
        const clock = clockOf();
        let last = 0;
        for (const { passed, skew } of steps) {
          passedMs += passed;
          skewMs = skew;
          const time = clock.next(0, now()) ?? 0;
          expect(time).toBeGreaterThan(last);
          expect(clock.reading(now())).toBeGreaterThanOrEqual(time);
          last = time;
        }
      }),
    );
  });
});

test('a counter clock ignores the wall clock, and measures a time to live in accept times', () => {
  const clock = new AcceptClock('logical', null, () => passedMs);
  const first = clock.next(0, now()) ?? 0;
  passedMs = HOUR;
  expect([first, clock.reading(now()), clock.after(first, 5, now()), clock.wallAt(6, now())]).toEqual([1, 1, 6, 6]);
});
