import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { COMMANDS, HELP } from '../../../src/cli/sql/commands.js';
import { SqlCompletion } from '../../../src/cli/sql/completion.js';
import { PlainDatabase } from '../../support/plain-database.js';
import { ShellOn } from './shell-on.js';

let on = null;

beforeEach(() => {
  on = new ShellOn(new PlainDatabase(), {}, 80);
});

function newFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-commands-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

test('results go to a file, whole and with every character', async () => {
  const folder = newFolder();
  const [once, all] = [join(folder, 'once file'), join(folder, 'all')];
  const text = `.mode list
.once ${once}
create table t(v);
select 'a' || char(7);
select 'b';
.output ${all}
select 'c';
.tables
.output
select 'd';`;
  expect(await on.load(text)).toBe('b\nd\n');
  expect(readFileSync(once, 'utf8')).toBe('a\u0007\n');
  expect(readFileSync(all, 'utf8')).toBe('c\nt\n');
  vi.stubEnv('HOME', folder);
  onTestFinished(() => vi.unstubAllEnvs());
  await on.load('.once ~/home\nselect 1');
  expect(readFileSync(join(folder, 'home'), 'utf8')).toBe('1\n');
  expect(await new SqlCompletion(on.shell.query).complete('.read ~/h')).toEqual([['~/home'], '~/h']);
  await expect(on.load('.once |less')).rejects.toThrow('|less is not a file name');
  await expect(on.load(`.output ${folder}/none/x`)).rejects.toThrow(`directory ${folder}/none does not exist`);
});

test('settings apply to the rows that follow', async () => {
  const text = `.bail on
.mode list
.head on
.nullvalue -
select null a, 1 b;
.separator ;
.headers off
select null, 1;
.mode insert "my table"
select null, 1;
.print   two  words`;
  expect(await on.load(text)).toBe('a|b\n-|1\n-;1\nINSERT INTO "my table" VALUES(NULL,1);\ntwo  words\n');
  await on.load('.timer on\ncreate table t(v);\ninsert into t values(1);select v from t;');
  expect(on.notes).toMatch(/^(?:\d+\.\d{3} s\n){3}$/);
  await on.load('create unique index u on t(v);create table o(v unique)');
  expect(await on.load('.indexes\n.indexes t')).toBe('sqlite_autoindex_o_1\nu\nu\n');
});

test.each([
  ['.width 10', 'unknown command .width', 'Remove it: columns are sized'],
  ['.save x', 'unknown command .save', 'Use: .backup FILE'],
  ['.tabels', 'did you mean ".tables"?', '.help lists the commands.'],
  ['.d', 'unknown command .d', '.help lists the commands.'],
  ['.bail off', 'a script always stops at its first error', 'Remove it.'],
  ['.headers', '.headers takes on or off', 'Usage: .headers on'],
  ['.import orders.csv', '.import requires FILE TABLE', 'Usage: .import FILE TABLE'],
  ['.mode', '.mode requires MODE', 'Use one of table, csv'],
  ['.mode html', 'unknown mode "html"', 'Use one of table, csv'],
])('%j says what to type instead', async (line, message, advice) => {
  const error = await on.shell.command(line).catch((thrown) => thrown);
  expect(error.message).toContain(message);
  expect(error.advice).toContain(advice);
});

test('Ctrl-C cancels a slow command, and a command blocked by its own transaction is refused', async () => {
  const database = new PlainDatabase();
  const { shell } = new ShellOn(database);
  database.restore = (_, { signal }) =>
    new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  const restored = shell.command('.restore a.db');
  shell.interrupt();
  await expect(restored).rejects.toThrow('aborted');
  await shell.enter('begin');
  for (const line of ['.restore a.db', '.drop shop'])
    await expect(shell.command(line)).rejects.toThrow('cannot be used inside a transaction');
});

test('every command and its arguments are completed', async () => {
  const folder = newFolder();
  writeFileSync(join(folder, 'orders.csv'), '');
  await on.load('create table orders(v);');
  const completion = new SqlCompletion(on.shell.query);
  for (const { name } of COMMANDS) {
    expect(await completion.complete(name)).toEqual([[name], name]);
    expect(HELP).toContain(name);
  }
  for (const line of HELP.split('\n')) expect(line.length).toBeLessThanOrEqual(80);
  expect(await completion.complete(`.import ${folder}/o`)).toEqual([[`${folder}/orders.csv`], `${folder}/o`]);
  expect(await completion.complete('.import x.csv o')).toEqual([['orders'], 'o']);
  expect(await completion.complete('.schema o')).toEqual([['orders'], 'o']);
  expect(await completion.complete('.mode l')).toEqual([['lines', 'list'], 'l']);
  expect(await completion.complete('.timer o')).toEqual([['on', 'off'], 'o']);
});
