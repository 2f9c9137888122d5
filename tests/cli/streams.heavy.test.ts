import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type EmbeddedReplica, openReplica } from '../../src/server/library.js';

/* Each command that writes or reads a file, with `-`, a pipe and a link in its place. */

const PROGRAM = resolve('dist/src/bin/main.cjs');
const top = mkdtempSync(join(tmpdir(), 'barista-streams-'));
let replica: EmbeddedReplica;

function shell(script) {
  const env = { BARISTA_AT: `127.0.0.1:${replica.address.port}` };
  const text = `set -eo pipefail; barista() { "${process.execPath}" "${PROGRAM}" "$@"; }; ${script}`;
  return execa('bash', ['-c', text], { cwd: mkdtempSync(join(top, 'case-')), env, reject: false, stdin: 'ignore' });
}

beforeAll(async () => {
  replica = await openReplica({ id: 'a', listen: 0, group: 'g', sql: true });
  writeFileSync(join(top, 'script'), 'joinServer s\njoinClient c s\nput c key value\nstabilize\n');
  const filled = await shell(`barista group init --timeout 60s; barista put drink espresso
    echo latte | barista attachment put photo -; barista sql shop -c "create table t as select 'mocha' x"`);
  expect(filled.exitCode, filled.stderr).toBe(0);
});
afterAll(async () => {
  await replica.close();
  rmSync(top, { recursive: true });
});

/** The command that writes to `$1`, the one that reads it, and what the latter prints. */
const PAIRS = [
  ['backup', 'barista backup $1', 'barista backup $1 --verify', /^database shop/m],
  ['restore', 'barista backup $1', 'barista restore $1 --data-dir new', /^database shop/m],
  ['export', 'barista export $1', 'barista import $1', /^entries [1-9]/m],
  ['dump', 'barista dump $1 --prefix drink', 'barista load $1', /^entries 1$/m],
  [
    'attachment',
    'barista attachment get photo $1',
    'barista attachment put copy $1; barista attachment get copy',
    /latte/,
  ],
  ['sql', 'barista sql shop -c ".backup $1"', 'barista sql other -c ".restore $1" -c "select x from t"', /mocha/],
  ['record', 'barista sim --seed 1 --hours 0.001 --record $1', 'barista check $1', /./],
  ['picture', 'barista master ../script --world simulated --picture $1', 'cat $1', /<\/svg>\s*$/],
];

describe.skipIf(process.platform === 'win32').concurrent('in place of a file', () => {
  test.each(PAIRS)('%s takes -, a named pipe and a link', async (_, write, read, expected) => {
    const forms = [
      'write - | read -; test ! -e ./-',
      'mkfifo pipe.svg; write pipe.svg >&2 & read pipe.svg; wait $!; test -p pipe.svg',
      'mkdir far; ln -s far/file link.svg; write link.svg >&2; test -L link.svg -a -s far/file; read link.svg',
    ];
    for (const form of forms) {
      const { exitCode, stdout, stderr } = await shell(`write() { ${write}; }; read() { ${read}; }; ${form}`);
      expect([exitCode, stdout], `${form}: ${stderr}`).toEqual([0, expect.stringMatching(expected)]);
    }
  });

  test('an encrypted backup passes through a pipe, and only one argument may be standard input', async () => {
    const start = 'echo correct horse battery staple > secret; barista backup - --encrypt secret';
    expect(await shell(`${start} | barista backup - --verify --decrypt secret`)).toMatchObject({ exitCode: 0 });
    expect((await shell('barista import - --decrypt -')).stderr).toContain('only one argument');
  });

  test('--since and --config read standard input', async () => {
    const { stdout } = await shell(
      'barista export - | barista export more --since -; echo "timeout: 9s" | barista get drink --config -',
    );
    expect(stdout).toMatch(/^entries \d+\n.*espresso$/ms);
  });

  test('a stream that is cut, endless or full fails the command', async () => {
    const cut = 'barista backup all; head -c $(($(wc -c < all) - 9)) all';
    expect((await shell(`${cut} | barista restore - --data-dir new`)).exitCode).toBe(1);
    expect((await shell('yes | barista import -')).stderr).toContain('not a bundle');
    expect((await shell(`yes | barista sql other -c '.restore -'`)).stderr).toContain('SQLite database');
    if (process.platform !== 'linux') return;
    expect(await shell('barista backup - > /dev/full')).toMatchObject({ exitCode: 1, stderr: /disk is full/ });
  });
});
