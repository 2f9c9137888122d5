import { expect, test } from 'vitest';
import { indented } from '../../src/console/page/json-layout.js';
import { sectionsOf } from '../../src/console/page/json-sections.js';

test('only the values of the lost fields are set apart', () => {
  const text = indented('{"city":"a,","to":{"city":"b,","a/b":[{"city":1}]},"list":[{"city":2}],"n":1}');
  const sections = sectionsOf(text, ['/to/city', '/to/a~1b', '/n', '/absent']);
  expect(sections.map((it) => it.text).join('')).toBe(text);
  const marked = sections.filter(({ field }) => field !== null);
  expect(marked.map((it) => JSON.parse(it.text))).toEqual(['b,', [{ city: 1 }], 1]);
});
