import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { json, utf8 } from '../../../src/server/library.js';

class Point {
  readonly x = 1;
}

class Secret {
  readonly #text = 'hidden';
  reveal(): string {
    return this.#text;
  }
}

const itself: unknown[] = [];
itself.push({ itself });

function nested(depth: number): unknown {
  let value: unknown = 1;
  for (let i = 0; i < depth; i++) value = [value];
  return value;
}

describe('json', () => {
  test.each<readonly [what: string, value: unknown, stored: string]>([
    ['a date, as its toJSON says', { at: new Date(0) }, '{"at":"1970-01-01T00:00:00.000Z"}'],
    ['the properties of an instance', new Point(), '{"x":1}'],
    ['no property that is undefined', { a: undefined, b: 1 }, '{"b":1}'],
    ['an object without a prototype', Object.create(null), '{}'],
    ['halves of surrogate pairs', ['\ud800'], '["\\ud800"]'],
    ['a property called __proto__', JSON.parse('{"__proto__":1}'), '{"__proto__":1}'],
  ])('stores %s', (_, value, stored) => {
    expect(utf8.decode(json<unknown>().encode(value))).toBe(stored);
  });

  test.each<readonly [message: string, value: () => unknown]>([
    ['Object.fromEntries(map)', () => new Map([['a', 1]])],
    ['[...set] (at seats[0]["of ana"])', () => ({ seats: [{ 'of ana': new Set() }] })],
    [
      'String(value), or use the codec json(undefined, { bigints: true }) (at sold.total)',
      () => ({ sold: { total: 12n } }),
    ],
    ['NaN: pass null or a string (at "deep")', () => ({ toJSON: () => ({ deep: Number.NaN }) })],
    ['an invalid Date (at at)', () => ({ at: new Date(Number.NaN) })],
    ['undefined: pass null (at [1])', () => [1, undefined]],
    ['undefined', () => undefined],
    ['function: omit it (at f)', () => ({ f: () => 1 })],
    ['await it first (at later)', () => ({ later: Promise.resolve(1) })],
    ['the codec binary', () => new Uint8Array(2)],
    ['the message of an Error', () => ({ cause: new RangeError('lost') })],
    ['Secret into {}', () => [new Secret()]],
    ['circular reference', () => itself],
    ['nested too deeply', () => nested(100_000)],
  ])('refuses what JSON would lose: %s', (message, value) => {
    expect(() => json<unknown>().encode(value())).toThrow(
      expect.objectContaining({ message: expect.stringContaining(message) }),
    );
  });

  test('optionally reads and writes large integers exactly', async () => {
    const exact = json<unknown>(undefined, { bigints: true });
    const text = '{"id":9007199254740993,"text":"9007199254740993 \\" 9007199254740993","n":[-9007199254740993,1.5,7]}';
    const value = exact.decode(utf8.encode(text));
    expect(value).toMatchObject({ id: 9007199254740993n, n: [-9007199254740993n, 1.5, 7] });
    expect(utf8.decode(exact.encode(value))).toBe(text);
    await fc.assert(
      fc.property(fc.dictionary(fc.string(), fc.oneof(fc.string(), fc.bigInt({ min: 2n ** 53n }))), (written) => {
        expect(exact.decode(exact.encode(written))).toEqual(written);
      }),
    );
  });

  test('accepts only known options', () => {
    expect(() => json({ bigints: true } as never)).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
    expect(() => json(undefined, { bigint: true } as never)).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
  });
});
