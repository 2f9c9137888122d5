import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { stripVTControlCharacters } from 'node:util';
import { afterEach, expect, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { runPrompt } from '../../../src/cli/sql/prompt.js';
import { PlainDatabase } from '../../support/plain-database.js';
import { ShellOn } from './shell-on.js';

afterEach(() => {
  vi.useRealTimers();
});

/** Types lines at the prompt of a shell, and returns all that it shows. */
async function typed(shell, ...lines) {
  const input = new PassThrough();
  const output = new PassThrough();
  const ended = runPrompt({
    shell,
    name: 'shop',
    input,
    output,
    history: { lines: [], add: () => undefined },
    progress: { show: () => undefined, clear: () => undefined },
  });
  input.write(lines.map((line) => `${line}\r`).join(''));
  await ended;
  return stripVTControlCharacters(await text(output.end()));
}

test('a command inside a statement reports the missing semicolon', async () => {
  const entered = [];
  const shell = new ShellOn(new PlainDatabase()).shell;
  const { enter } = shell;
  shell.enter = (statement) => {
    entered.push(statement);
    return enter.call(shell, statement);
  };
  const shown = await typed(shell, 'select 1', '.quit', ';', "select '", '.quit', "';", '.quit');
  expect(shown.match(/has no semicolon yet/g)).toHaveLength(1);
  expect(entered).toEqual(['select 1\n;', "select '\n.quit\n';"]);
});

test('a comment may span several lines', async () => {
  const { shell } = new ShellOn(new PlainDatabase());
  const shown = await typed(shell, 'create table a(v); /* one;', 'two', '*/ insert into a values(1);', '.quit');
  expect(shown).not.toContain('Error');
  expect((await shell.query('select v from a')).rows).toEqual([[1n]]);
});

test('the prompt counts only the rows of the statement itself', async () => {
  const shell = new ShellOn(new PlainDatabase()).shell;
  const shown = await typed(
    shell,
    'create table a(v);',
    'insert into a values(1), (2);',
    'create table b(v);',
    '.quit',
  );
  expect(shown.match(/rows? changed/g)).toHaveLength(1);
});

test('lines queued after a lost transaction are not executed outside it', async () => {
  const database = new PlainDatabase();
  const { shell } = new ShellOn(database, { 'c.csv': 'v\n3\n' });
  await shell.enter('create table t(v);');
  const { begin } = database;
  database.begin = async (options) => {
    const transaction = await begin.call(database, options);
    const pieces = async function* () {
      yield* [];
      throw new BaristaError('ERR_TRANSACTION', 'the leader has changed');
    };
    return { ...transaction, pieces };
  };
  const shown = await typed(
    shell,
    'begin;',
    'insert into t values(1);',
    'insert into t values(2);',
    'commit;',
    '\u0004',
  );
  expect(shown).toContain('The next 2 lines were not executed.');
  expect((await shell.query('select * from t')).rows).toEqual([]);

  let isLost = false;
  // A file does not restart a transaction whose rows were already read.
  database.begin = async (options) => {
    const transaction = await begin.call(database, options);
    const exec = async (text) => {
      if (isLost) return transaction.exec(text);
      isLost = true;
      await transaction.rollback();
      throw new BaristaError('ERR_TRANSACTION', 'the leader has changed');
    };
    return { ...transaction, exec };
  };
  const importing = await typed(shell, 'begin;', 'insert into t values(1);', '.import c.csv t', '\u0004');
  expect(importing).toContain('No part of the file was imported.');
  expect((await shell.query('select * from t')).rows).toEqual([]);
});

test('the prompt shows that it is waiting until a statement returns', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
  const input = new PassThrough();
  const output = new PassThrough();
  output.resume();
  const shown = [];
  let fail = null;
  const ended = runPrompt({
    shell: {
      isInTransaction: false,
      refuseRepeat: () => undefined,
      query: async () => ({ rows: [] }),
      enter: () => new Promise((_, reject) => (fail = reject)),
    },
    name: 'shop',
    input,
    output,
    history: { lines: [], add: () => undefined },
    progress: { show: (text) => shown.push(text()), clear: () => shown.push('') },
  });
  input.write('select 1;\r');
  await vi.waitFor(() => expect(fail).not.toBeNull(), 60_000);
  shown.length = 0;
  vi.advanceTimersByTime(4_000);
  expect(shown).toEqual(['waiting for 3 s; press Ctrl-C to cancel', 'waiting for 4 s; press Ctrl-C to cancel']);
  fail(new BaristaError('ERR_NO_MAJORITY', 'the group has no leader in reach'));
  await vi.waitFor(() => expect(shown.at(-1)).toBe(''), 60_000);
  vi.advanceTimersByTime(9_000);
  expect(shown.at(-1)).toBe('');
  input.write('.quit\r\x04');
  input.end();
  await ended.catch(() => undefined);
});
