import { describe, expect, test } from 'vitest';
import { AdaptiveTimeout } from '../../src/net/frames.js';
import { STALL_MS_MAX } from '../../src/net/limits.js';

const T = 2_000;

/** The deadline of a call that was sent at `sentAt`. */
const waits = (patience: AdaptiveTimeout, sentAt: number, large = 0, isTold = false): number =>
  patience.deadlineOf({ sentAt, timeoutMs: T }, large, isTold);

/** One whose replica is so far away. */
function known(distanceMs: number): AdaptiveTimeout {
  const patience = new AdaptiveTimeout(0);
  patience.connected(0);
  patience.answered(distanceMs, 0, true);
  patience.received(distanceMs, 100, false);
  return patience;
}

describe('a call that receives nothing', () => {
  test('is abandoned at its timeout', () => {
    expect(waits(known(10), 1_000)).toBe(1_000 + T);
  });

  test('waits longer for a replica that is far, or whose distance nobody knows yet', () => {
    expect(waits(known(4_000), 10_000)).toBeGreaterThan(10_000 + 2 * 4_000);
    expect(waits(new AdaptiveTimeout(0), 0)).toBeGreaterThan(4_000);
    expect(new AdaptiveTimeout(0).deadlineOf({ sentAt: 0, timeoutMs: 60_000 }, 0, false)).toBeLessThan(70_000);
  });

  test('waits for two of the longest round trips on a link whose connection a tunnel may have accepted', () => {
    const patience = new AdaptiveTimeout(0);
    const call = { sentAt: 0, timeoutMs: T, isOfLink: true };
    expect(patience.deadlineOf(call, 0, false)).toBe(6_000);
    patience.connected(0);
    expect(patience.deadlineOf(call, 0, false)).toBe(T + 2 * 5_000);
  });

  test('waits behind the batches of a push, for as long as they arrive', () => {
    const patience = known(10);
    patience.pushed(2_500);
    expect(waits(patience, 1_000)).toBe(2_500 + T);
  });

  test('waits for a large request in transit to a server that reports no progress', () => {
    expect(waits(known(10), 1_000, 20_000)).toBe(1_000 + T + 10_000);
    expect(waits(known(10), 1_000, 1e9)).toBeLessThan(60_000);
    expect(waits(known(10), 1_000, 1e9, true)).toBe(1_000 + T);
  });

  test('marks the connection as dead, unless something else was received', () => {
    const patience = known(10);
    expect(patience.silentMs(3_000, { sentAt: 1_000, timeoutMs: T })).toBe(2_000);
    patience.received(2_500, 100, false);
    expect(patience.silentMs(3_000, { sentAt: 1_000, timeoutMs: T })).toBe(0);
  });
});

describe('while a large message is in transit', () => {
  test('every call keeps waiting, however long it takes', () => {
    const patience = known(10);
    for (let now = 1_000; now < 600_000; now += 700) {
      expect(waits(patience, 1_000)).toBeGreaterThan(now);
      patience.received(now, 1_460, true);
    }
  });

  test.each([125, 20, 8, 2])('at %d bytes a millisecond, 64 KiB at a time, no pause causes a timeout', (rate) => {
    const patience = known(10);
    for (let now = 1_000, i = 0; i < 20; i++, now += 65_536 / rate) {
      expect(waits(patience, 1_000)).toBeGreaterThan(now);
      // In two chunks, as it is read.
      patience.received(now, 65_483, true);
      patience.received(now + 1, 53, true);
    }
  });

  test('a connection that was fast is abandoned soon when it stalls', () => {
    const patience = known(10);
    for (let i = 0; i < 100; i++) patience.received(1_000 + i, 65_536, true);
    expect(waits(patience, 1_000)).toBeLessThan(1_100 + 4 * T);
  });

  test('the normal timeout applies again once it is complete', () => {
    const patience = known(10);
    patience.received(1_000, 65_536, true);
    patience.received(1_500, 100, false);
    // As long as the longest pause before.
    expect(waits(patience, 1_600)).toBe(1_500 + 500 + T);
    expect(waits(patience, 2_100)).toBe(2_100 + T);
    patience.sending(2_000);
    expect(waits(patience, 1_600)).toBeGreaterThan(30_000);
    patience.sent();
    expect(waits(patience, 3_000)).toBe(3_000 + T);
  });
});

test.each([1, 50])('%d bytes a second count as a stall', (bytes) => {
  const patience = known(10);
  let now = 1_000;
  for (; waits(patience, 1_000) > now && now < 600_000; now += 1_000) patience.received(now, bytes, true);
  expect(now).toBeGreaterThan(STALL_MS_MAX);
  expect(now).toBeLessThan(STALL_MS_MAX + 10 * T);
  expect(patience.silentMs(now, { sentAt: 1_000, timeoutMs: T })).toBeGreaterThan(T);
});

test('a progress report without progress counts as a stall', () => {
  const patience = known(10);
  let now = 1_000;
  for (; waits(patience, 1_000) > now && now < 600_000; now += 500) patience.sending(now, 0);
  expect(now).toBeGreaterThan(STALL_MS_MAX);
  expect(now).toBeLessThan(2 * STALL_MS_MAX);
});

test('small answers to others do not prolong the wait of a call that the replica is stuck with', () => {
  const patience = known(10);
  for (let now = 1_000; now < 3_000; now += 10) patience.received(now, 200, false);
  expect(waits(patience, 1_000)).toBe(1_000 + T);
});
