import { expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { listedOf } from '../../../src/client/session/session-dismissals.js';

const conflictOn = (key) => ({ key, lost: { stamp: { origin: 'a#1', acceptTime: 1 } } });

test.each([
  ['may read', ['note/']],
  ['may not read', ['note/', ...Array(300).fill(expect.any(String))]],
])('many conflicts are looked up by their common prefix, which the user %s', async (right, listings) => {
  const all = Array.from({ length: 301 }, (_, i) => conflictOn(`note/${i % 2 === 0 ? '😀' : '😁'}${i}.`));
  const asked = [];
  async function* pagesUnder(prefix) {
    asked.push(prefix);
    if (right === 'may not read' && prefix === 'note/') throw new BaristaError('ERR_DENIED', 'no');
    yield { conflicts: all.filter(({ key }) => key.startsWith(prefix)) };
  }
  const { value } = await listedOf(all.slice(1), pagesUnder).next();
  expect(value.conflicts).toEqual(all.slice(1));
  expect(asked).toEqual(listings);
});
