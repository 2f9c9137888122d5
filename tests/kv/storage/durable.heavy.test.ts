import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { afterAll, describe, expect, test } from 'vitest';
import type { BytesPart } from '../../../src/base/byte-codec.js';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { promised } from '../../../src/base/outcome.js';
import { FileLogDirectory } from '../../../src/disk/node/file-log-directory.js';
import type { Write } from '../../../src/kv/core/model/write.js';
import type { ReplicaState } from '../../../src/kv/core/ports/state.js';
import { type KvOperation, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { DataDirectory } from '../../../src/kv/storage/node/data-directory.js';
import { LmdbTable } from '../../../src/kv/storage/node/lmdb-table.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';
import { runStorageConformance } from './conformance.js';
import { CountingTable } from './counting-table.js';

const checksum = (bytes: Uint8Array): number => crc32(bytes);

/** Flushes after every change, and so checkpoints after every change if `checkpointLogBytes` is small. */
class EagerStorage extends DurableStorage<KvOperation> {
  override insert(write: Write<KvOperation>, position: number): void {
    super.insert(write, position);
    this.flush(() => undefined);
  }

  override remove(key: string, position: number, count?: number): void {
    super.remove(key, position, count);
    this.flush(() => undefined);
  }

  override settle(key: string, present: boolean): void {
    super.settle(key, present);
    this.flush(() => undefined);
  }

  override setBase(key: string, base: Write<KvOperation> | null): void {
    super.setBase(key, base);
    this.flush(() => undefined);
  }

  override saveState(state: ReplicaState): void {
    super.saveState(state);
    this.flush(() => undefined);
  }
}

runStorageConformance('DurableStorage, all in its layer', () => {
  const config = { directory: new FaultyDirectory(1), table: new MemoryTable(), codec: kvOperationCodec, checksum };
  return new DurableStorage(config);
});

runStorageConformance('DurableStorage, all in its table', () => {
  const config = { directory: new FaultyDirectory(1), table: new MemoryTable(), codec: kvOperationCodec, checksum };
  return new EagerStorage({ ...config, limits: { checkpointLogBytes: 1 } });
});

runStorageConformance('DurableStorage, all in small pages', () => {
  const config = { directory: new FaultyDirectory(1), table: new MemoryTable(), codec: kvOperationCodec, checksum };
  return new EagerStorage({
    ...config,
    limits: { checkpointLogBytes: 1, longWritesMin: 2, pageWritesMax: 2, longBytesMax: 0 },
  });
});

runStorageConformance('DurableStorage, in two layers while a checkpoint takes its time', () => {
  const table = new MemoryTable();
  table.holdCommits = true;
  const config = { directory: new FaultyDirectory(1), table, codec: kvOperationCodec, checksum };
  return new EagerStorage({ ...config, limits: { checkpointLogBytes: 200 } });
});

describe('over files and LMDB', () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-storage-'));
  const places = new WeakMap<object, string>();
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  const openAt = (path: string): DurableStorage<KvOperation> => {
    const table = new LmdbTable(join(path, 'table'), 1);
    const directory = new FileLogDirectory(join(path, 'log'));
    const limits = { checkpointLogBytes: 1, commitKeys: 20, longWritesMin: 3, pageWritesMax: 2 };
    const config = { directory, table, codec: kvOperationCodec, checksum, limits };
    const storage = new DurableStorage<KvOperation>(config);
    places.set(storage, path);
    return storage;
  };
  runStorageConformance(
    'DurableStorage, all in LMDB and opened anew',
    () => openAt(mkdtempSync(join(folder, 'data-'))),
    async (storage) => {
      const path = places.get(storage) as string;
      await promised<void>((done) => storage.flush(done));
      await promised<void>((done) => (storage as DurableStorage<KvOperation>).close(done));
      return openAt(path);
    },
  );
});

