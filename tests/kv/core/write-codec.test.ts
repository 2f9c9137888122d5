import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodeWrites, encodeWrites, NO_REFERENCE } from '../../../src/kv/core/keys/write-codec.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import * as arbitrary from '../../rpc/arbitraries.js';
import '../../rpc/equality.js';
import { cases } from '../../support/length.js';

/* The encoding of trails and staged pages. Its bytes come from peers too. */

const codec = kvMachine.bytes;
const origins = fc.constantFrom('a#1', 'b#2', 'é#9007199254740991');

/** The write with any of the fields that compaction and causality add. */
function annotated(write) {
  const earlier = fc.integer({ min: 1, max: write.acceptTime });
  const stamp = fc.record({ origin: origins, acceptTime: earlier });
  const fields = {
    date: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
    after: earlier,
    over: stamp,
    overToo: fc.array(stamp, { maxLength: 3 }),
    valueDropped: fc.constant(true),
    summary: arbitrary.summaryOf(origins),
  };
  return fc.record(fields, { requiredKeys: [] }).map((more) => ({ ...write, ...more }));
}

/** Writes, and a reference that shares the key and both ends of the body with one of them. */
const encodable = fc
  .tuple(
    arbitrary.writes(5).chain((writes) => fc.tuple(...writes.map(annotated))),
    fc.nat(),
    fc.nat(),
    fc.uint8Array({ maxLength: 3 }),
  )
  .map(([writes, which, at, inserted]) => {
    const like = writes[which % (writes.length + 1)];
    if (like === undefined) return { writes, reference: NO_REFERENCE };
    const body = codec.bodyOf(like.operation);
    const cut = at % (body.length + 1);
    return {
      writes,
      reference: { key: like.key, body: Buffer.concat([body.slice(0, cut), inserted, body.slice(cut)]) },
    };
  });

test('writes are decoded as they were', async () => {
  await fc.assert(
    fc.property(encodable, ({ writes, reference }) => {
      expect(decodeWrites(encodeWrites(writes, codec, reference), codec, reference)).toEqual(writes);
    }),
    cases(300),
  );
});

test('a value that is nearly that of the base takes a few bytes', () => {
  const value = Uint8Array.from({ length: 10_000 }, (_, at) => at);
  const write = {
    origin: 'a#1',
    acceptTime: 1,
    client: 'c',
    clientTime: 1,
    key: 'k',
    operation: { kind: 'put', value },
  };
  const reference = { key: 'k', body: value.with(5_000, 0) };
  const bytes = encodeWrites([write], codec, reference);
  expect([bytes.length < 30, decodeWrites(bytes, codec, reference)]).toEqual([true, [write]]);
});

test('changed or truncated bytes give writes or a RangeError', async () => {
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat({ max: 255 })), { maxLength: 4 });
  const damage = fc.tuple(changes, fc.option(fc.nat(), { freq: 2 }));
  await fc.assert(
    fc.property(encodable, fc.array(damage, { minLength: 20, maxLength: 20 }), ({ writes, reference }, damages) => {
      const sound = encodeWrites(writes, codec, reference);
      for (const [changed, length] of sound.length === 0 ? [] : damages) {
        const bytes = sound.slice();
        // A long value would take most of the changes, and the structure few.
        for (const [at, byte] of changed) bytes[at % Math.min(bytes.length, at % 2 === 0 ? 101 : bytes.length)] = byte;
        try {
          decodeWrites(length === null ? bytes : bytes.subarray(0, length % bytes.length), codec, reference);
        } catch (thrown) {
          if (!(thrown instanceof RangeError)) throw thrown;
        }
      }
    }),
    cases(300),
  );
});
