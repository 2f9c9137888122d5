import { expect, onTestFinished, test, vi } from 'vitest';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { DAY, put, Sites } from '../core/sites.js';
import { World } from './world.js';

const SETTINGS = { antiEntropyMs: 1_000, compactMs: 10_000, batchWritesMax: 2 };

function pair() {
  const world = new World();
  const [office, van] = ['office', 'van'].map((id) => world.start(id, SETTINGS));
  world.link(office, van);
  world.put(office, 'opened');
  world.sleep(5_000);
  onTestFinished(() => vi.restoreAllMocks());
  return { world, office, van, backlog: () => world.status(office).links[0].backlog };
}

test.each([
  ['fails', () => ({ kind: 'refused', code: 'ERR_PROTOCOL', message: 'a bug' })],
  ['seems to succeed', () => ({ kind: 'integrated', more: false, fresh: false })],
])('a connected peer whose writes do not arrive has a notice, if each pull %s', (_, outcome) => {
  const { world, office, van, backlog } = pair();
  const spy = vi.spyOn(Replica.prototype, 'integrate').mockImplementation(outcome);
  world.put(van, 'sale');
  world.sleep(50_000);
  expect(backlog()).toMatchObject({ left: 1, stalledMs: 0 });
  world.sleep(40_000);
  expect(backlog().stalledMs).toBeGreaterThanOrEqual(60_000);
  expect(world.status(office).noticeCodes).toContain('stalled');

  spy.mockRestore();
  world.stabilize(office, null);
  expect(backlog()).toEqual({ left: 0, hidden: 0, arrivedAt: expect.any(Number), stalledMs: 0 });
  expect(world.status(office).notices).toEqual([]);
});

/** A van with heartbeats uploads a backlog over a slow link. */
function uploading() {
  const world = new World();
  const settings = { antiEntropyMs: 1_000, compactMs: 10_000, heartbeatMs: 180_000 };
  const [office, van] = ['office', 'van'].map((id) => world.start(id, settings));
  world.link(office, van);
  world.put(office, 'opened');
  world.sleep(5_000);
  const wires = [world.network.wire(van.host, office.host), world.network.wire(office.host, van.host)];
  for (const wire of wires) wire.pace = { bytesPerSecond: 2_000, delayMs: 20 };
  for (let sale = 0; sale < 300; sale++) world.put(van, `sale/${sale}`, 1_000);
  world.sleep(20_000);
  const setRange = (isInRange) => {
    for (const wire of wires) wire.isCut = !isInRange;
    for (const wire of wires) wire.drop(null);
  };
  /** The numbers of seconds, within so many, after which the office had the notice. */
  const stalledWithin = (seconds) =>
    Array.from({ length: seconds / 5 }, (_, i) => 5 * (i + 1)).filter(() => {
      world.sleep(5_000);
      return world.status(office).noticeCodes?.includes('stalled');
    });
  return { world, office, van, wires, setRange, stalledWithin };
}

test.each([30, 100, 170, 600])('a van that is out of range for %i s is never stalled', (seconds) => {
  const { world, office, setRange, stalledWithin } = uploading();
  setRange(false);
  expect(stalledWithin(seconds)).toEqual([]);
  expect(world.status(office).links[0].backlog.left).toBeGreaterThan(0);
  setRange(true);
  expect(stalledWithin(300)).toEqual([]);
  expect(world.has(office, 'sale/299')).toBe(true);
});

test('a van that takes minutes for one large write is not stalled', () => {
  const { world, office, van, stalledWithin } = uploading();
  world.sleep(300_000);
  world.put(van, 'video', 600_000);
  for (let beat = 0; beat < 40; beat++) {
    world.put(van, 'position');
    expect(stalledWithin(10)).toEqual([]);
  }
  expect(world.has(office, 'video')).toBe(true);
});

test('a van whose link passes only small messages is stalled, until it has left', () => {
  const { wires, setRange, stalledWithin } = uploading();
  wires[0].narrowed = { bytes: 700, until: Number.POSITIVE_INFINITY };
  expect(stalledWithin(240).at(-1)).toBe(240);
  setRange(false);
  stalledWithin(270);
  expect(stalledWithin(600)).toEqual([]);
});

test.each([0, -5, Number.NaN, 2 ** 60])('a pull succeeds if the storage counts %d writes', (count) => {
  const { world, office, van } = pair();
  vi.spyOn(MemoryStorage.prototype, 'count').mockReturnValue(count);
  const left = [];
  const { serve } = Replica.prototype;
  vi.spyOn(Replica.prototype, 'serve').mockImplementation(function (...step) {
    const batch = serve.apply(this, step);
    if (batch.more) left.push(batch.left);
    return batch;
  });
  for (let sale = 0; sale < 20; sale++) world.put(van, `sale/${sale}`);
  world.sleep(5_000);
  expect(world.has(office, 'sale/19')).toBe(true);
  expect(new Set(left)).toEqual(new Set([0]));
});

test('a replica that stopped while it installed a snapshot completes that without a link', () => {
  const sites = new Sites({ installBytes: 1 });
  sites.horizonMs = DAY;
  const [office, van] = sites.cluster('office', 'van');
  for (let key = 0; key < 10; key++) office.write(`k${key}`, put('v'));
  sites.run([office], 2 * DAY);
  while (!van.replica.status.isInstalling) van.pullSome(office, 2);

  const world = new World();
  const node = world.start('van', {}, van.replica.terms, null, van.storage);
  world.sleep(100);
  expect(world.status(node).seen.dominates(office.replica.seen())).toBe(true);
  expect([world.has(node, 'k9'), world.status(node).notices]).toEqual([true, []]);
});
