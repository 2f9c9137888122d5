import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { CATALOGUE } from '../../../src/base/error-catalogue.js';
import { HELP_TOPICS } from '../../../src/cli/help.js';
import { METRICS } from '../../../src/server/metrics/metric-list.js';
import { OPEN_OPTIONS } from '../../../src/server/open-options.js';
import { runHere } from '../here.js';

async function helpOf(...words: string[]): Promise<string> {
  const { status, out } = await runHere([...words, '--help']);
  expect(status).toBe(0);
  return out;
}

test('the help of the program and of every command fits 80 columns, and matches help.out', async () => {
  const { out: completions } = await runHere(['complete', 'bash', '--', '']);
  const commands = completions.split('\n').filter((name) => name !== '' && name !== 'help');
  expect(commands).toEqual(expect.arrayContaining(['put', 'server', 'group', 'master']));
  let all = await helpOf();
  for (const command of commands) all += `\n----\n${await helpOf(command)}`;
  for (const topic of Object.keys(HELP_TOPICS)) all += `\n----\n${(await runHere(['help', topic])).out}`;
  await expect(all).toMatchFileSnapshot(fileURLToPath(new URL('help.out', import.meta.url)));
  expect(all.split('\n').filter((line) => line.length > 80)).toEqual([]);
});

test('the size of the interface matches surface.out, so that its growth shows in review', async () => {
  const { out: completions } = await runHere(['complete', 'bash', '--', '']);
  const commands = completions.split('\n').filter((name) => name !== '' && name !== 'help');
  const entries = [];
  for (const command of commands) entries.push(...(await helpOf(command)).matchAll(/^ {2}(?:-\w, )?(--[a-z-]+)/gm));
  const counts = {
    commands: commands.length,
    flags: new Set(entries.map(([, flag]) => flag)).size,
    'entries of flags in the help': entries.length,
    'options of openReplica': Object.keys(OPEN_OPTIONS).length,
    'error codes': Object.keys(CATALOGUE).length,
    metrics: METRICS.length,
  };
  const text = Object.entries(counts).map(([name, count]) => `${name}: ${count}\n`);
  await expect(text.join('')).toMatchFileSnapshot(fileURLToPath(new URL('surface.out', import.meta.url)));
});

test.for([
  ['hub put', ['--engine', '--feed'], ['--port', '--encoding']],
  ['group-keys put', ['--ttl', '--at'], ['--values']],
  ['user list', ['--json'], ['--read']],
  ['certs init', ['--replicas'], ['--at', '--keep']],
])('the help of %s lists only the options that apply', async ([words, applying, others]) => {
  const flagsIn = (help) => [...help.matchAll(/^ {2}(--[a-z-]+)/gm)].map(([, flag]) => flag);
  const [command, action] = words.split(' ');
  const listed = flagsIn(await helpOf(command, action));
  expect([...applying, ...others].filter((flag) => listed.includes(flag))).toEqual(applying);
  expect(flagsIn(await helpOf(command))).toEqual(expect.arrayContaining(others));
});