describe('an entry read from the table', () => {
  /** Counts how often it is asked. */
  class CountingTable extends MemoryTable {
    asked = 0;

    override entry(key: string): BytesPart | undefined {
      this.asked += 1;
      return super.entry(key);
    }
  }

  const write = (key: string, acceptTime: number): Write<KvOperation> => ({
    origin: originOf('a' as ReplicaId, 1),
    acceptTime,
    client: 'c' as ClientId,
    clientTime: acceptTime,
    key,
    operation: { kind: 'put', value: new Uint8Array([acceptTime]) },
  });
  const times = (storage: DurableStorage<KvOperation>, key: string): number[] =>
    storage.history(key).map(({ acceptTime }) => acceptTime);

  test('is not read again until a checkpoint has changed the table', () => {
    const table = new CountingTable();
    const config = { directory: new FaultyDirectory(1), table, codec: kvOperationCodec, checksum };
    const storage = new EagerStorage({ ...config, limits: { checkpointLogBytes: 1 } });
    storage.insert(write('x', 1), 0);
    storage.insert(write('y', 2), 0);
    for (let round = 0; round < 3; round++) expect([times(storage, 'x'), times(storage, 'y')]).toEqual([[1], [2]]);
    const { asked } = table;
    for (let round = 0; round < 3; round++) expect([times(storage, 'x'), times(storage, 'y')]).toEqual([[1], [2]]);
    expect(table.asked).toBe(asked);
    storage.insert(write('x', 3), 1);
    expect(table.commits).toBeGreaterThan(2);
    expect([times(storage, 'y'), times(storage, 'x')]).toEqual([[2], [1, 3]]);
    expect(table.asked).toBeGreaterThan(asked);
  });

  test('is read once for all writes of a long history, whoever iterates over them', () => {
    const table = new CountingTable();
    const config = { directory: new FaultyDirectory(1), table, codec: kvOperationCodec, checksum };
    const storage = new DurableStorage<KvOperation>({ ...config, limits: { checkpointLogBytes: 1 } });
    for (let i = 0; i < 2_000; i++) storage.insert(write(i % 2 === 0 ? 'x' : 'y', i + 1), Math.floor(i / 2));
    storage.flush(() => undefined);
    table.asked = 0;
    expect([...{ [Symbol.iterator]: () => storage.run(originOf('a' as ReplicaId, 1), 0, 2_000) }]).toHaveLength(2_000);
    for (let i = 0; i < 100; i++) expect(times(storage, i % 2 === 0 ? 'x' : 'y')).toHaveLength(1_000);
    expect(table.asked).toBeLessThan(10);
  });
});

test('a key with a long history is not written again for each of its writes', () => {
  const bytesOfEach = (writes: number): number => {
    const table = new CountingTable();
    const config = { directory: new FaultyDirectory(1), table, codec: kvOperationCodec, checksum };
    const storage = new EagerStorage({ ...config, limits: { checkpointLogBytes: 1_000 } });
    for (let i = 0; i < writes; i++) {
      const operation = { kind: 'increment', by: 1 } as const;
      const rest = { client: 'c' as ClientId, clientTime: i + 1, key: 'k', operation };
      storage.insert({ origin: originOf('a' as ReplicaId, 1), acceptTime: i + 1, ...rest }, i);
    }
    expect(table.commits).toBeGreaterThan(3);
    return table.bytesWritten / writes;
  };
  expect(bytesOfEach(8_000)).toBeLessThan(2 * bytesOfEach(1_000));
});

test('few keys with many writes each are checkpointed like many keys, and so is one long history', () => {
  const commitsFor = (keys: number, writes: number): number => {
    const table = new MemoryTable();
    const config = { directory: new FaultyDirectory(1), table, codec: kvOperationCodec, checksum };
    const storage = new EagerStorage({ ...config, limits: { layerKeysMax: 100 } });
    const operation = { kind: 'put', value: new Uint8Array(100).fill(7) } as const;
    for (let i = 0; i < writes; i++) {
      const rest = { client: `c${i}` as ClientId, clientTime: 1, key: `k${i % keys}`, operation };
      storage.insert({ origin: originOf('a' as ReplicaId, 1), acceptTime: i + 1, ...rest }, Math.floor(i / keys));
    }
    expect(storage.history('k0').map((write) => write.operation)).toEqual(Array(writes / keys).fill(operation));
    return table.commits;
  };
  expect(commitsFor(20, 80)).toBe(0);
  expect(commitsFor(20, 200)).toBeGreaterThan(0);
  expect(commitsFor(1, 1_000)).toBeLessThanOrEqual(1_000 / 100);
});

