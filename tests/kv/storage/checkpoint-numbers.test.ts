import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import type { Write } from '../../../src/kv/core/model/write.js';
import { type KvOperation, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { FaultyDirectory } from '../../../src/lab/sim/disk/faulty-directory.js';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';

test('a checkpoint keeps the counts and the highest accept time, even after that write is gone', () => {
  const config = {
    directory: new FaultyDirectory(1),
    table: new MemoryTable(),
    codec: kvOperationCodec,
    checksum: (bytes: Uint8Array): number => crc32(bytes),
    limits: { checkpointLogBytes: 1 },
  };
  const storage = new DurableStorage<KvOperation>(config);
  const origin = originOf('a' as ReplicaId, 1);
  const write = (acceptTime: number): Write<KvOperation> => {
    return { origin, acceptTime, client: 'c' as ClientId, clientTime: 1, key: 'k', operation: { kind: 'delete' } };
  };
  storage.insert(write(3), 0);
  storage.insert(write(7), 1);
  storage.remove('k', 1);
  storage.flush(() => undefined);
  storage.close(() => undefined);
  const again = new DurableStorage<KvOperation>(config);
  expect([again.size, again.keyCount, again.highestTime]).toEqual([1, 1, 7]);
});
