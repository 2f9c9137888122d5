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
