import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Cuts, SilenceWatch } from '../../src/net/silence-watch.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A connection with data in flight. A second connection takes `probeMs`. `events` has what the watch did, and when. */
function watched({ probeMs = 100, localAddress = '127.0.0.1', cuts = new Cuts() } = {}) {
  const since = performance.now();
  const events: string[] = [];
  const note = (what: string) => void events.push(`${what} ${(performance.now() - since) / 1_000}`);
  const state = { isWaiting: true, heard: 0 };
  const connection = {
    isWaiting: () => state.isWaiting,
    heard: () => state.heard,
    localAddress: () => localAddress,
    ping: () => note('ping'),
    probe: (answered, onStep) => {
      note('probe');
      onStep('connection');
      const timer = setTimeout(answered, probeMs);
      return () => clearTimeout(timer);
    },
    dead: () => note('dead'),
  };
  new SilenceWatch(connection, cuts).start();
  return { state, events };
}

test('a silent connection is closed after 14 seconds if another one works', () => {
  const { events } = watched();
  vi.advanceTimersByTime(60_000);
  expect(events).toEqual(['ping 5', 'probe 12', 'dead 14']);
});

test('it is kept while the other one gets no answer either, which is tried afresh', () => {
  const { events } = watched({ probeMs: 60_000 });
  vi.advanceTimersByTime(35_000);
  expect(events).toEqual(['ping 5', 'probe 12', 'probe 24']);
});

test('a queue of 8 seconds costs a ping, and no connection', () => {
  const { state, events } = watched();
  vi.advanceTimersByTime(8_500);
  state.heard += 1;
  vi.advanceTimersByTime(4_000);
  expect(events).toEqual(['ping 5']);
});

test('an idle connection gets no ping, and keeps no timer', () => {
  const { state, events } = watched();
  state.isWaiting = false;
  vi.advanceTimersByTime(600_000);
  expect([events, vi.getTimerCount()]).toEqual([[], 0]);
});

test('a machine that has lost its address does not wait', () => {
  const { events } = watched({ localAddress: '192.0.2.77' });
  vi.advanceTimersByTime(60_000);
  expect(events).toEqual(['probe 2', 'dead 3']);
});

test('a path that delivers in rare bursts is cut twice, and then left alone until a large message has arrived', () => {
  const cuts = new Cuts();
  const isCut = () => {
    const { state, events } = watched({ cuts });
    vi.advanceTimersByTime(32_000);
    state.isWaiting = false;
    return events.includes('dead 14');
  };
  expect([isCut(), isCut(), isCut()]).toEqual([true, true, false]);
  cuts.forget();
  expect(isCut()).toBe(true);
});

test('a path that was cut twice is watched again after five minutes', () => {
  const cuts = new Cuts();
  cuts.add();
  cuts.add();
  vi.advanceTimersByTime(301_000);
  const { events } = watched({ cuts });
  vi.advanceTimersByTime(60_000);
  expect(events).toEqual(['ping 5', 'probe 12', 'dead 14']);
});

test('a probe that was answered in an earlier silence does not count for the next', () => {
  const { state, events } = watched();
  vi.advanceTimersByTime(13_500);
  state.heard += 1;
  vi.advanceTimersByTime(60_000);
  expect(events).toEqual(['ping 5', 'probe 12', 'ping 19', 'probe 26', 'dead 28']);
});
