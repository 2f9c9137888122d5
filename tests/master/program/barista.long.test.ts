import { expect, test } from 'vitest';
import { CLI } from '../../support/barista.js';
import { folderWith } from '../testing/folder.js';

const judged = (options, ...words) =>
  folderWith({}).barista([
    'test',
    '--program',
    `"${process.execPath}" "${CLI}" master ${options}`,
    '--seed',
    '1',
    ...words,
  ]);

test('Barista passes 200 generated scripts on real processes', { timeout: 1_800_000 }, async () => {
  expect(await judged('', '--forbid-err-dep')).toMatchObject({
    exitCode: 0,
    stdout: expect.stringContaining('200 scripts'),
  });
});

test.each([
  ['monotonic-reads', /violates .*read-your-writes/],
  ['read-your-writes', /violates .*monotonic-reads/],
])('Barista fails with only %s', { timeout: 600_000 }, async (guarantee, violation) => {
  const { exitCode, stdout } = await judged(`--world simulated --guarantees ${guarantee}`);
  expect([exitCode, stdout]).toEqual([1, expect.stringMatching(violation)]);
});
