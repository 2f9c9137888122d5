import { expect, test } from 'vitest';
import { ByteReader } from '../../src/base/byte-codec.js';
import { WireType } from '../../src/base/thrift-types.js';
import { emptyTable, readDelta } from '../../src/net/origin-table.js';
import { BinaryReader } from '../../src/net/thrift.js';
import { changeRequest } from '../../src/rpc/group/group-codec.js';
import { sqlRequest } from '../../src/rpc/group/sql-codec.js';
import { digestRequest } from '../../src/rpc/kv/admin-codec.js';
import { decoded, encoded } from '../../src/rpc/kv/bundle-codec.js';
import { getManyRequest } from '../../src/rpc/kv/key-value-codec.js';
import { PACKED_FORMAT } from '../../src/rpc/kv/packed-format.js';
import { addPackedKnowledge } from '../../src/rpc/kv/packed-knowledge.js';
import { readPackedWrites } from '../../src/rpc/kv/packed-reader.js';
import { number } from './packed.js';

const keysOf = (length) => Array.from({ length }, (_, at) => `k${at}`);
const CALLER = { client: 'c', clientTime: 1, answered: 0, budgetMs: 1 };

const changing = (count) => {
  const changes = keysOf(count).map((path) => ({ kind: 'remove', path, version: null }));
  return { ...CALLER, action: { kind: 'change', space: 'keys', changes } };
};
const querying = (length) => ({
  ...CALLER,
  kind: 'read',
  database: 'd',
  text: ' '.repeat(length),
  parameters: Uint8Array.of(12, 0, 0, 0, 0),
  transaction: 0,
  at: 'current',
  after: 0,
});
const comparing = (count) => ({ after: null, upTo: null, ends: keysOf(count), keysMax: 1, asOf: 0 });

test.each([
  ['128 changes', changeRequest, 128, changing],
  ['15 MiB of SQL', sqlRequest, 15 * 2 ** 20, querying],
  ['1,023 ends of ranges', digestRequest, 1_023, comparing],
  ['1,024 keys to read', getManyRequest, 1_024, (count) => ({ keys: keysOf(count), needs: null })],
])('a request has at most %s', async (_, codec, max, requestOf) => {
  // The error is a string, or is thrown already by the sender.
  const passes = (size) =>
    Promise.try(() => typeof decoded(codec, encoded(codec, requestOf(size))) !== 'string').catch(() => false);
  expect([await passes(max), await passes(max + 1)]).toEqual([true, false]);
});

/* A size above its limit is refused before any of the announced bytes are read. */

test('a list has at most 65,536 elements', () => {
  const reading = (size) => () => {
    const bytes = Buffer.alloc(5 + size, WireType.bool);
    bytes.writeInt32BE(size, 1);
    const reader = new BinaryReader();
    reader.reset(bytes, 0, bytes.length);
    reader.list(WireType.bool);
  };
  expect(reading(65_536)).not.toThrow();
  expect(reading(65_537)).toThrow('limit 65536');
});

test.each([
  ['65,536 writes', [65_537], 'too many writes'],
  ['IDs of 256 bytes', [1, 0, 100_000], 'too long: 100000 bytes (limit'],
])('packed writes have at most %s', (_, numbers, message) => {
  const bytes = Buffer.concat([...[PACKED_FORMAT, ...numbers].map(number), Buffer.alloc(1_000_000, 'a')]);
  expect(() => readPackedWrites(bytes)).toThrow(message);
});

test('a delta grows its table to at most 16,384 rows', () => {
  const bytes = new ByteReader(Buffer.concat([0, 16_385].map(number)));
  expect(() => readDelta(bytes, emptyTable('origins'))).toThrow('beyond 16384 rows');
});

test('a packed write has overwritten at most 16,384 others', () => {
  const OVERWRITES = 8;
  const bytes = Buffer.concat([0, OVERWRITES, 16_385].map(number));
  expect(() => addPackedKnowledge([{ acceptTime: 1 }], bytes)).toThrow('invalid number of overwritten writes');
});
