import { readFileSync } from 'node:fs';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { WANTED } from './wanted.mjs';

const compare = (...words) => execa('node', ['tests/compare/run.mjs', ...words], { reject: false });

test('each wanted difference has its line in the changelog', () => {
  const changelog = readFileSync('CHANGELOG.md', 'utf8').replaceAll(/\s+/g, ' ');
  expect(WANTED.map((it) => it.changelog).filter((words) => !changelog.includes(words))).toEqual([]);
});

test('a gap of 0.6.0 explains an added conflict, but not a missing one', () => {
  const { matches } = WANTED.find((it) => it.changelog.endsWith('kept their gaps'));
  const moment = (...notices) => ({ nodes: { office: { notices, values: {} } } });
  const moments = { before: [moment('gaps'), moment()], now: [moment(), moment()] };
  const at = { aspect: 'conflicts', node: 'office', step: ['online', 'shop'], moments };
  const lost = [{ key: 'record/1', kind: 'merge', rule: 'overwritten', value: { gate: 'open' } }];
  expect([matches({ ...at, before: [], now: lost }), matches({ ...at, before: lost, now: [] })]).toEqual([true, false]);
});

test('finds that 0.7.0 stops a shop which 0.6.0 has served', async () => {
  const { exitCode, stdout } = await compare(
    '--against',
    '0.6.0',
    '--with',
    '0.7.0',
    '--first-seed',
    '428',
    '--stories',
    '1',
  );
  expect([exitCode, stdout]).toEqual([
    1,
    expect.stringContaining('NOT WANTED: values at shop: an answer, now ERR_BEHIND'),
  ]);
});

test('finds no difference between a release and itself', async () => {
  const { exitCode, stdout } = await compare('--against', '0.7.0', '--with', '0.7.0', '--stories', '12');
  expect([exitCode, stdout]).toEqual([0, expect.not.stringMatching(/wanted/i)]);
});

test.each([['--against', '0.1.0'], ['--stories', '0'], ['--seeds']])('refuses the option %s', async (...words) => {
  expect(await compare(...words)).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('usage:') });
});
