import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ByteReader, ByteWriter } from '../../src/base/byte-codec.js';

const EDGES = Array.from({ length: 53 }, (_, bits) => [2 ** bits - 1, 2 ** bits, 2 ** bits + 1]).flat();

function varint(value: bigint): number[] {
  return value < 0x80n ? [Number(value)] : [Number(value & 0x7fn) + 0x80, ...varint(value >> 7n)];
}

test('numbers and times of every size keep their encoding, and are read back', async () => {
  for (const value of [...EDGES, Number.MAX_SAFE_INTEGER, ...(await fc.sample(fc.maxSafeNat(), { numRuns: 500 }))]) {
    const writer = new ByteWriter();
    writer.number(value);
    writer.time(value);
    const bytes = writer.take();
    const time = Array.from({ length: 7 }, (_, at) => Number((BigInt(value) >> BigInt(8 * at)) & 0xffn));
    expect([...bytes]).toEqual([...varint(BigInt(value)), ...time]);
    const reader = new ByteReader(bytes);
    expect([reader.number(), reader.time(), reader.remaining]).toEqual([value, value, 0]);
  }
});

test('a number is not read beyond the end of its range', () => {
  for (let length = 0; length < 7; length++) {
    const reader = new ByteReader();
    reader.open(Uint8Array.of(...Array(length).fill(0x80), 1), 0, length);
    expect(() => reader.number()).toThrow(RangeError);
  }
});

test('short and long strings are read back, in ASCII or not', async () => {
  const text = fc.oneof(
    fc.string({ maxLength: 40, size: 'max' }),
    fc.string({ unit: fc.constantFrom('a', 'é', '😀') }),
  );
  await fc.assert(
    fc.property(fc.array(text), (texts) => {
      const writer = new ByteWriter();
      for (const each of texts) writer.text(each);
      const reader = new ByteReader(writer.take());
      expect(texts.map((_, at) => (at % 2 === 0 ? reader.text() : reader.uncachedText()))).toEqual(texts);
    }),
  );
});
