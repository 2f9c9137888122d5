import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PrefixSplitter } from '../../src/net/prefix-splitter.js';

const framed = (message) => Buffer.concat([Buffer.of(0, message.length), message]);

test('the messages are the same however the stream is chunked', async () => {
  const messages = fc.array(fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes)));
  await fc.assert(
    fc.property(messages, fc.array(fc.nat(30)), (sent, sizes) => {
      const splitter = new PrefixSplitter(2, (prefix) => prefix.readUInt16BE(0));
      let rest = Buffer.concat(sent.map(framed));
      const received = [...sizes, rest.length].flatMap((size) => {
        const chunk = rest.subarray(0, size);
        rest = rest.subarray(size);
        return [...splitter.split(chunk)];
      });
      expect(received).toEqual(sent);
      expect(splitter.heldBytes).toBe(0);
    }),
  );
});

test('a prefix is rejected before its message arrives, and after earlier messages are delivered', () => {
  const splitter = new PrefixSplitter(2, (prefix) => {
    if (prefix[0] !== 0) throw new RangeError('too long');
    return prefix[1];
  });
  const messages = splitter.split(Buffer.of(0, 1, 7, 255, 255));
  expect(messages.next().value).toEqual(Buffer.of(7));
  expect(() => messages.next()).toThrow(RangeError);
});
