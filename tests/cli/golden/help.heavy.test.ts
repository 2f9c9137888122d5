import { readFileSync } from 'node:fs';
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

/** The commands, each followed by its actions. */
async function commandsAndActions(): Promise<string[]> {
  const { out } = await runHere(['complete', 'bash', '--', '']);
  const all = [];
  for (const name of out.split('\n').filter((name) => name !== '' && name !== 'help')) {
    const [, actions = ''] = /^Actions:\n(.*?)\n\n/ms.exec(await helpOf(name)) ?? [];
    all.push(name, ...Array.from(actions.matchAll(/^ {2}([a-z-]+)/gm), ([, action]) => `${name} ${action}`));
  }
  return all;
}

test('the help of the program and of every command fits 80 columns, and matches help.out', async () => {
  const commands = await commandsAndActions();
  expect(commands).toEqual(expect.arrayContaining(['put', 'server', 'group', 'group add', 'master']));
  let all = await helpOf();
  for (const command of commands) all += `\n----\n${await helpOf(...command.split(' '))}`;
  for (const topic of Object.keys(HELP_TOPICS)) all += `\n----\n${(await runHere(['help', topic])).out}`;
  await expect(all).toMatchFileSnapshot(fileURLToPath(new URL('help.out', import.meta.url)));
  expect(all.split('\n').filter((line) => line.length > 80)).toEqual([]);
});

/** The notices have no catalogue but the manual's table. */
function noticeCodes(): Set<string> {
  const page = readFileSync(new URL('../../../docs/operate/monitoring.md', import.meta.url), 'utf8');
  const table = page.split('\n\n').find((part) => part.startsWith('|') && part.includes('`stranded-at-peer`'));
  return new Set(table.split('\n').flatMap((row) => row.split('|')[1]?.match(/`[a-z-]+`/g) ?? []));
}

test('the size of the interface matches surface.out, so that its growth shows in review', async () => {
  const commands = await commandsAndActions();
  const helps = [(await runHere(['help', 'connections'])).out];
  for (const command of commands) helps.push(await helpOf(...command.split(' ')));
  const entries = helps.flatMap((help) => [...help.matchAll(/^ {2}(?:-\w, )?(--[a-z-]+)/gm)]);
  const counts = {
    commands: commands.filter((name) => !name.includes(' ')).length,
    actions: commands.filter((name) => name.includes(' ')).length,
    flags: new Set(entries.map(([, flag]) => flag)).size,
    'entries of flags in the help': entries.length,
    'options of openReplica': Object.keys(OPEN_OPTIONS).length,
    'error codes': Object.keys(CATALOGUE).length,
    'notice codes': noticeCodes().size,
    metrics: METRICS.length,
  };
  const text = Object.entries(counts).map(([name, count]) => `${name}: ${count}\n`);
  await expect(text.join('')).toMatchFileSnapshot(fileURLToPath(new URL('surface.out', import.meta.url)));
});

test.for([
  ['hub put', ['--engine', '--feed'], ['--port', '--encoding']],
  ['group-keys put', ['--ttl', '--at'], ['--values']],
  ['user list', ['--json'], ['--read']],
  ['get', ['--at', '--raw'], ['--proxy', '--tls-cert', '--config']],
  ['certs init', ['--replicas'], ['--at', '--keep']],
])('the help of %s lists only the options that apply', async ([words, applying, others]) => {
  const flagsIn = (help) => [...help.matchAll(/^ {2}(--[a-z-]+)/gm)].map(([, flag]) => flag);
  const help = await helpOf(...words.split(' '));
  expect([...applying, ...others].filter((flag) => flagsIn(help).includes(flag))).toEqual(applying);
  expect((await runHere(['help', ...words.split(' ')])).out).toBe(help);
});

test('the help of every command that runs gives its exit status', async () => {
  const commands = await commandsAndActions();
  const lacking = [];
  for (const command of commands.filter((name) => !commands.some((other) => other.startsWith(`${name} `))))
    if (!/^Exit status/m.test(await helpOf(...command.split(' ')))) lacking.push(command);
  expect(lacking).toEqual([]);
});
