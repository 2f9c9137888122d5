import { copyFileSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { decodeAnswer, encodeParameters } from '../../../src/group/machine/sql-values.js';
import { Database } from '../../../src/group/sqlite/process/database.js';
import { DatabaseReader } from '../../../src/group/sqlite/process/database-reader.js';
import { SESSIONS_MAX } from '../../../src/group/sqlite/process/session-connections.js';

/* The connections of the writer and of a reader carry nothing from one call to the next, and reach no path of the server. */

const AUTH = 23;
const READ_ONLY = 8;
/** Makes a script long enough to be executed in one step. */
const LONG = `/* ${'-'.repeat(5_000)} */`;

let folder = '';
let database = null;
let reader = null;

const orderOf = (text, params, more) => ({
  ...{ kind: 'run', id: 1, text, isScript: params === null, parameters: encodeParameters(params ?? []) },
  ...{ foreignKeys: true, looseQuotes: false, ...more },
});
const decoded = ({ answer }) => decodeAnswer(answer, Number);
const run = (text, params = [], more = {}) => decoded(database.execute([orderOf(text, params, more)]).done[0]);
const exec = (text, more = {}) => run(text, null, more);
const read = (text, params = [], more = {}) => decoded(reader.execute(orderOf(text, params, more)).done[0]);
const begin = (more = {}) => run('', [], { kind: 'begin', ...more });
const end = (kind) => decoded(database.execute([{ kind, id: 1 }]).done[0]);
const count = () => read('select count(*) from t').rows[0][0];
const session = (id, sequence, needsState = false, lastInsertRowid = 0n) => ({
  session: { id, sequence, needsState, lastInsertRowid },
});

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-state-'));
  database = Database.open(join(folder, 'data.db'), { flush: (_, done) => done(null) });
  exec('create table t(id integer primary key, v); create virtual table notes using fts5(body)');
  reader = new DatabaseReader(join(folder, 'data.db'));
});

afterEach(() => {
  reader.close();
  database.close();
  rmSync(folder, { recursive: true });
});

test('a missing parameter is NULL, and an error is not raised again', () => {
  for (const ask of [run, read]) {
    ask('select :a, :b', { a: 'one', b: 'secret' });
    expect(ask('select :a, :b', { a: 'two' }).rows).toEqual([['two', null]]);
    ask('select ?, ?', [1, 'secret']);
    expect(ask('select ?, ?', [2]).rows).toEqual([[2, null]]);
    expect(ask('select json(?)', ['{']).failure.errcode).toBe(1);
    expect(ask('select json(?)', ['1']).rows).toEqual([['1']]);
  }
  run('insert into t(v) values (?) returning v', ['secret']);
  expect(run('insert into t(v) values (?) returning v').rows).toEqual([[null]]);
});

test('the counters start at 0 in each call and transaction', () => {
  const counters = 'select last_insert_rowid(), changes(), "total_changes" ( )';
  const others = () => run('insert into t(v) values (1), (2)');
  others();
  expect(run(counters)).toMatchObject({ rows: [[0, 0, 0]], columns: [{}, {}, { name: '"total_changes" ( )' }] });
  others();
  expect(run('update t set v = 3')).toMatchObject({ changes: 4, lastInsertRowid: 0 });
  begin();
  expect(run(counters).rows).toEqual([[0, 0, 0]]);
  run('insert into t values (70, 1)');
  expect(run(counters).rows).toEqual([[70, 1, 1]]);
  end('commit');
  exec(`create table d(r default (last_insert_rowid()), c default (changes()), n default (total_changes()), v)`);
  const shared = ['insert into t(v) values (1)', 'insert into d(v) values (1)'];
  database.execute(shared.map((text) => orderOf(text, [])));
  expect(read('select * from d').rows).toEqual([[0, 0, 0, 1]]);
});

test.each([
  'create temp table x(v)',
  'create table "TeMp".x(v)',
  'create view [temp].x as select 1',
  'create trigger temp.x before insert on main.t begin select raise(ignore); end',
  'create virtual table temp.x using fts5vocab(main, notes, row)',
  "attach ':memory:' as x",
])('the next call does not find: %s', (text) => {
  const within = () => [begin(), exec(text), end('commit')][1];
  for (const make of [() => run(text), () => exec(`${text}; ${LONG}`), within, () => run(text)]) {
    expect(make().failure).toBeNull();
    expect(run('select * from sqlite_temp_master').rows).toEqual([]);
    expect(run('insert into t(v) values (1)').changes).toBe(1);
  }
});

