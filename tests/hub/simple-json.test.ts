import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isStorableJson } from '../../src/hub/engines/json.js';
import { isSimpleJson } from '../../src/hub/engines/simple-json.js';
import { JSON_DEPTH_MAX } from '../../src/hub/limits.js';

const isSimple = (text) => isSimpleJson(Buffer.from(text));
const nested = (depth) => '['.repeat(depth) + ']'.repeat(depth);
const PIECES = [...'{}[]",:\\-.019e \0\né', '', 'true', 'null', '"a":', '\\u0000', '9'.repeat(1_001)];

test.each(['0', '-0.50', '""', '{"a":[1,true,false,null,{}],"b\\n":"\\"\\\\"}', nested(JSON_DEPTH_MAX)])(
  'the fast path accepts %s',
  (text) => expect([isSimple(text), isStorableJson(text)]).toEqual([true, true]),
);

test.each(['', '-', '01', '1.', '[1,]', '{"a"}', '{1:1}', '[}', '"\\', '"\\u0000"', 'nul', nested(JSON_DEPTH_MAX + 1)])(
  'the fast path does not accept %s',
  (text) => expect(isSimple(text)).toBe(false),
);

test('the fast path accepts only storable JSON', async () => {
  const edited = fc
    .tuple(fc.json({ maxDepth: 2 }), fc.nat(), fc.nat(2), fc.constantFrom(...PIECES))
    .map(([json, at, cut, piece]) => json.slice(0, at % json.length) + piece + json.slice((at % json.length) + cut));
  const joined = fc.array(fc.constantFrom(...PIECES), { maxLength: 6 }).map((pieces) => pieces.join(''));
  await fc.assert(
    fc.property(fc.oneof(edited, joined), (text) => !isSimple(text) || isStorableJson(text)),
    { numRuns: 5_000 },
  );
});
