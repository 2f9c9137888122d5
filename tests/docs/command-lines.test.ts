import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test, vi } from 'vitest';
import { runProgram } from '../../src/cli/program.js';

/* The command lines of the manual that name an action, such as `barista hub put`. They are parsed, and not run. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const PAGES = globSync(['README.md', 'docs/{start,guide,operate,reference}/**/*.md'], { cwd: ROOT });
const LINE = /^(?:\$ |npx )?barista ((?:attachment|certs|group|group-keys|hub|postgres|tree|user) .*)/gm;

/** Splits a line as a shell does, up to a comment, a pipe or a redirection. Files of settings and tokens are left out. */
function wordsOf(line: string): string[] {
  const words =
    line
      .replace(/ --(?:config|token-file) \S+/g, '')
      .replace(/--at "?\$\S+/g, '--at 127.0.0.1:1')
      .match(/(?:'[^']*'|"[^"]*"|[^\s'"])+/g) ?? [];
  const end = words.findIndex((word) => /^[#|<>&]/.test(word));
  return words.slice(0, end < 0 ? undefined : end).map((word) => word.replace(/^(['"])(.*)\1$/, '$2'));
}

/** The request that the words make, as JSON, with the exit status and the messages. */
async function parsed(words: readonly string[]) {
  let [request, said] = ['', ''];
  const take = async (given) => {
    request = JSON.stringify(given, (_, value) =>
      value?.constructor === Object ? Object.entries(value).sort() : value,
    );
    return 0;
  };
  const say = (text) => (said += text);
  const status = await runProgram(words, { client: take, hub: take, certs: take }, { out: say, error: say });
  return { status, said, request };
}

afterEach(() => vi.unstubAllEnvs());

test('each is accepted, and means the same with its options before the action', async () => {
  vi.stubEnv('BARISTA_AT', '127.0.0.1:1');
  vi.stubEnv('BARISTA_ENGINE', 'postgres://127.0.0.1:1/hub');
  const lines = PAGES.flatMap((page) => {
    const blocks = readFileSync(join(ROOT, page), 'utf8').match(/^ *```(?:sh|console)\n.*?```/gms) ?? [];
    return Array.from(blocks.join('\n').replace(/\\\n/g, '').replace(/^ +/gm, '').matchAll(LINE), ([, line]) => line);
  });
  expect(lines.length).toBeGreaterThan(10);
  for (const line of lines) {
    const words = wordsOf(line);
    const usual = await parsed(words);
    expect(usual, line).toMatchObject({ status: 0, said: '', request: expect.stringMatching(/./) });

    const first = words.findIndex((word) => word.startsWith('--'));
    if (first < 0) continue;
    // The `--` keeps an option such as `--read [prefix]` from taking the action for its value.
    const before = [words[0], ...words.slice(first), '--', ...words.slice(1, first)];
    // An argument among the options would come before the action.
    if (words.slice(first).some((word, at, all) => at > 0 && ![word, all[at - 1]].some((it) => it.startsWith('--'))))
      continue;
    expect(await parsed(before), before.join(' ')).toEqual(usual);
  }
});

test.for([
  ['hub --feed put put k v', 'hub put k v --feed put'],
  ['hub --feed=north -- put -k -v', 'hub put --feed north -- -k -v'],
  ['user --read order/ --authority certs add ann', 'user add ann --read order/ --authority certs'],
  ['user --read --authority certs add ann', 'user add ann --read --authority certs'],
  ['group-keys --here get --json k', 'group-keys get k --here --json'],
])('%s is %s', async ([line, usual]) => {
  vi.stubEnv('BARISTA_AT', '127.0.0.1:1');
  vi.stubEnv('BARISTA_ENGINE', 'postgres://127.0.0.1:1/hub');
  const { request } = await parsed(usual.split(' '));
  expect(await parsed(line.split(' '))).toEqual({ status: 0, said: '', request });
  expect(request).not.toBe('');
});