test('no pragma changes what the next call sees', () => {
  const names = run('pragma pragma_list').rows.flat();
  const settings = names.filter((name) => !/_version$|application_id|vacuum|optimize|_check$|_count$/.test(name));
  const state = (ask) => [...settings.map((name) => ask(`pragma ${name}`).rows), ask(`select 'a' like 'A'`).rows];
  const before = [state(run), state(read)];
  for (const name of settings) {
    for (const value of ['0', '1', '5000']) {
      exec(`select 1; pragma ${name} = ${value}`);
      read(`pragma ${name} = ${value}`);
      expect(run(`pragma ${name}`).rows, name).toEqual(before[0][settings.indexOf(name)]);
    }
  }
  expect([state(run), state(read)]).toEqual(before);
  expect(read('pragma foreign_keys', [], { foreignKeys: false }).rows).toEqual([[0]]);
  expect(run('pragma journal_mode = delete').rows).toEqual([['wal']]);
});

test('no statement reads or sets a path of the server', () => {
  exec('create view files as select file from pragma_database_list');
  const files = readdirSync(folder);
  for (const ask of [run, read]) {
    expect(ask('pragma database_list').rows).toEqual([[0, 'main', '']]);
    for (const text of [
      'select * from PRAGMA_DATABASE_LIST',
      'select * from files',
      'pragma temp_store_directory',
      `pragma temp_store_directory = '${folder}'`,
      `pragma data_store_directory = '${folder}'`,
      `attach '${folder}' || '/other.db' as other`,
      `vacuum into '${folder}/other.db'`,
      "select fts3_tokenizer('simple')",
    ]) {
      expect(ask(text).failure, text).not.toBeNull();
    }
  }
  expect(exec(`insert into t(v) select * from files; ${LONG}`).failure.errcode).toBe(AUTH);
  expect(readdirSync(folder)).toEqual(files);
});

test('a setting that cannot last is refused, and one that changes nothing is not', () => {
  for (const text of ['pragma foreign_keys = off', 'PRAGMA main.foreign_keys(0);', 'pragma recursive_triggers = 1']) {
    for (const { failure } of [run(text), exec(text)]) expect(failure.errcode, text).toBe(AUTH);
    expect(read(text).failure.errcode).toBe(READ_ONLY);
  }
  expect(exec('pragma foreign_keys = on; pragma journal_mode = wal; pragma temp_store = memory').failure).toBeNull();
  begin();
  expect(exec('pragma foreign_keys = off').failure.errcode).toBe(AUTH);
  end('rollback');
});

test('a table is rebuilt without cascading deletes under the option foreignKeys: false', () => {
  exec(
    'create table child(t references t on delete cascade); insert into t values (1, 1); insert into child values (1)',
  );
  begin({ foreignKeys: false });
  const rebuild = `pragma foreign_keys = off; create table next(id integer primary key, v not null);
    insert into next select * from t; drop table t; alter table next rename to t; pragma foreign_keys = on`;
  expect(exec(rebuild).failure).toBeNull();
  end('commit');
  expect(read('select * from child').rows).toEqual([[1]]);
});

test.each(['', LONG])('transaction control inside a text executes nothing twice, and leaves nothing open', (tail) => {
  expect(exec(`insert into t(v) values (1); ${tail} commit;`).failure.errcode).toBe(1);
  expect(count()).toBe(1);
  expect(exec(`begin; ${tail} create trigger g after insert on t begin select 1; end;`).failure).not.toBeNull();
  run('commit');
  begin();
  run('insert into t(v) values (2)');
  for (const { failure } of [run('commit'), exec(`${tail} end`)]) expect(failure.errcode).toBe(AUTH);
  end('rollback');
  exec('create table u(v unique on conflict rollback)');
  begin();
  const text = `insert into t(v) values (3); ${tail} insert into u values (1), (1)`;
  expect(exec(text).failure).toMatchObject({ errcode: 2067, offset: text.lastIndexOf('insert') });
  end('rollback');
  expect(count()).toBe(1);
});

test('a deferred foreign key is checked for each call and each statement outside a transaction', () => {
  exec('create table late(t references t deferrable initially deferred)');
  const texts = ['insert into late values (5)', 'insert into t values (5, 0)'];
  expect(exec(`${texts.join(';')}; ${LONG}`).failure).toMatchObject({ errcode: 787, offset: 0 });
  const { done } = database.execute(texts.map((text) => orderOf(text, [])));
  expect(done.map((one) => decoded(one).failure?.errcode)).toEqual([787, undefined]);
});

