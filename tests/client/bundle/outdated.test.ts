import { describe, expect, test, vi } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { succeed } from '../../../src/base/outcome.js';
import { BundlePeer } from '../../../src/client/bundle/bundle-peer.js';
import { importBundle } from '../../../src/client/bundle/import.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { copyOf, EAGER } from '../../kv/core/replicas.js';
import { TERMS, World } from '../../kv/driver/world.js';
import { good, made, opened } from './memory.js';

/* Bundles whose exporter did not know of a fork or of a corrected clock. */

/** A replica does not follow a clock that jumps further than 300 days. */
const MONTHS = 200 * 86_400_000;
const HYBRID = { ...TERMS, clock: 'hybrid', retryWindowMs: 1_000 } as const;
const DONE = { ok: true, value: undefined };

let clients = 0;

/** A replica without a network, started at `atMs` on a disk. */
function site(id: string, { atMs = 0, settings = {}, storage = new MemoryStorage(kvOperationCodec) } = {}) {
  const world = new World();
  world.limits = EAGER;
  world.sleep(atMs);
  const node = world.start(id, settings, HYBRID, 60_000, storage);
  return {
    world,
    node,
    storage,
    sell(times: number, key = 'sold'): void {
      for (let i = 0; i < times; i++) {
        const operation = { kind: 'increment', by: 1 } as const;
        const request = { client: `c${++clients}` as ClientId, clientTime: 1, key, operation, after: 0, needs: null };
        good(world.answer((done) => node.line.write(request, 1_000, done)));
      }
    },
    get(key = 'sold') {
      const reply = good(world.answer((done) => node.line.read({ key, needs: null }, 1_000, done)));
      return reply.kind === 'found' ? Number(new TextDecoder().decode(reply.value)) : reply.kind;
    },
    bundle: (since?: VersionVector) => good(opened(made(node.driver.bundles, since).bytes)),
    take: (bundle) => world.answer<void>((done) => importBundle(node.driver.bundles, bundle, done)),
  };
}

/**
 * The bundle that a replica of 0.3.0 exports after it has corrected its clock. It has the writes of `before`, and copies
 * of the last `sales` of the hut under a fresh origin.
 */
function corrected(hut: ReturnType<typeof site>, sales: number, before = site('empty').bundle()) {
  const copies = site('copies', { atMs: 11_000 });
  expect(copies.take(before)).toEqual(DONE);
  copies.sell(sales);
  const [{ origin, seen }, to] = [hut.world.status(hut.node), copies.world.status(copies.node)];
  const [after, last] = [to.seen.get(origin), seen.get(origin)];
  const { id } = hut.bundle().end.starts[0].starts.at(-1);
  const runs = [{ id, first: after + 1, last, upTo: to.seen.get(to.origin) }];
  const [least, upTo] = [last - 60_000 * 2048, last + 60_000 * 2048];
  const corrections = [{ origin, after, least, upTo, by: MONTHS * 2048, moved: { origin: to.origin, at: 1, runs } }];
  const serve = Replica.prototype.serve;
  const spy = vi.spyOn(Replica.prototype, 'serve').mockImplementation(function (request, now) {
    return { ...serve.call(this, request, now), corrections };
  });
  const bundle = copies.bundle();
  spy.mockRestore();
  return bundle;
}

