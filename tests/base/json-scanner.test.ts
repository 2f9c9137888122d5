import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { afterSpace, compactJson, depthOf, endOfString, endOfValue, tokensOf } from '../../src/base/json-scanner.js';

/** Strings of the characters that have a meaning outside of a string, or in an escape. */
const string = fc.string({ unit: fc.constantFrom(...'"\\{}[],: \na😀', '\ud800') });
const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    string,
    fc.constantFrom(0, -1.5, 1e21, true, null),
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(string, tie('value'), { maxKeys: 3 }),
  ),
}));

const isNested = (it) => typeof it === 'object' && it !== null;
const depth = (it) => (isNested(it) ? 1 + Math.max(0, ...Object.values(it).map(depth)) : 0);

function tokens(it) {
  if (Array.isArray(it)) return ['[', ...it.flatMap(tokens), ']'];
  return isNested(it) ? ['{', ...Object.entries(it).flat().flatMap(tokens), '}'] : [JSON.stringify(it)];
}

test('the scanner agrees with the structure of any value, in any layout', async () => {
  const agrees = (it, indent, rest) => {
    const json = JSON.stringify(it, null, indent);
    const element = `[ \r\n${json}${rest}`;
    expect(element.slice(afterSpace(element, 1), endOfValue(element, 4))).toBe(json);
    expect(compactJson(` ${json}\n`)).toBe(JSON.stringify(it));
    expect(depthOf(json)).toBe(depth(it));
    expect(tokensOf(json)).toEqual(tokens(it));
  };
  await fc.assert(fc.property(value, fc.constantFrom('', ' ', '\t'), fc.constantFrom(']', ' ]', ',"]"]'), agrees));
});

test('a string ends at the first quote that is not escaped', () => {
  for (const json of ['""', String.raw`"\""`, String.raw`"\\"`, String.raw`"\\\""`, String.raw`"\u005c"`]) {
    expect(endOfString(`[${json},""]`, 1)).toBe(1 + json.length);
  }
});

test('long numbers, escapes and repeated names keep their text', () => {
  const json = String.raw`{ "2": 12345678901234567890, "1": 1.0E+2, "1": "\u0061 \/" }`;
  expect(compactJson(json)).toBe(String.raw`{"2":12345678901234567890,"1":1.0E+2,"1":"\u0061 \/"}`);
});
