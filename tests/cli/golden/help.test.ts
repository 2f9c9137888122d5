import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { HELP_TOPICS } from '../../../src/cli/help.js';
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
