import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa, execaSync } from 'execa';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CLI } from '../support/barista.js';
import { describeLong, isLong, onlyLong } from '../support/length.js';
import { hasTool } from '../support/tools.js';
import { run } from './running.js';

/* The Tab key, in the shells themselves. A shell that is not installed is skipped, by name. */

let home = '';

beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), 'barista-shells-'));
  writeFileSync(join(home, 'barista'), `#!/bin/sh\nexec '${process.execPath}' '${CLI}' "$@"\n`);
  chmodSync(join(home, 'barista'), 0o755);
  writeFileSync(join(home, 'shop.jsonl'), '');
  for (const shell of ['bash', 'zsh', 'fish']) {
    writeFileSync(join(home, `completion.${shell}`), (await run(['completion', shell])).out);
  }
});

afterAll(() => rmSync(home, { recursive: true, force: true }));

async function inShell(shell, script, ...words) {
  const env = { ...process.env, HOME: home, PATH: `${home}:${process.env.PATH}`, TERM: 'dumb' };
  const { stdout } = await execa(shell, [...(shell === 'zsh' ? ['-f'] : []), '-c', script, ...words], {
    cwd: home,
    env,
    timeout: 120_000,
  });
  return stdout;
}

const isInstalled = (shell) =>
  hasTool(execaSync(shell, ['--version'], { reject: false }).exitCode === 0, `${shell}: apt install ${shell}`);
const found = (text) =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => line.split('\t')[0])
    .sort();

/** Presses Tab at the end of a line, and prints what the terminal then shows. */
const IN_TERMINAL = `
zmodload zsh/zpty
zpty shell zsh -f -i
zpty -w shell "PS1='> '; autoload -Uz compinit; compinit -u -D; source completion.zsh; print READ''Y"
zpty -r shell shown '*READY*'
zpty -w -n shell "$1"$'\\t'
zpty -r shell shown "*$2*" && print -r -- found
zpty -d shell`;

const SHELLS = {
  bash: (line) => {
    const script = `source completion.bash; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _barista barista; printf "%s\\n" "\${COMPREPLY[@]}"`;
    return inShell('bash', script, 'bash', ...line.split(' '));
  },
  fish: (line) => inShell('fish', `source completion.fish; complete -C '${line}'`),
};

for (const [shell, complete] of Object.entries(SHELLS)) {
  describeLong.runIf(isLong && isInstalled(shell))(shell, () => {
    test('completes commands, options and their values', async () => {
      expect(found(await complete('barista re'))).toEqual([
        'remove-from-set',
        'repair',
        'resqlite',
        'restore',
        'retire',
      ]);
      expect(found(await complete('barista server --cl'))).toEqual(['--clock', '--cluster']);
      expect(found(await complete('barista server --port 7 --clock '))).toEqual(['hybrid', 'logical']);
      expect(found(await complete('barista get k --at h:1 --js'))).toEqual(['--json']);
      expect(found(await complete('barista set k v --tt'))).toEqual(['--ttl']);
      expect(found(await complete('barista completion '))).toEqual(['bash', 'fish', 'zsh']);
      expect(found(await complete('barista group re'))).toEqual(['remove', 'replace', 'rescue']);
      expect(found(await complete('barista get '))).toEqual([]);
    });
  });
}

onlyLong.runIf(isLong && isInstalled('fish'))(
  `fish completes file names where a file is expected${!isLong || isInstalled('fish') ? '' : ' (not installed)'}`,
  async () => {
    expect(found(await SHELLS.fish('barista load sh'))).toEqual(['shop.jsonl']);
  },
);

onlyLong.runIf(isLong && isInstalled('zsh'))(
  `zsh completes commands, options and files${!isLong || isInstalled('zsh') ? '' : ' (not installed)'}`,
  async () => {
    for (const [line, shown] of [
      ['barista remo', 'remove-from-set'],
      ['barista server --clo', '--clock'],
      ['barista load sh', 'shop.jsonl'],
    ]) {
      expect(await inShell('zsh', IN_TERMINAL, 'zsh', line, shown)).toBe('found');
    }
  },
);

test('every command that help lists can be completed', async () => {
  const { out } = await run(['--help']);
  const listed = [...out.slice(out.indexOf('\nOptions:')).matchAll(/^ {2}([a-z][\w-]*)(?:\|\w+)? /gm)].map(
    ([, name]) => name,
  );
  expect(found((await run(['complete', 'bash', '--', ''])).out)).toEqual([...listed].sort());
  expect(listed.length).toBeGreaterThan(25);
});
