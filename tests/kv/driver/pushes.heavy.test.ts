import { expect, test } from 'vitest';
import { HEARTBEAT_MS } from '../../../src/base/limits.js';
import { CALM } from '../../../src/lab/sim/actions.js';
import { World } from './world.js';

/* A van behind NAT pushes its backlog to the servers of an office. */

const SETTINGS = { antiEntropyMs: 1_000, heartbeatMs: HEARTBEAT_MS };
const RADIO = { bytesPerSecond: 2_000, delayMs: 2_000 };
const SATELLITE = { bytesPerSecond: 250_000, delayMs: 300 };

function story({ ids, count, bytes, seed = 1 }) {
  const world = new World(seed);
  const van = world.start('van', SETTINGS);
  const office = [...ids].map((id) => world.start(id, SETTINGS));
  const keys = Array.from({ length: count }, (_, i) => `sale/${i}`);
  for (const key of keys) world.put(van, key, bytes);
  for (const [at, one] of office.entries()) for (const other of office.slice(0, at)) world.link(one, other);
  world.network.hide(van.host);

  const connect = (server, pace = null) => {
    for (const [from, to] of [
      [van, server],
      [server, van],
    ]) {
      world.network.wire(from.host, to.host).pace = pace;
      from.driver.link({ peer: to.id, address: to.host.address, incarnation: null }, () => undefined);
    }
    van.driver.startPushing(server.id);
  };
  const missingAt = (server) => keys.filter((key) => !world.has(server, key)).length;
  return { world, van, office, connect, missingAt };
}

test.each([
  ['radio', RADIO, { count: 1_200, bytes: 1_000 }],
  ['satellite', SATELLITE, { count: 1_500, bytes: 10_000 }],
])('a push fills a %s link', (_, link, backlog) => {
  const { world, office, connect, missingAt } = story({ ids: 'a', ...backlog });
  connect(office[0], link);
  world.sleep((1_000 * backlog.count * backlog.bytes) / link.bytesPerSecond / 0.85);
  expect(world.has(office[0], `sale/${backlog.count - 1}`)).toBe(true);
  expect(missingAt(office[0])).toBe(0);
  expect(world.said.filter((line) => line.startsWith('van'))).toEqual([]);
});

test('three linked servers take the backlog from the van about once', () => {
  const { world, van, office, connect, missingAt } = story({ ids: 'abc', count: 2_000, bytes: 10_000 });
  for (const server of office) {
    connect(server, SATELLITE);
    world.sleep(300);
  }
  world.sleep(100_000);
  const received = office.map(({ driver }) => driver.linkTo(van.id).pulls.counts.writes);
  expect(received.reduce((a, b) => a + b)).toBeLessThan(1.5 * 2_000);
  expect(Math.max(...received)).toBeGreaterThan(1_000);
  expect(office.map(missingAt)).toEqual([0, 0, 0]);
});

test.each(Array.from({ length: 20 }, (_, i) => i + 1))(
  'a push skips no write if messages are lost or reordered, seed %i',
  (seed) => {
    const { world, office, connect, missingAt } = story({ ids: 'ab', count: 500, bytes: 2_000, seed });
    world.network.conditions = { ...CALM, loss: 0.03, reordering: 0.2 };
    for (const server of office) connect(server, { ...SATELLITE, bytesPerSecond: 20_000 });
    // Each lost message costs a timeout, so the slowest seed takes 22 minutes.
    world.sleep(1_800_000);
    const held = office.map(({ driver }) => world.answer((done) => driver.status(done)).value.writes);
    expect(held).toEqual([500, 500]);
    world.network.calm();
    world.sleep(10_000);
    expect(office.map(missingAt)).toEqual([0, 0]);
  },
);
