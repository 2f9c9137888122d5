import { readFileSync } from 'node:fs';
import { execa } from 'execa';
import { expect, test } from 'vitest';
import { WANTED } from './wanted.mjs';

const node = (...words) => execa('node', words, { reject: false });

test('each wanted difference has its line in the newest section of the changelog', () => {
  const newest = readFileSync('CHANGELOG.md', 'utf8').split(/^## /m)[1].replaceAll(/\s+/g, ' ');
  expect(WANTED.map((it) => it.changelog).filter((words) => !newest.includes(words))).toEqual([]);
});

test('finds a planted difference, and passes it only if an entry matches it', async () => {
  // The comparison replaces the timers of its process.
  const script = `
    import { differencesOf } from './tests/compare/differences.mjs';
    import { loadReleases } from './tests/compare/releases.mjs';
    const [last] = await loadReleases();
    const json = () => ({ ...last.json(), encode: (value) => last.json().encode({ ...value, planted: true }) });
    const compare = async (other, wanted) =>
      (await differencesOf([last, other], [['offline', 'ana']], wanted)).map((it) => [it.kind, it.wanted?.changelog]);
    const entry = (aspect) => ({ changelog: 'a line', diverges: true, matches: (it) => it.aspect === aspect });
    const planted = { ...last, json };
    console.log(JSON.stringify([
      await compare(last, []), await compare(planted, [entry('notices')]), await compare(planted, [entry('values')]),
    ]));`;
  const { stdout, stderr } = await node('--input-type=module', '-e', script);
  const kind = 'values at office: other values';
  expect(stdout, stderr).toBe(JSON.stringify([[], [[kind, null]], [[kind, 'a line']]]));
});

test.each([['--against', '0.7.0'], ['--stories', '0'], ['--seeds']])('refuses the option %s', async (...words) => {
  const refusal = { exitCode: 2, stderr: expect.stringContaining('usage:') };
  expect(await node('tests/compare/run.mjs', ...words)).toMatchObject(refusal);
});
