import { describe, expect, test } from 'vitest';
import { World } from './world.js';

/** The longest that a message takes, and the longest pause that the manual promises, in milliseconds. */
const DELAY = 3;
const PAUSE = 30;

function mesh(seed = 1, settings = {}) {
  const world = new World(seed);
  const [a, b, c] = ['a', 'b', 'c'].map((id) => world.start(id, { antiEntropyMs: 3_600_000, ...settings }));
  world.link(a, b);
  world.link(a, c);
  world.link(b, c);
  world.sleep(100);

  let clientTime = 0;
  const operation = { kind: 'put', value: new Uint8Array(10) };
  const send = (done = () => undefined) => {
    clientTime += 1;
    a.line.write({ client: 'load', clientTime, key: `k${clientTime}`, operation, after: 0, needs: null }, 1_000, done);
  };
  const put = () => world.answer(send).value.stamp;
  const loadFor = (ms) => {
    for (let at = 0; at < ms; at++) world.scheduler.after(at, () => send());
  };
  const msOf = (action) => {
    const start = world.scheduler.now;
    action();
    return world.scheduler.now - start;
  };
  const untilArrived = (stamp) => {
    while (!world.status(b).seen.includes(stamp));
  };
  return { world, a, b, c, send, put, loadFor, msOf, untilArrived };
}

describe('a replica that accepts a write each millisecond', () => {
  test('is pulled from once a pause by each neighbour, and the last writes arrive too', () => {
    const { world, b, c, loadFor } = mesh();
    loadFor(1_500);
    world.sleep(600);
    const before = world.calls('pull');
    world.sleep(900);
    expect(world.calls('pull') - before).toBeLessThanOrEqual(2 * (900 / PAUSE + 1));

    world.sleep(PAUSE + 4 * DELAY);
    expect([b, c].map((node) => world.status(node).writes)).toEqual([1_500, 1_500]);
  });

  // A rare call finds a pause, and ends it. The notice then leaves one round trip of that client later.
  // So do the first two calls of a regular caller, which adds less than a millisecond to the mean.
  test.each([
    ['a regular', 100, 1],
    ['a rare', 600, 2 * DELAY],
  ])('does not keep %s caller of replicated() waiting for a pause', (_, everyMs, extraMs) => {
    const waited = (settings) => {
      const { world, a, put, loadFor, msOf } = mesh(1, settings);
      loadFor(22 * (everyMs + 40));
      let total = 0;
      for (let round = 0; round < 20; round++) {
        world.sleep(everyMs + round);
        const request = { stamp: put(), holders: 3, stable: false, budgetMs: 1_000 };
        total += msOf(() => {
          expect(world.answer((done) => a.line.writeState(request, 2_000, done)).value.holders).toHaveLength(3);
        });
      }
      return total / 20;
    };
    expect(waited({})).toBeLessThanOrEqual(waited({ unpacedWrites: Number.POSITIVE_INFINITY }) + extraMs);
  });

  test('and then stops during a pause, leaves its neighbours with the same writes', () => {
    for (let ms = 0; ms < PAUSE; ms += 3) {
      const { world, a, b, c, loadFor } = mesh(ms + 1, { antiEntropyMs: 1_000 });
      loadFor(300 + ms);
      world.sleep(300 + ms);
      a.host.end('power');
      world.sleep(3_000);
      expect(world.status(b).writes).toBeGreaterThan(300 - PAUSE - 4 * DELAY);
      expect(world.status(c).writes).toBe(world.status(b).writes);
    }
  });

  test('announces lone writes at once when the load has ended', () => {
    const { world, a, b, loadFor } = mesh();
    loadFor(500);
    world.sleep(500 + PAUSE);
    for (let i = 0; i < 20; i++) {
      world.put(a, `lone${i}`);
      world.sleep(3 * DELAY);
      expect(world.has(b, `lone${i}`)).toBe(true);
    }
  });
});

test('clients that wait for each of their writes at a neighbour are not slowed down', () => {
  const took = (settings) => {
    const { send, put, msOf, untilArrived } = mesh(1, settings);
    return msOf(() => {
      for (let round = 0; round < 200; round++) {
        for (let client = 1; client < 8; client++) send();
        untilArrived(put());
      }
    });
  };
  expect(took({})).toBeLessThan(1.1 * took({ unpacedWrites: Number.POSITIVE_INFINITY }));
});
