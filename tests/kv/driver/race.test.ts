import { describe, expect, test } from 'vitest';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { Runner } from '../../../src/kv/driver/link/race.js';
import { DEFAULT_SETTINGS } from '../../../src/kv/driver/settings.js';
import { Scheduler } from '../../../src/lab/sim/scheduler.js';
import { World } from './world.js';

const ORIGIN = 'office#1';
const SEEN = new VersionVector([[ORIGIN, 1_000]]);
const REQUEST = { seen: new VersionVector(), resume: null };
const logUpTo = (acceptTime) => ({ seen: SEEN, left: 500, store: null, writes: [{ origin: ORIGIN, acceptTime }] });
const PAGE = { seen: SEEN, left: 500, store: { entries: [{}], vector: SEEN }, writes: [] };

/** Two pulls on links of 10 bytes a millisecond. The first has delivered a batch. */
function newRace(batch = logUpTo(100)) {
  const scheduler = new Scheduler();
  const context = { clock: { now: () => scheduler.now }, timers: scheduler, settings: DEFAULT_SETTINGS };
  const flow = { current: { isGrowing: false, bytesPerMs: 10, roundTripMs: 100 } };
  const race = new Set();
  const [leader, other] = [0, 1].map(() => new Runner(race, context, flow, false));
  leader.arrived(batch);
  leader.delivered(REQUEST, batch, 1_000);
  const resumed = [];
  /** Lets time pass, in which the leader delivers at this rate. */
  const pass = (ms, bytesPerMs) => {
    for (const until = scheduler.now + ms; scheduler.now < until;) {
      const next = scheduler.now + 100;
      scheduler.after(100, () => leader.delivered(REQUEST, batch, 100 * bytesPerMs));
      while (scheduler.now < next) scheduler.step();
    }
  };
  const batchesUntilWait = (repeated) => [...Array(100).keys()].find(() => other.arrived(repeated)) + 1;
  const wait = () =>
    other.wait((takesOver) => resumed.push(takesOver ? 'takes over' : other.isWaiting ? 'probes' : 'runs'));
  return { leader, other, flow, resumed, pass, batchesUntilWait, wait };
}

describe('a pull in a race', () => {
  test('waits once it only repeats another at a steady rate', () => {
    const { flow, batchesUntilWait } = newRace();
    flow.current.isGrowing = true;
    expect(batchesUntilWait(logUpTo(50))).toBeNaN();
    flow.current.isGrowing = false;
    expect(batchesUntilWait(logUpTo(50))).toBe(3);
    expect(batchesUntilWait(logUpTo(101))).toBeNaN();
  });

  test('runs again if the other is slower, and then longer before it waits', () => {
    const { resumed, pass, batchesUntilWait, wait } = newRace();
    batchesUntilWait(logUpTo(50));
    wait();
    pass(5_000, 10);
    expect(resumed).toEqual([]);
    pass(2_000, 5);
    expect(resumed).toEqual(['runs']);
    expect(batchesUntilWait(logUpTo(50))).toBe(24);
  });

  test('runs again at once if the other fails', () => {
    const { leader, resumed, batchesUntilWait, wait } = newRace();
    batchesUntilWait(logUpTo(50));
    wait();
    leader.leave();
    expect(resumed).toEqual(['runs']);
  });

  test('waits for a neighbour that relays its backlog, and runs again once all of it has arrived', () => {
    const { leader, resumed, batchesUntilWait, wait } = newRace();
    const relay = (acceptTime) =>
      leader.completed({ ...logUpTo(acceptTime), seen: new VersionVector([[ORIGIN, acceptTime]]) }, () => 1_000);
    batchesUntilWait(logUpTo(50));
    relay(200);
    relay(300);
    wait();
    relay(400);
    expect(resumed).toEqual([]);
    relay(1_000);
    expect(resumed).toEqual(['runs']);
  });

  test('probes during a long wait, and measures its rate again after 30 times its run', () => {
    const { resumed, pass, batchesUntilWait, wait } = newRace();
    pass(2_000, 10);
    batchesUntilWait(logUpTo(50));
    wait();
    pass(41_000, 10);
    expect(resumed).toEqual(['probes']);
    expect(batchesUntilWait(logUpTo(101))).toBe(1);
    wait();
    pass(21_000, 10);
    expect(resumed).toEqual(['probes', 'runs']);
  });

  test('that tries its link takes over the snapshot of a slower peer', () => {
    const { other, resumed, pass, batchesUntilWait, wait } = newRace(PAGE);
    other.tries();
    expect([batchesUntilWait(PAGE), other.isTrial]).toEqual([3, true]);
    wait();
    pass(1_100, 1);
    expect([resumed, other.isTrial]).toEqual([['takes over'], false]);
  });

  test('is never resumed after its end', () => {
    const { leader, other, resumed, pass, batchesUntilWait, wait } = newRace();
    batchesUntilWait(logUpTo(50));
    wait();
    other.leave();
    pass(2_000, 0);
    leader.leave();
    expect(resumed).toEqual([]);
  });
});

test.each([
  ['waits for that from a trusted peer', false],
  ['never waits for that from a restricted peer, which may send anything', true],
])('a pull %s', (_, isRestricted) => {
  const world = new World();
  const [fast, slow, shop] = ['fast', 'slow', 'shop'].map((id) => world.start(id, { antiEntropyMs: 1_000 }));
  world.link(fast, slow);
  for (let i = 0; i < 300; i++) world.put(fast, `k${i}`, 1_000);
  world.sleep(2_000);
  shop.driver.linkSteps.isRestricted = (peer) => isRestricted && peer === 'fast';
  world.network.wire(fast.host, shop.host).pace = { bytesPerSecond: 40_000, delayMs: 10 };
  world.network.wire(slow.host, shop.host).pace = { bytesPerSecond: 20_000, delayMs: 10 };
  for (const peer of [fast, slow]) world.link(peer, shop);
  world.sleep(5_000);
  expect(shop.driver.linkTo('slow').pulls.isWaiting).toBe(!isRestricted);
});
