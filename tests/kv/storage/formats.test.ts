import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ByteReader, ByteWriter } from '../../../src/base/byte-codec.js';
import { type ClientId, type Origin, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { CompactionState, ReplicaState } from '../../../src/kv/core/ports/state.js';
import { kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { decodeMeta, encodeMeta } from '../../../src/kv/storage/checkpoint-meta.js';
import { EntryArena } from '../../../src/kv/storage/entry-arena.js';
import { entryOfFirst, OriginDictionary, RecordFormat } from '../../../src/kv/storage/record-format.js';
import { summaryOf } from '../../rpc/arbitraries.js';
import '../../rpc/equality.js';

const time = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
const text = fc.string({ unit: 'binary' });
const operation = fc.oneof(
  fc.uint8Array().map((value) => ({ kind: 'put', value }) as const),
  fc.constant({ kind: 'delete' } as const),
);
const origin = fc.constantFrom(...['a', 'b', '', '😀'].map((id, i) => originOf(id as ReplicaId, i)));
const dictionary = new OriginDictionary([
  'x#1' as Origin,
  ...['a', 'b', '', '😀'].map((id, i) => originOf(id as ReplicaId, i)),
]);
const write = fc.record({
  origin,
  acceptTime: time,
  client: text.map((id) => id as ClientId),
  clientTime: time,
  key: fc.constant('the key'),
  operation,
});
const vector = fc.array(fc.tuple(origin, time)).map((entries) => new VersionVector(entries));
const plainFields = {
  baseTime: time,
  baseVector: vector,
  formerStamps: vector,
  retired: fc.array(origin),
  clock: time,
  delivered: time,
};
const marks = fc.array(fc.record({ until: time, time }));
const compaction: fc.Arbitrary<CompactionState> = fc.record({
  retention: fc.record({
    horizon: fc.record({ ms: fc.option(time), setAt: time }),
    uptime: time,
    recent: marks,
    waiting: marks,
  }),
  tombstones: time,
  forgotten: vector,
  pages: fc.option(fc.record({ time, after: fc.option(text), vector, target: vector })),
  awaited: fc.option(fc.record({ from: origin, vector, isBehind: fc.boolean() })),
  snapshot: fc.option(vector),
  corrections: fc.array(fc.record({ origin, after: time, upTo: time })),
  starts: fc.record({ of: origin, gaps: fc.array(fc.tuple(time, time)) }),
  isMixed: fc.boolean(),
});
const state: fc.Arbitrary<ReplicaState> = fc.record({ ...plainFields, compaction });
const base = fc.oneof(
  write,
  fc.tuple(write, time).map(([one, date]) => ({ ...one, date })),
  write.map((one) => ({ ...one, keepsOwnWritesUpTo: Math.ceil(one.acceptTime / 2) })),
  write.map((one) => ({ ...one, resubmitted: true as const })),
  fc.tuple(write, summaryOf(origin)).map(([last, summary]) => ({ ...last, summary })),
);

describe('the disk format', () => {
  test('reads back as it was written', async () => {
    await fc.assert(
      fc.property(fc.array(fc.oneof(time, text, fc.uint8Array())), (items) => {
        const writer = new ByteWriter();
        for (const item of items) {
          if (typeof item === 'number') writer.number(item);
          else if (typeof item === 'string') writer.text(item);
          else writer.bytes(item);
        }
        const reader = new ByteReader(writer.take());
        for (const item of items) {
          if (typeof item === 'number') expect(reader.number()).toBe(item);
          else if (typeof item === 'string') expect(reader.text()).toBe(item);
          else expect(reader.bytes()).toEqual(item);
        }
        expect(reader.remaining).toBe(0);
      }),
    );
  });

  test('leaves an encoded buffer unchanged by later writes', async () => {
    const pieces = fc.array(fc.record({ bytes: fc.uint8Array({ maxLength: 200 }), isKept: fc.boolean() }));
    await fc.assert(
      fc.property(pieces, fc.integer({ min: 1, max: 64 }), (written, bytesMin) => {
        const writer = new ByteWriter(bytesMin);
        const kept: { readonly cut: Uint8Array; readonly bytes: Uint8Array }[] = [];
        for (const { bytes, isKept } of written) {
          writer.bytes(bytes);
          if (isKept) kept.push({ cut: writer.cut(), bytes });
          else expect(new ByteReader(writer.take()).bytes()).toEqual(bytes);
          expect(writer.length).toBe(0);
        }
        for (const { cut, bytes } of kept) expect(new ByteReader(cut).bytes()).toEqual(bytes);
      }),
    );
  });

  test('changes and entries read back as they were written', async () => {
    const format = new RecordFormat(kvOperationCodec, dictionary);
    await fc.assert(
      fc.property(fc.array(write), fc.option(base), fc.nat(), (history, base, position) => {
        const arena = new EntryArena();
        const entry = format.encodeEntry({ base, history }, arena);
        const firsts = history.map((one) => format.encodeFirst(one, arena));
        expect(format.decodeEntry('the key', arena.at(entry))).toEqual({ base, history });
        for (const [i, one] of history.entries()) {
          const first = arena.at(firsts[i] as number);
          expect(format.decodeEntry('the key', entryOfFirst(first))).toEqual({ base: null, history: [one] });
          expect(format.decodeChange(first.bytes.subarray(first.start, first.end))).toEqual({
            kind: 'insert',
            write: one,
            position: 0,
          });
          for (const change of [
            { kind: 'insert', write: one, position },
            { kind: 'remove', key: one.key, position, count: 1 },
            { kind: 'remove', key: one.key, position, count: position + 2 },
            { kind: 'settle', key: one.key, present: position % 2 === 0 },
            { kind: 'base', key: one.key, base: one },
            { kind: 'base', key: one.key, base: null },
            { kind: 'seen', origin: one.origin, acceptTime: one.acceptTime },
            { kind: 'origin', origin: one.origin },
            { kind: 'state', state: new Uint8Array([1, 2]) },
          ] as const) {
            expect(format.decodeChange(format.encodeChange(change))).toEqual(change);
          }
        }
      }),
    );
  });

  test('the entry of a first write is found behind a key of any length', async () => {
    const format = new RecordFormat(kvOperationCodec, dictionary);
    await fc.assert(
      fc.property(write, fc.string({ unit: 'grapheme', size: 'xlarge' }), (one, key) => {
        const arena = new EntryArena();
        const entry = entryOfFirst(arena.at(format.encodeFirst({ ...one, key }, arena)));
        expect(format.decodeEntry(key, entry)).toEqual({ base: null, history: [{ ...one, key }] });
      }),
    );
  });

  test('replica metadata reads back as it was written', async () => {
    const format = new RecordFormat(kvOperationCodec, dictionary);
    await fc.assert(
      fc.property(state, (kept) => {
        expect(format.decodeState(format.encodeState(kept))).toEqual(kept);
      }),
    );
  });

  test('a state whose compaction part is damaged is refused', async () => {
    const format = new RecordFormat(kvOperationCodec, dictionary);
    await fc.assert(
      fc.property(state, (kept) => {
        const bytes = format.encodeState(kept);
        expect(() => format.decodeState(bytes.with(-1, 0x20))).toThrow();
      }),
    );
  });

  test('checkpoint metadata reads back as it was written', async () => {
    const meta = fc.record({
      segment: time,
      from: time,
      parts: fc.array(fc.record({ segment: time, upTo: text })),
      size: time,
      keyCount: time,
      highestTime: time,
      origins: fc.array(origin),
      written: fc.array(fc.nat()),
      seen: fc.array(fc.tuple(fc.nat(), time)),
      state: fc.uint8Array(),
    });
    await fc.assert(
      fc.property(meta, (kept) => {
        expect(decodeMeta(encodeMeta(kept))).toEqual(kept);
      }),
    );
    const other = new Uint8Array([1]);
    expect(() => decodeMeta(other)).toThrow(expect.objectContaining({ code: 'ERR_CORRUPT' }));
  });

  test('invalid bytes throw only RangeError', async () => {
    const format = new RecordFormat(kvOperationCodec, dictionary);
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        for (const read of [
          () => format.decodeChange(bytes),
          () => format.decodeState(bytes),
          () => decodeMeta(new Uint8Array([2, ...bytes])),
        ]) {
          try {
            read();
          } catch (thrown) {
            expect(thrown).toBeInstanceOf(RangeError);
          }
        }
      }),
    );
  });

  test('an invalid entry throws only ERR_CORRUPT, and names its key', async () => {
    const format = new RecordFormat(kvOperationCodec, dictionary);
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        const entry = { bytes, start: 0, end: bytes.length };
        for (const read of [
          () => format.decodeEntry('k', entry),
          () => format.findWrite('k', entry, { origin: dictionary.originAt(0), acceptTime: 1 }),
          () => format.decodePage('k', entry, 1),
        ]) {
          try {
            read();
          } catch (thrown) {
            const message = expect.stringMatching(/^the entry of key "k" cannot be read: /);
            expect(thrown).toMatchObject({ code: 'ERR_CORRUPT', message, cause: expect.any(RangeError) });
          }
        }
      }),
    );
  });
});

