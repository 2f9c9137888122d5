import { expect, test } from 'vitest';
import { valueView } from '../../src/cli/console/views.js';
import { check, draftOf, questionOf } from '../../src/console/page/draft.js';
import { spelled } from '../../src/console/page/format.js';

test.for([
  ['{"a":1}', { kind: 'text' }, /saves JSON as Text/],
  ['["a"]', { kind: 'text' }, /saves Set as Text/],
  ['\ufeff{"a":1}', { text: '\ufeff{"a":1' }, /not valid JSON/],
  ['\ufeff{"a":1}', { text: '\ufeff{"a":2}' }, /^saved$/],
  ['{"a":1}', { text: '{"a":"\ud800"}' }, /half of a surrogate pair/],
])('the edit of %j to %j', ([stored, change, outcome]) => {
  const original = valueView(Buffer.from(stored), 100);
  const draft = { ...draftOf(original), ...change };
  const checked = check(draft, original);
  expect(checked.problem ?? questionOf(draft, checked, original) ?? 'saved').toMatch(outcome);
});

test('characters without a glyph are escaped, but emoji and plain backslashes are not', () => {
  for (const hex of ['034f', 'fe0f', '2800', '3164', '200d'])
    expect(spelled(`a${String.fromCharCode(Number.parseInt(hex, 16))}`)).toBe(`a\\u${hex}`);
  for (const plain of ['\u2764\ufe0f', '\u{1f469}\u200d\u{1f373}', 'C:\\dir']) expect(spelled(plain)).toBe(plain);
});

test('different keys have different labels', () => {
  const pieces = ['', '\\', 'n', '\n', 'u00a0', '\u00a0', ' ', '␣', 'é'];
  const longer = (keys) => keys.flatMap((key) => pieces.map((piece) => key + piece));
  const keys = [...new Set(longer(longer(longer(pieces))))];
  expect(new Set(keys.map(spelled)).size).toBe(keys.length);
});