describe.each([1, 2, 4_096])('with batches of %i writes', (batchWritesMax) => {
  const settings = { batchWritesMax };

  test('a replica imports a bundle that has its writes under timestamps that were corrected', () => {
    const [hut, base] = [site('hut', { settings }), site('base')];
    for (const { node } of [hut, base]) node.host.skewMs = MONTHS;
    hut.sell(3);
    expect(base.take(hut.bundle())).toEqual(DONE);
    // A third replica's clock was right, so its write precedes them.
    const van = site('van');
    van.sell(1);
    expect(base.take(van.bundle())).toEqual(DONE);
    const upgraded = site('upgraded', { atMs: 20_000, settings });
    expect(upgraded.take(corrected(hut, 3))).toEqual(DONE);
    expect(upgraded.take(base.bundle())).toEqual(DONE);
    expect(upgraded.get()).toBe(4);
  });

  /** The hut sells 10 and then 5. Its disk goes back to 10, and it sells 3. */
  function reverted(isCompacted: boolean) {
    const hut = site('hut');
    hut.sell(10);
    const disk = copyOf(hut.storage);
    hut.sell(5);
    const own = { compactMs: isCompacted ? 1_000 : null };
    const again = site('hut', { atMs: 5_000, storage: disk, settings: own });
    again.sell(3);
    again.sell(1, 'soup');
    if (isCompacted) {
      again.world.sleep(10_000);
      expect(again.bundle().store).not.toBeNull();
    }
    return { before: hut.bundle(), again, base: site('base', { atMs: 20_000, settings }) };
  }

  test.each([false, true])('the last bundle of a reverted replica is imported (compacted: %s)', (isCompacted) => {
    const { before, again, base } = reverted(isCompacted);
    const last = again.bundle();
    for (const bundle of [before, last, last, before]) expect(base.take(bundle)).toEqual(DONE);
    expect([base.get(), base.get('soup')]).toEqual([18, 1]);

    // If it does return, its later writes extend the branch, and none counts twice.
    again.sell(2);
    expect(base.take(again.bundle())).toEqual(DONE);
    expect(again.take(base.bundle())).toEqual(DONE);
    expect(base.take(again.bundle())).toEqual(DONE);
    expect([base.get(), again.get()]).toEqual([20, 20]);
  });

  test('the bundles of a disk that went back twice are imported in any order', () => {
    const { before, again, base } = reverted(false);
    const disk = copyOf(again.storage);
    again.sell(2);
    const third = site('hut', { atMs: 10_000, storage: disk });
    third.sell(7);
    const bundles = [before, again.bundle(), third.bundle()];
    for (const order of ['012', '021', '102', '120', '201', '210']) {
      const importer = order === '012' ? base : site('base', { atMs: 20_000, settings });
      for (const at of order) expect(importer.take(bundles[at]), order).toEqual(DONE);
      expect(importer.get(), order).toBe(27);
    }
  });
});

test('an incremental bundle is refused if it omits writes of the other branch', () => {
  const hut = site('hut');
  hut.sell(1);
  const again = site('hut', { atMs: 5_000, storage: copyOf(hut.storage) });
  again.sell(1);
  const { seen } = again.bundle().end;
  again.sell(1);
  hut.world.sleep(9_000);
  hut.sell(1);
  const base = site('base', { atMs: 20_000 });
  expect(base.take(hut.bundle())).toEqual(DONE);
  expect(base.take(again.bundle(seen))).toMatchObject({ error: { code: 'ERR_BUNDLE_GAP' } });
  expect(base.get()).toBe(2);
});

test('writes from after a revert to before a clock correction are not dropped silently', () => {
  const [hut, base] = [site('hut'), site('base', { atMs: 20_000 })];
  hut.sell(1);
  const again = site('hut', { atMs: 15_000, storage: copyOf(hut.storage) });
  const before = hut.bundle();
  hut.node.host.skewMs = MONTHS;
  hut.sell(2);
  expect(base.take(corrected(hut, 2, before))).toEqual(DONE);
  again.sell(4);
  const message = expect.stringContaining('import the bundle into a new, empty replica');
  expect(base.take(again.bundle())).toMatchObject({ error: { code: 'ERR_BEHIND', message } });
  const spare = site('spare', { atMs: 20_000 });
  expect(spare.take(again.bundle())).toEqual(DONE);
  expect(spare.take(base.bundle())).toEqual(DONE);
  expect(base.take(spare.bundle())).toEqual(DONE);
  expect(base.get()).toBe(7);
});

test('an import that makes no progress ends with an error', () => {
  const [hut, base] = [site('hut'), site('base')];
  hut.sell(1);
  const bundle = hut.bundle();
  const source = new BundlePeer(bundle);
  const pull = source.pull.bind(source);
  // A snapshot of nothing is valid, and makes the importer ask again.
  const store = { time: 0, vector: new VersionVector(), after: null, entries: [], upTo: null };
  source.pull = (request, timeoutMs, done) =>
    pull(request, timeoutMs, (batch) => done(succeed({ ...good(batch), writes: [], store, more: true })));
  const offer = { ...bundle.head, seen: bundle.end.seen };
  expect(base.world.answer((done) => base.node.driver.bundles.pullThrough(offer, source, done))).toMatchObject({
    error: { code: 'ERR_BEHIND', message: expect.stringContaining('makes no progress') },
  });
  expect(base.take(bundle)).toEqual(DONE);
});

test('a run that a correction did not move is reported, although its timestamps are as wrong', () => {
  const hut = site('hut');
  hut.sell(1);
  const again = site('hut', { atMs: 5_000, storage: copyOf(hut.storage) });
  const before = hut.bundle();
  for (const { node } of [hut, again]) node.host.skewMs = MONTHS;
  again.sell(4);
  hut.world.sleep(10_000);
  hut.sell(2);
  const base = site('base', { atMs: 20_000 });
  expect(base.take(corrected(hut, 2, before))).toEqual(DONE);
  const message = expect.stringContaining('went back to before a correction');
  expect(base.take(again.bundle())).toMatchObject({ error: { code: 'ERR_BEHIND', message } });
});
