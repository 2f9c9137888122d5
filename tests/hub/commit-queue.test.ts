import { expect, test } from 'vitest';
import { CommitQueue } from '../../src/hub/engines/commit-queue.js';

test('the first page starts at once, and those that follow in the same turn share one statement', async () => {
  const [started, ends] = [[], []];
  const queue = new CommitQueue({
    commitAll: (pages) => {
      const sites = pages.map(({ site }) => site);
      started.push(sites.join(''));
      return new Promise((resolve) => ends.push(() => resolve(new Set(sites))));
    },
  });
  const outcomes = [...'abcd'].map((site) => queue.add(site, { rows: [], position: { cursor: null } }));
  expect(started).toEqual(['a']);
  await new Promise(setImmediate);
  expect(started).toEqual(['a', 'bcd']);
  for (const end of ends) end();
  expect(await Promise.all(outcomes)).toEqual([[], [], [], []]);
});
