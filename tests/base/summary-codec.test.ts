import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ByteReader, ByteWriter } from '../../src/base/byte-codec.js';
import type { Origin } from '../../src/base/ids.js';
import { ORIGINS_MAX } from '../../src/base/limits.js';
import {
  readExtension,
  readSummary,
  type Summary,
  writeExtension,
  writeSummary,
} from '../../src/base/summary-codec.js';
import { summaryOf } from '../rpc/arbitraries.js';

const summaries = summaryOf(fc.nat({ max: 3 }).map((ordinal) => `r#${ordinal}` as Origin));

function encode(summary: Summary): Uint8Array {
  const writer = new ByteWriter();
  writeSummary(writer, summary, (origin) => writer.number(Number(origin.slice(2))));
  writeExtension(writer, summary);
  return writer.take();
}

function decode(bytes: Uint8Array): Summary {
  const reader = new ByteReader(bytes);
  return readExtension(
    reader,
    readSummary(reader, () => `r#${reader.number()}` as Origin),
  );
}

test('a summary decodes to what was encoded', async () => {
  await fc.assert(fc.property(summaries, (summary) => void expect(decode(encode(summary))).toEqual(summary)));
});

test('a summary that is truncated at any byte is refused', async () => {
  await fc.assert(
    fc.property(summaries, (summary) => {
      const bytes = encode(summary);
      for (let end = 0; end < bytes.length; end++) expect(() => decode(bytes.subarray(0, end))).toThrow(RangeError);
    }),
    { numRuns: 20 },
  );
});

// The fields: flags, opaqueUpTo, number of shares, each share (origin, last, last - first, sum, sign), number of repeats.
test.each([
  ['unknown flags', [64, 0, 0, 0]],
  ['an expiry without an anchor', [32, 0, 0, 0]],
  ['too many shares', [0, 0, ORIGINS_MAX + 1]],
  ['too many repeats', [0, 0, 0, ORIGINS_MAX + 1]],
  ['a share that begins before time 0', [1, 0, 1, 0, 5, 6, 0, 0]],
  ['a sign that is neither 0 nor 1', [1, 0, 1, 0, 5, 0, 7, 2, 0]],
])('a summary with %s is refused', (_, numbers) => {
  const writer = new ByteWriter();
  // The padding keeps the input from ending early.
  for (const number of [...numbers, ...new Array<number>(5 * ORIGINS_MAX + 9).fill(0)]) writer.number(number);
  expect(() => decode(writer.take())).toThrow(RangeError);
});

test('a corrupt summary is refused, or decodes to one that can be encoded again', async () => {
  await fc.assert(
    fc.property(summaries, fc.nat(), fc.nat({ max: 255 }), (summary, at, byte) => {
      const bytes = encode(summary);
      let decoded: Summary;
      try {
        decoded = decode(bytes.with(at % bytes.length, byte));
      } catch (thrown) {
        expect(thrown).toBeInstanceOf(RangeError);
        return;
      }
      expect(decode(encode(decoded))).toEqual(decoded);
    }),
    { numRuns: 1_000 },
  );
});
