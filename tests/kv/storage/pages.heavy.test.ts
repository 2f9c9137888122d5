import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { promised } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import type { StorageLimits } from '../../../src/disk/limits.js';
import { LongHistories } from '../../../src/kv/core/keys/long-histories.js';
import { CORE_LIMITS } from '../../../src/kv/core/model/limits.js';
import { iterable } from '../../../src/kv/core/model/sequences.js';
import { stampOrder, type Write } from '../../../src/kv/core/model/write.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { inspectTable } from '../../../src/kv/storage/repair.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';

type Storage = DurableStorage<KvOperation>;

const origin = originOf('a' as ReplicaId, 1);
const PUT: KvOperation = { kind: 'put', value: new Uint8Array(100).fill(7) };

function writeOf(key: string, time: number, operation = PUT): Write<KvOperation> {
  const acceptTime = 2 ** 50 + time;
  const client = `session-${String(time).padStart(24, '0')}` as ClientId;
  const known = operation === PUT && { after: acceptTime - 1, over: { origin, acceptTime: acceptTime - 1 } };
  return { origin, acceptTime, client, clientTime: acceptTime, key, operation, ...known };
}

function diskOf() {
  const disk = {
    directory: new FaultyDirectory(1),
    table: new MemoryTable(),
    codec: kvOperationCodec,
    checksum: crc32,
  };
  return { ...disk, open: (limits: Partial<StorageLimits> = {}): Storage => new DurableStorage({ ...disk, limits }) };
}

function checkpoint(storage: Storage): Promise<void> {
  return promised((done) => storage.purge(done));
}

async function fill(storage: Storage, keys: number, length: number, operation = PUT): Promise<void> {
  for (let i = 0; i < keys * length; i++) storage.insert(writeOf(`k${i % keys}`, i, operation), Math.floor(i / keys));
  await checkpoint(storage);
}

test('no write is lost and no page is left behind, whichever checkpoints fail or are interrupted', async () => {
  for (let seed = 0; seed < 30; seed++) {
    const random = seededRandom(seed);
    const { table, open } = diskOf();
    const limits = { layerKeysMax: 8, longWritesMin: 3, pageWritesMax: 3, longBytesMax: seed % 2 === 0 ? 0 : 1e6 };
    const model: Write<KvOperation>[][] = [[], [], []];
    let storage = open({ ...limits, checkpointLogBytes: 1_000 });
    table.holdCommits = true;
    for (let step = 1; step < 300; step++) {
      const at = random.below(model.length);
      const [key, writes] = [`k${at}`, model[at] as Write<KvOperation>[]];
      if (random.below(6) === 0 && writes.length > 0) {
        const position = random.below(writes.length);
        storage.remove(key, position, writes.splice(position, 1 + random.below(6)).length);
      } else {
        const write = writeOf(key, 1_000 * (step + random.below(30)) + step);
        const position = writes.filter(({ acceptTime }) => acceptTime < write.acceptTime).length;
        writes.splice(position, 0, write);
        storage.insert(write, position);
      }
      storage.flush(() => undefined);
      table.failCommits = random.below(8) === 0;
      if (random.below(2) === 0) table.held.shift()?.();
      if (random.below(40) === 0) {
        table.crash();
        storage = open({ ...limits, checkpointLogBytes: 1_000 });
      }
      const read = step % 2 === 0 ? storage.history(key) : storage.view(key).slice();
      expect(read.map(({ client }) => client)).toEqual(writes.map(({ client }) => client));
    }
    [table.holdCommits, table.failCommits] = [false, false];
    table.held.shift()?.();
    await checkpoint(storage);
    const all = model.flat().sort((a, b) => a.acceptTime - b.acceptTime);
    expect([...iterable(storage.run(origin, 0, Number.POSITIVE_INFINITY))]).toEqual(all);
    expect(table.pages.size).toBeGreaterThan(0);
    for (const [at, { length }] of model.entries()) if (length > 0) storage.remove(`k${at}`, 0, length);
    await checkpoint(storage);
    expect(table.pages.size).toBe(0);
  }
});

test('a long history that was stored without pages gets them with its next write', async () => {
  const { table, open } = diskOf();
  await fill(open({ longWritesMin: Number.POSITIVE_INFINITY }), 1, 100);
  expect(table.pages.size).toBe(0);
  const storage = open();
  storage.insert(writeOf('k0', 100), 100);
  await checkpoint(storage);
  expect(table.pages.size).toBeGreaterThan(0);
  expect(open().history('k0')).toEqual(Array.from({ length: 101 }, (_, i) => writeOf('k0', i)));
});

test('a missing page is reported as corruption', async () => {
  const disk = diskOf();
  await fill(disk.open(), 1, 100);
  disk.table.pages.delete(2);
  expect(() => disk.open().history('k0')).toThrow(expect.objectContaining({ code: 'ERR_CORRUPT' }));
  expect(inspectTable(disk).kind).toBe('damaged');
});

test('a purge fails if its checkpoint does', async () => {
  const { table, open } = diskOf();
  table.failCommits = true;
  await expect(fill(open(), 1, 1)).rejects.toMatchObject({ code: 'ERR_STORAGE' });
});

// Test files share a process, so the collector may free what another has left, in the middle of a measurement.
test.each([PUT, { kind: 'increment', by: 1 } as const])(
  'full caches take no more memory than their limits: $kind',
  { timeout: 120_000, retry: 2 },
  async (operation) => {
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('gc') as () => void;
    const growthOf = (useKey: (key: string) => unknown): number => {
      const used = (): number => {
        // The second collection waits for the first to free its buffers.
        collect();
        collect();
        const { heapUsed, arrayBuffers } = process.memoryUsage();
        return heapUsed + arrayBuffers;
      };
      const before = used();
      for (let i = 0; i < keys; i++) useKey(`k${i}`);
      return used() - before;
    };
    const [keys, longBytesMax] = [2_500, 4_000_000];
    const { open } = diskOf();
    await fill(open(), keys, 20, operation);
    const storage = open({ longBytesMax });
    const rules = {
      machine: kvMachine,
      order: stampOrder('higher'),
      retryWindow: 0,
      limits: { ...CORE_LIMITS, longBytesMax, foldedBytesMax: 0 },
    };
    const histories = new LongHistories(open({ longBytesMax: 0 }), rules);
    const grown = {
      entries: growthOf((key) => storage.view(key)),
      pages: growthOf((key) => storage.view(key).at(0)),
      // Other keys than those whose pages are cached, with which they would share their writes.
      wholes: growthOf((key) => storage.view(key) && key.startsWith('k1') && storage.history(key)),
      indexes: growthOf((key) => histories.read(key)),
    };
    for (const [cache, bytes] of Object.entries(grown)) {
      // The margin is for compiled code.
      expect.soft(bytes, cache).toBeLessThan(1.15 * longBytesMax);
      expect.soft(bytes, cache).toBeGreaterThan(longBytesMax / 5);
    }
    // Both must stay reachable until here.
    expect([storage.size, histories.read('k0')?.kind]).toEqual([20 * keys, 'value']);
  },
);