describe('an entry is lasting', () => {
  const a = originOf('a' as ReplicaId, 0);
  const value = new Uint8Array([1]);
  const put = { origin: a, acceptTime: 9, client: 'c', clientTime: 1, key: 'k', operation: { kind: 'put', value } };
  const device = `device~${'0'.repeat(24)}~ana`;

  test.each([
    ['with a put', true, null, [{ ...put, after: 5, over: { origin: a, acceptTime: 3 } }]],
    ['with a compacted total', true, { ...put, operation: { kind: 'total', value } }, []],
    ['with the put of a device', true, null, [{ ...put, client: device, madeAt: 5 }]],
    ['unless that is overruled', false, null, [{ ...put, client: device, overruled: true }]],
    ['unless it is unclaimed', false, null, [{ ...put, acceptTime: 10 }]],
    ['unless it has lost its value', false, null, [{ ...put, valueDropped: true }]],
    ['unless it expires', false, null, [{ ...put, operation: { kind: 'put', value, ttlMs: 1, expires: 20 } }]],
    ['unless a delete follows', false, { ...put, acceptTime: 8 }, [{ ...put, operation: { kind: 'delete' } }]],
  ])('%s', (_, expected, base, history) => {
    const format = new RecordFormat(kvOperationCodec, dictionary);
    const arena = new EntryArena();
    const entry = arena.at(format.encodeEntry({ base, history }, arena));
    expect(format.isLasting(entry, new VersionVector([[a, 9]]))).toBe(expected);
  });
});
