import { describe, expect, test } from 'vitest';
import { WireType } from '../../src/base/thrift-types.js';
import { type Codec, recurring, structOf } from '../../src/rpc/codec.js';
import { decode, encode } from './wire.js';

describe('recurring values', () => {
  let read = 0;
  let written = 0;
  const text: Codec<string> = {
    shape: { kind: 'string' },
    wireType: WireType.string,
    read: (reader) => {
      read++;
      return reader.text(reader.length()) ?? '';
    },
    write: (writer, value) => {
      written++;
      writer.text(value);
    },
  };
  const pair = (element: Codec<string>) =>
    structOf<readonly [string, string]>('Pair')
      .required(1, 'one', element, ([one]) => one)
      .required(2, 'other', element, ([, other]) => other)
      .build((one, other) => [one, other]);
  const plain = pair(text);

  test('are built and encoded once, with the usual wire format', () => {
    const codec = pair(recurring(text));
    const bytes = encode(plain, ['a', 'a']);
    [read, written] = [0, 0];
    for (let i = 0; i < 3; i++) {
      expect(encode(codec, ['a', 'a'])).toEqual(bytes);
      expect(decode(codec, bytes)).toEqual(['a', 'a']);
    }
    expect([read, written]).toEqual([1, 1]);
  });

  test('are distinguished from all others, whatever their number, length or prefix', () => {
    const codec = pair(recurring(text));
    const values = Array.from({ length: 30 }, (_, i) => 'x'.repeat(i * 4)).concat('', 'é', 'xé', 'x');
    for (let round = 0; round < 3; round++) {
      for (const [i, value] of values.entries()) {
        const both = [value, values[(i * 7 + round) % values.length] as string] as const;
        expect(encode(codec, both)).toEqual(encode(plain, both));
        expect(decode(codec, encode(plain, both))).toEqual(both);
      }
    }
  });

  test('do not match input that ends before they do', () => {
    const codec = recurring(text);
    const bytes = encode(codec, 'abc');
    expect(decode(codec, bytes)).toBe('abc');
    for (let length = 0; length < bytes.length; length++) {
      expect(() => decode(codec, bytes.subarray(0, length))).toThrow();
    }
  });

  test('outlive the frame they came in', () => {
    const codec = recurring(text);
    const bytes = encode(codec, 'abc');
    expect(decode(codec, bytes)).toBe('abc');
    bytes[6] = 0x78;
    expect(decode(codec, bytes)).toBe('abx');
    expect(decode(codec, encode(text, 'abc'))).toBe('abc');
  });
});