test('errors of statements with rows have the codes of SQLite', () => {
  run('insert into t values (2, 0)');
  expect(run('insert or rollback into t values (2, 0) returning id').failure.errcode).toBe(1555);
  expect(run('insert or fail into t values (1, 0), (2, 0) returning id').failure.errcode).toBe(1555);
  expect(count()).toBe(2);
  expect(read("select 1 limit 'many'").failure.errcode).toBe(20);
  for (const text of ['with n as (select 9) insert into t(v) select * from n returning id', 'pragma optimize'])
    expect(read(text).failure.errcode).toBe(READ_ONLY);
});

test('pragmas see the current schema, also after a direct edit', () => {
  expect(read('pragma index_list(u)').rows).toEqual([]);
  exec('create table u(v unique, w)');
  expect(read('pragma index_list(u)').rows).toHaveLength(1);
  exec(`pragma writable_schema = on; update sqlite_schema set sql = replace(sql, ', w', ', x') where name = 'u'`);
  expect(read('select name from pragma_table_info(?)', ['u']).rows).toEqual([['v'], ['x']]);
});

test('a typo in the schema survives a checkpoint and a restart, and can be repaired', () => {
  const edit = (sql) => exec(`pragma writable_schema = on; update sqlite_schema set sql = '${sql}' where name = 't'`);
  expect(edit('create table t(id').failure).toBeNull();
  const checkpoints = [];
  database.checkpoint(1, (isDone) => checkpoints.push(isDone));
  expect(checkpoints).toEqual([true]);
  const inSession = (text) => run(text, [], session('ana', 1, false, 7n));
  for (const ask of [run, run, read, inSession]) expect(ask('select * from t').failure.errcode).toBe(11);
  reader.close();
  database.close();
  for (const end of ['', '-note']) copyFileSync(join(folder, `data.db${end}`), join(folder, `next.db${end}`));
  database = Database.open(join(folder, 'next.db'));
  reader = new DatabaseReader(join(folder, 'next.db'));
  expect([begin(), end('commit')].map(({ failure }) => failure)).toEqual([null, null]);
  expect(edit('create table t(id integer primary key, v)').failure).toBeNull();
  expect(count()).toBe(0);
});

test('a byte-order mark counts as a space', () => {
  expect(
    exec('\ufeffcreate trigger g after insert on t begin select 1; end; pragma user_version = 2').failure,
  ).toBeNull();
  expect(run('\ufeffinsert into t(v) values (1)').changes).toBe(1);
});

test('a session keeps its state to itself, and executes a repeated call once', () => {
  expect(exec('create temp table kept(v)', session('ana', 1)).session.hasState).toBe(true);
  for (let i = 0; i < 2; i++) expect(run('insert into kept values (1)', [], session('ana', 2, true)).changes).toBe(1);
  expect(run('select count(*) from kept', [], session('ana', 3, true)).rows).toEqual([[1]]);
  for (const other of [{}, session('ben', 1)]) expect(run('select * from kept', [], other).failure).not.toBeNull();
  expect(exec('drop table kept', session('ana', 4, true)).session.hasState).toBe(false);
  expect(run('select last_insert_rowid()', [], session('cem', 1, false, 41n)).rows).toEqual([[41]]);
});

test('a row of more than about 15 MiB is refused, even in a result that comes in pieces', () => {
  const failureWith = (bytes) => {
    const reports = [];
    const order = orderOf('select zeroblob(?)', [bytes], { pieces: join(folder, `pieces-${bytes}`) });
    reader.executeInChunks(order, (report) => reports.push(report));
    return decoded(reports.at(-1).done[0]).failure;
  };
  expect([failureWith(1_000_000), failureWith(17_000_000)]).toEqual([null, expect.anything()]);
});

test('the oldest session loses its state when too many others have some', () => {
  for (let i = 0; i <= SESSIONS_MAX; i++) exec('create temp table t(v)', session(`user ${i}`, 1));
  expect(run('insert into t values (1)', [], session('user 1', 2, true)).changes).toBe(1);
  expect(exec('drop table t', session('user 0', 2, true)).session).toBeNull();
});

test('sessions without state make room first, and a call whose state is gone executes nothing', () => {
  exec('create temp table t(v)', session('ana', 1));
  for (let i = 0; i < SESSIONS_MAX; i++) run('select 1', [], session(`plain ${i}`, 1));
  expect(run('insert into t values (1)', [], session('ana', 2, true)).changes).toBe(1);
  exec('', session('ana', 3, true));
  expect(exec('drop table t', session('ana', 4, true))).toMatchObject({ session: null, failure: { errcode: 1 } });
  expect(begin(session('ana', 5, true)).session).toBeNull();
  expect(count()).toBe(0);
});