describe('a data directory on disk', () => {
  const folders: string[] = [];
  afterAll(() => {
    for (const folder of folders) rmSync(folder, { recursive: true, force: true });
  });
  const identity = { id: 'a', cluster: 'test', tieBreak: 'higher', clock: 'logical', retryWindowMs: 1_000 } as const;
  const open = (path: string): DataDirectory<KvOperation> => DataDirectory.open(path, identity, 7, kvOperationCodec);
  const fresh = (): string => {
    const folder = mkdtempSync(join(tmpdir(), 'barista-data-'));
    folders.push(folder);
    return folder;
  };

  runStorageConformance('DurableStorage on disk', () => open(join(fresh(), 'data')).storage);

  test('keeps its incarnation, refuses a second user and another replica', async () => {
    const path = fresh();
    const first = open(path);
    expect(first.incarnation).toBe(7);
    expect(() => open(path)).toThrow(expect.objectContaining({ code: 'ERR_LOCKED' }));
    await new Promise<void>((resolve) => first.close(() => resolve()));
    for (const [change, code] of [
      [{ id: 'b' }, 'ERR_IDENTITY'],
      [{ cluster: 'other' }, 'ERR_CLUSTER_MISMATCH'],
      [{ tieBreak: 'lower' }, 'ERR_TIE_BREAK_MISMATCH'],
      [{ clock: 'hybrid' }, 'ERR_CLOCK_MISMATCH'],
    ] as const) {
      expect(() => DataDirectory.open(path, { ...identity, ...change }, 9, kvOperationCodec)).toThrow(
        expect.objectContaining({ code }),
      );
    }
    const again = DataDirectory.open(path, identity, 9, kvOperationCodec);
    expect(again.incarnation).toBe(7);
    await new Promise<void>((resolve) => again.close(() => resolve()));
  });
});

test('a failing table causes writes to be refused before memory is full, and they resume when it recovers', async () => {
  const table = new MemoryTable();
  const failures: string[] = [];
  const folder = mkdtempSync(join(tmpdir(), 'barista-storage-'));
  const storage = new DurableStorage<KvOperation>({
    directory: new FileLogDirectory(folder),
    table,
    codec: kvOperationCodec,
    checksum,
    onCheckpointFailure: ({ code }) => failures.push(code),
  });
  const put = async (time: number): Promise<string> => {
    const operation = { kind: 'put', value: new Uint8Array(1024 * 1024) } as const;
    const origin = originOf('a' as ReplicaId, 1);
    const client = 'c' as ClientId;
    storage.insert({ origin, acceptTime: time, client, clientTime: time, key: `k${time}`, operation }, 0);
    return new Promise((resolve) => storage.flush((flushed) => resolve(flushed.ok ? 'ok' : flushed.error.code)));
  };
  table.failCommits = true;
  let time = 1;
  while ((await put(time)) === 'ok') time += 1;
  expect(time).toBeGreaterThan(60);
  expect(time).toBeLessThan(100);
  expect(failures.length).toBeLessThan(10);
  await promised<void>((done) => storage.recover(done));
  expect(storage.history(`k${time - 1}`)).toHaveLength(1);
  expect(await put(time + 1)).toBe('ERR_STORAGE');
  await promised<void>((done) => storage.recover(done));
  table.failCommits = false;
  expect(await put(time + 2)).toBe('ok');
  expect(await put(time + 3)).toBe('ok');
  expect(storage.keyCount).toBeGreaterThanOrEqual(time + 1);
  await promised<void>((done) => storage.close(done));
  rmSync(folder, { recursive: true });
});
