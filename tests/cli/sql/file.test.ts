import { beforeEach, expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { PlainDatabase } from '../../support/plain-database.js';
import { ShellOn } from './shell-on.js';

let database = null;
let shell = null;
const load = (text, into = shell) => into.load(text);

beforeEach(() => {
  database = new PlainDatabase();
  shell = new ShellOn(database);
});

/** Makes a database lose the next transactions when they reach matching SQL, or their end. */
function losing(database, pattern, losses) {
  const { begin } = database;
  database.begin = async (...options) => {
    const transaction = await begin.apply(database, options);
    const lossy =
      (name) =>
      async (text, ...rest) => {
        if (losses > 0 && (name === 'commit' || pattern.test(text))) {
          losses--;
          await transaction.rollback();
          throw new BaristaError('ERR_TRANSACTION', 'the leader has changed');
        }
        return transaction[name](text, ...rest);
      };
    const pieces = async function* (...words) {
      yield await lossy('query')(...words);
    };
    return { ...transaction, exec: lossy('exec'), query: lossy('query'), pieces, commit: lossy('commit') };
  };
}

test('rows are printed in order with the writes around them', async () => {
  const text =
    'create table t(v);insert into t values(1);select * from t;insert into t values(2) returning v;select count(*) n from t';
  expect(await load(text)).toBe('v\n1\nv\n2\nn\n2\n');
});

test('an error names the line and statement, and says what was committed', async () => {
  const first = 'create table t(v unique);\ninsert into t values(1);\n';
  await expect(
    load(`${first}insert into t values(2);\ninsert into t\n values(1);insert into t values(3);`),
  ).rejects.toMatchObject({
    code: 'ERR_SQL',
    message: 'a.sql, line 4: UNIQUE constraint failed: t.v',
    advice: 'insert into t values(1);\n  All earlier statements were applied.',
  });
  expect(await load('select v from t')).toBe('v\n1\n2\n');
  await expect(
    load('begin;\ninsert into t values(3);\ncommit;begin;\ninsert into t values(4);\nselec;\n'),
  ).rejects.toMatchObject({
    message: 'a.sql, line 5: near "selec": syntax error',
    advice: 'selec;\n  The transaction from line 3 was rolled back.',
  });
  expect(await load('select v from t')).toBe('v\n1\n2\n3\n');
});

test.for([
  [
    'select\u00a01',
    'The statement contains a no-break space, as text copied from web pages often does. Replace it with a space.',
  ],
  ['select \u2018it\u2019', 'The statement contains the typographic quote \u2018. Replace it with \' or ".'],
  ["select '\u00a0\u201c', nothing", undefined],
])('an error points to a character that is hard to see: %j', async ([text, hint]) => {
  const error = await load(text).catch((thrown) => thrown);
  expect(error.advice.split('\n  ').slice(1, -1)).toEqual(hint === undefined ? [] : [hint]);
});

test('an error names the command before which a semicolon is missing', async () => {
  await expect(load('select 1\n.mode list\nselect 2;')).rejects.toMatchObject({
    message: 'a.sql, line 1: near ".": syntax error',
    advice: 'select 1 .mode list select 2;\n  Perhaps a semicolon is missing before .mode.\n  Nothing was changed.',
  });
});

test('a transaction that the group has lost is retried, and prints nothing twice', async () => {
  await load('create table t(v);');
  losing(database, /3|5/, 3);
  const text =
    'begin;insert into t values(1);select 2 as b;insert into t values(3);select 5 as c;commit;select v from t;';
  expect(await load(text)).toBe('b\n2\nc\n5\nv\n1\n3\n');
  losing(database, /3|5/, 100);
  await expect(load(text)).rejects.toMatchObject({
    code: 'ERR_TRANSACTION',
    message: 'a.sql, line 1: the leader has changed',
  });
});

test('a transaction that spans several files is retried with all of them', async () => {
  const files = { 'b.sql': 'insert into t values(2);', 'c.csv': 'v\n3\n4\n' };
  const reading = new ShellOn(database, files);
  await reading.load('create table t(v integer);');
  for (const lost of ['2', '4', 'RELEASE', '5']) {
    losing(database, new RegExp(lost), 1);
    const text = `begin;delete from t;insert into t values(1);
.read b.sql
.import c.csv t
insert into t values(5);commit;select group_concat(v, ' ') v from t`;
    expect(await reading.load(text)).toBe('v\n1 2 3 4 5\n');
  }
});

test('an import that the group loses repeatedly changes nothing, and says so', async () => {
  losing(database, /INSERT/, 100);
  const importing = new ShellOn(database, { 'c.csv': 'v\n3\n' });
  await expect(importing.load('.import c.csv t')).rejects.toMatchObject({
    message: 'c.csv, lines 1 to 2: the leader has changed',
    advice: 'No part of the file was imported.',
  });
  expect(await importing.load('.tables')).toBe('');
});

test('a dump recreates the database', async () => {
  await load(`
    create table a(id integer primary key autoincrement, v text not null, w generated always as (id * 2));
    insert into a(v) values('it''s'), ('two
lines'), ('nul' || char(0) || 'x'), ('日本'); delete from a where id = 4;
    create table "b c"("x""y" real, z blob, n);
    insert into "b c" values(1.0, x'00ff', null), (0.1, x'', 9223372036854775807), (1e300, zeroblob(3), 9e999), (-9e999, 1.5, 2.0);
    create table k(one text collate nocase, two integer, v, primary key(two, one)) without rowid;
    with recursive n(i) as (select 1 union all select i + 1 from n where i < 1200) insert into k select 'k' || i, i % 7, i from n;
    insert into a(v) select v from k;
    create index i on a(v); create view w as select * from a; create trigger g after insert on a begin delete from a where id < 0; end;
    create virtual table f using fts5(t); insert into f(rowid, t) values(7, 'hello world'), (9, 'bye');
    create virtual table f_x using fts5(t, content=''); insert into f_x(rowid, t) values(3, 'kept only in the index');`);
  const dump = await load('.dump');
  const other = new ShellOn(new PlainDatabase());
  await load(dump, other);
  expect(await load('.dump', other)).toBe(dump);
  expect(await load("select rowid from f where f match 'bye'; select seq from sqlite_sequence", other)).toBe(
    'rowid\n9\nseq\n1204\n',
  );
  const reopened = new ShellOn(new PlainDatabase());
  await load(await load('.dump f_x'), reopened);
  expect(await load("select rowid from f_x where f_x match 'index'", reopened)).toBe('rowid\n3\n');
  expect(await load('.dump k', other)).not.toContain('b c');
  expect(await load('.dump F%X', other)).toBe(await load('.dump f_x', other));
  await expect(load('.dump nothing', other)).rejects.toThrow('no such table');
  expect(await load('.tables\n.tables %C\n.schema a', other)).toBe(`a
b c
f
f_x
k
w
b c
CREATE TABLE a(id integer primary key autoincrement, v text not null, w generated always as (id * 2));
CREATE INDEX i on a(v);
CREATE TRIGGER g after insert on a begin delete from a where id < 0; end;
`);
});

test('settings and transactions persist across statements', async () => {
  await load('create table p(id integer primary key); create table c(p references p(id));');
  await expect(load('insert into c values(7);')).rejects.toThrow('FOREIGN KEY constraint failed');
  expect(
    await load('pragma foreign_keys = off; insert into c values(7); pragma foreign_keys; PRAGMA foreign_keys(1);'),
  ).toBe('foreign_keys\n0\n');
  await expect(load('insert into c values(8);')).rejects.toThrow('FOREIGN KEY constraint failed');
  await load('savepoint a; insert into p values(1); savepoint b; insert into p values(2); rollback to b; release a;');
  await load('begin; insert into p values(3); rollback transaction;');
  expect(await load('select id from p')).toBe('id\n1\n');
  await expect(load('commit;')).rejects.toThrow('cannot commit - no transaction is active');
  await expect(load('begin; begin;')).rejects.toThrow('cannot start a transaction within a transaction');
});

test('a dump restores every kind of virtual table, and definitions that are broken or end in a comment', async () => {
  await load(`
    create table Docs(id integer primary key, body); insert into docs values (4, 'two teas'), (5, 'not indexed');
    create virtual table words using fts5vocab(notes, row);
    create virtual table notes using fts5(title, body); insert into notes values ('a', 'tea'), ('tea', 'b');
    insert into notes(notes, rank) values ('rank', 'bm25(9.0, 1.0)');
    create virtual table outer_text using fts5(body, content = docs, content_rowid = id);
    insert into outer_text(rowid, body) values (4, 'two teas');
    create virtual table "using old" using FTS4(body, languageid=lang); insert into "using old"(body, lang) values ('thé', 2);
    create virtual table terms using fts4aux("using old");
    create virtual table tokens using fts3tokenize(simple);
    create virtual table pages using dbstat;
    create virtual table boxes using rtree(id, x0, x1, +label); insert into boxes values (3, 1.5, 2.5, 'box');
    create virtual table shapes using geopoly(label); insert into shapes values ('[[0,0],[1,0],[0,1],[0,0]]', 'corner');
    create trigger spelled after delete on DOCS begin select 1; end;
    create view noted as select 1 as one -- a comment
    ;
    create table gone(v); create view broken as select * from gone; drop table gone;`);
  const other = new ShellOn(new PlainDatabase());
  await load(await load('.dump'), other);
  for (const query of [
    'select * from words',
    "select title, rank from notes('tea') order by rank",
    "select rowid from outer_text('teas OR indexed')",
    'select body, lang from "using old"',
    'select * from boxes',
    'select label, geopoly_area(_shape) from shapes',
    'select type, name from sqlite_schema order by 1, 2',
    '.tables',
  ]) {
    expect(await load(query, other), query).toBe(await load(query));
  }
});

test('only the release of the outermost savepoint commits', async () => {
  await load(
    'create table t(v); savepoint "a"; insert into t values (1); savepoint a; release a; rollback to a; release A',
  );
  expect(shell.shell.isInTransaction).toBe(false);
  expect(await load('select count(*) as n from t')).toBe('n\n0\n');
});
