import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ByteReader, ByteWriter } from '../../src/base/byte-codec.js';
import { BinaryWriter } from '../../src/net/thrift.js';

const HEAD = new Uint8Array();
/** Strings around the lengths at which the encoding path changes, some with non-ASCII characters. */
const texts = fc
  .tuple(fc.constantFrom(0, 127, 999, 1_000, 16_384, 20_000, 100_000), fc.string({ unit: 'grapheme', maxLength: 3 }))
  .map(([length, end]) => `${'a'.repeat(length)}${end}`);

test('strings of any length round-trip', async () => {
  await fc.assert(
    fc.property(fc.array(texts, { maxLength: 4 }), (all) => {
      const writer = new ByteWriter();
      for (const text of all) writer.text(text);
      const reader = new ByteReader(writer.cut());
      expect(all.map(() => reader.uncachedText())).toEqual(all);
      expect(reader.remaining).toBe(0);
    }),
  );
});

test('a long string is encoded whole, or rejected if it has no UTF-8 form', async () => {
  await fc.assert(
    fc.property(texts, (text) => {
      const writer = new BinaryWriter(1_000_000);
      writer.begin(HEAD, 1);
      writer.text(text);
      writer.end();
      expect(writer.frames().subarray(12).toString()).toBe(text);
      expect(() => writer.text(`${text}\ud800`)).toThrow('a lone surrogate');
    }),
  );
});
