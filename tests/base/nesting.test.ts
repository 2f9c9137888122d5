import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { parseLimited } from '../../src/base/json-scanner.js';
import { parseMessage } from '../../src/device/service/parse.js';

const nested = (levels, inner = '') => '['.repeat(levels) + inner + ']'.repeat(levels);

test('1,000 levels are parsed, whatever their strings contain, and one more is refused', async () => {
  const tricky = fc.string({ unit: fc.constantFrom('[', ']', '{', '"', '\\', 'a') });
  await fc.assert(
    fc.property(tricky, (text) => {
      const before = `[${JSON.stringify(text)},`;
      expect(parseLimited(`${before}${nested(999)}]`)[0]).toBe(text);
      expect(() => parseLimited(`${before}${nested(1_000)}]`)).toThrow(SyntaxError);
    }),
  );
  expect(() => parseLimited(`["${'['.repeat(2_000)}`)).toThrow(SyntaxError);
});

test("a device's message of nested brackets is refused before it is parsed", () => {
  using parse = vi.spyOn(JSON, 'parse');
  expect(() => parseMessage(nested(2_000_000))).toThrow(expect.objectContaining({ code: 'ERR_PROTOCOL' }));
  expect(parse).not.toHaveBeenCalled();
});
