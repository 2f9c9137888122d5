import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';
import { EAGER } from '../core/replicas.js';
import { TERMS, World } from './world.js';

/* A compaction of many steps, beside the writes of clients. */

const KEYS = 9_000;
const terms = { ...TERMS, retryWindowMs: 0 };

test('compaction waits for a slow checkpoint, and clients do not', () => {
  const [world, table] = [new World(), new MemoryTable()];
  world.limits = EAGER;
  const config = { directory: new FaultyDirectory(1), table, codec: kvOperationCodec, checksum: crc32 };
  const storage = new DurableStorage({ ...config, limits: { layerKeysMax: 2_000 } });
  const till = world.start('till', {}, terms, null, storage);
  for (let i = 0; i < KEYS; i++) world.put(till, `k${i}`);
  table.holdCommits = true;
  till.driver.stabilize({ peers: null, budgetMs: 60_000, compact: true }, () => undefined);
  world.sleep(1_000);
  expect([table.held.length, storage.size > 0]).toEqual([1, true]);
  world.put(till, 'meanwhile');
  table.holdCommits = false;
  table.held[0]();
  world.sleep(1_000);
  expect(storage.size).toBeLessThanOrEqual(1);
});

test('a write that is in flight between two steps causes no warning', () => {
  const world = new World();
  const [hub, till] = ['hub', 'till'].map((id) => world.start(id, { antiEntropyMs: 100 }, terms));
  world.link(hub, till);
  for (let i = 0; i < KEYS; i++) world.put(till, `k${i}`);
  world.sleep(1_000);
  const { compact } = till.driver.feeds.core;
  till.driver.feeds.core.compact = function (...words) {
    const more = compact.apply(this, words);
    const request = { client: `during ${this.status.logSize}`, clientTime: 1, after: 0, needs: null };
    if (more) till.driver.accept({ ...request, key: 'busy', operation: { kind: 'increment', by: 1 } });
    return more;
  };
  for (const node of [hub, till, hub, till])
    world.answer((done) => node.line.stabilize({ peers: null, budgetMs: 10_000, compact: true }, 60_000, done));
  expect(world.has(till, 'busy')).toBe(true);
  expect(world.said.filter((line) => line.includes('reached no other replica'))).toEqual([]);
});
