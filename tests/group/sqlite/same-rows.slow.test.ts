import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { decodeAnswer, encodeParameters } from '../../../src/group/machine/sql-values.js';
import { Database } from '../../../src/group/sqlite/process/database.js';

/* A few thousand statements of all kinds: a group gives the rows and the errors that SQLite gives by itself. */

const STATEMENTS = Number(process.env['BARISTA_STATEMENTS'] ?? 1_500);
const folder = mkdtempSync(join(tmpdir(), 'barista-same-'));
afterAll(() => rmSync(folder, { recursive: true }));

const SCHEMA = `
  create table item(id integer primary key, name text unique, price real check (price >= 0), stock integer default 5);
  create table sale(id integer primary key autoincrement, item integer references item on delete cascade, n not null);
  create table note(text text, tag) ;
  create table pair(a, b, primary key (a, b)) without rowid;
  create table exact(i integer, t text, r real, b blob) strict;
  create table late(id integer primary key, other references late deferrable initially deferred);
  create table total(sales integer);
  insert into total values (0);
  create trigger sold after insert on sale begin
    update total set sales = sales + new.n;
    update item set stock = stock - new.n where id = new.item;
  end;
  create trigger full before insert on note when new.tag = 'no' begin select raise(abort, 'no such tag'); end;
  create trigger undone before insert on note when new.tag = 'undo' begin select raise(rollback, 'undone'); end;
  create view dear as select name, price from item where price > 5 order by price desc, name;
  create virtual table words using fts5(body);
  create virtual table boxes using rtree(id, x0, x1);
`;

const KINDS = [
  (r) => [`insert into item(name, price) values (?, ?)`, [`item ${r(60)}`, r(20) - 1]],
  (r) => [`insert or replace into item values (${r(40)}, 'item ${r(60)}', ${r(9)}.5, ${r(9)})`],
  (r) => [`insert or ignore into item(id, name) values (${r(40)}, 'item ${r(60)}')`],
  (r) => [`insert or rollback into item(id, name) values (${r(40)}, 'item ${r(60)}')`],
  (r) => [`insert or fail into item(name) values ('x ${r(30)}'), ('x ${r(30)}'), ('x ${r(30)}')`],
  (r) => [
    `insert into item(name, stock) values (:name, 1) on conflict(name) do update set stock = stock + 1 returning *`,
    { name: `item ${r(60)}` },
  ],
  (r) => [`insert into sale(item, n) values (${r(60)}, ${r(4)}) returning id, n * 2 as twice`],
  (r) => [`insert into sale(item, n) values (${r(60)}, null)`],
  (r) => [`delete from item where id = ${r(40)}`],
  (r) => [`update item set name = 'item ' || (id + ${r(3)}) where id < ${r(40)}`],
  (r) => [`update item set price = price * 1.5 where stock > ${r(5)} returning name, price`],
  (r) => [
    `insert into note values (?, ?)`,
    [`note ${r(100)}`, ['no', 'undo', 7n, 7.5, null, new Uint8Array([r(256)])][r(6)]],
  ],
  // The numbers that follow are as large.
  (r) => [`insert into note(rowid, text) values (${2n ** 60n + BigInt(r(999))}, 'far') returning rowid`],
  (r) => [`delete from note where rowid % 7 = ${r(7)}`],
  (r) => [`insert into pair values (${r(9)}, '${r(9)}')`],
  (r) => [
    `insert into exact values (${['1', "'one'", '1.5', 'null'][r(4)]}, ${['1', "'one'", "x'01'"][r(3)]}, ${r(9)}, x'0a')`,
  ],
  (r) => [`insert into late values (${r(50)}, ${r(50)})`],
  (r) => [`insert into words values ('${['milk', 'tea', 'mocha', 'latte'][r(4)]} ${r(20)}')`],
  (r) => [
    `select rowid, highlight(words, 0, '<', '>') from words where words match '${['milk', 'tea', 'mo*', '"'][r(4)]}'`,
  ],
  (r) => [`insert into boxes values (${r(50)}, ${r(50)}, ${50 + r(50)})`],
  (r) => [`select id, x0 from boxes where x0 > ${r(50)} order by id`],
  () => ['select * from dear'],
  () => ['select *, typeof(tag) from note'],
  () => ['select * from total, (select count(*) from late)'],
  (r) => [
    `select name, sum(n) over (partition by item.id order by sale.id) from item join sale on item = item.id where stock < ${r(9)}`,
  ],
  (r) => [
    `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${r(30)}) select json_group_array(i) from n`,
  ],
  (r) => [
    `select printf('%.2f', ${r(100)} / 7.0), ${r(9)} / 0, 9223372036854775807, 1e300 * 1e300, x'00ff', 'é', nope_${r(9)}`,
  ],
  (r) => [`create table if not exists extra${r(5)}(a, b default (1 + 1), c generated always as (a || b))`],
  (r) => [`insert into extra${r(5)}(a) values (${r(100)})`],
  (r) => [`select * from extra${r(5)}`],
  (r) => [`alter table extra${r(5)} add column d${r(3)} default 'new'`],
  (r) => [`alter table extra${r(5)} drop column d${r(3)}`],
  (r) => [`drop table extra${r(5)}`],
  (r) => [`create index by_stock${r(2)} on item(stock, price)`],
  (r) => [`drop index by_stock${r(2)}`],
  () => ['analyze'],
  () => ['reindex'],
  () => ['vacuum'],
  (r) => [`pragma user_version = ${r(100)}`],
  () => ['pragma user_version'],
  () => ['pragma table_info(item)'],
  () => ['pragma foreign_key_check'],
  () => ['selec 1'],
  () => ["select 'open"],
  () => ['select ?', [1, 2]],
  (r) => [`begin; insert into note values ('a', ${r(9)}); savepoint s; delete from note; rollback to s; commit`, null],
  (r) => [
    `begin; insert into item(name) values ('new ${r(99)}'); insert into item(name) values ('item ${r(60)}'); commit`,
    null,
  ],
  (r) => [`insert into note values ('b', ${r(9)}); nonsense; insert into note values ('c', 1)`, null],
  (r) => [`begin; insert into late values (${100 + r(900)}, -1); commit`, null],
];

/** After other statements SQLite still has the count of the last one that changed rows, where a group has none. */
const countOf = (sql, changes) => (/^\s*(?:insert|update|delete)/.test(sql) ? Number(changes) : 0);

/** All that a plain connection answers. */
function plainly(db, sql, params) {
  try {
    if (params === null) {
      db.exec(sql);
      return { rows: [] };
    }
    const statement = db.prepare(sql);
    statement.setReadBigInts(true);
    statement.setReturnArrays(true);
    const values = Array.isArray(params) ? params : [params];
    const names = statement.columns().map(({ name }) => name);
    if (names.length > 0) return { names, rows: statement.all(...values) };
    return { rows: [], changes: countOf(sql, statement.run(...values).changes) };
  } catch (error) {
    if (db.isTransaction) db.exec('rollback');
    return { error: error.message, code: error.errcode ?? codeOf(db, sql, params) };
  }
}

/** The code of a failing statement. SQLite for Node reports it only if no rows are requested. */
function codeOf(db, sql, params) {
  try {
    db.prepare(sql).run(...(Array.isArray(params) ? params : [params]));
  } catch ({ errcode = 1 }) {
    if (/\breturning\b/i.test(sql)) return errcode;
  }
  return 1;
}

/** The answers to statements that a database gets at once, and the changes that they make. */
function grouped(database, statements) {
  const orders = statements.map(([text, params = []], id) => {
    const options = { isScript: params === null, foreignKeys: true, looseQuotes: false };
    return { kind: 'run', id, text, parameters: encodeParameters(params ?? []), ...options };
  });
  const { done, changes } = database.execute(orders);
  const answers = done.map(({ id, answer }) => {
    const { failure, columns, rows, changes: count } = decodeAnswer(answer, BigInt);
    if (failure !== null) return { error: failure.message, code: failure.errcode };
    if (columns.length > 0) return { names: columns.map(({ name }) => name), rows };
    return orders[id].isScript ? { rows: [] } : { rows, changes: Number(count) };
  });
  return { changes, answers };
}

const rowsOf = (database, sql) => grouped(database, [[sql]]).answers[0];

test('rows, counts and errors are those of plain SQLite, and members have the same', () => {
  const random = seededRandom(7);
  const below = (limit) => random.below(limit);
  const plain = new DatabaseSync(join(folder, 'plain.db'));
  const leader = Database.open(join(folder, 'leader.db'));
  const follower = Database.open(join(folder, 'follower.db'));
  const seen = new Set();
  const carryOut = (statements) => {
    const { changes, answers } = grouped(leader, statements);
    for (const [i, part] of changes.entries()) {
      const order = { kind: 'put', id: 1, isFirst: i === 0, isLast: i === changes.length - 1, changes: part };
      expect(follower.execute([order]).done[0].answer[0]).toBe(1);
    }
    return answers;
  };
  plain.exec(SCHEMA);
  carryOut([[SCHEMA, null]]);
  for (let i = 0; i < STATEMENTS;) {
    // Several clients may come at once.
    const statements = Array.from({ length: below(3) === 0 ? 1 + below(8) : 1 }, () =>
      KINDS[below(KINDS.length)](below),
    );
    const expected = statements.map(([sql, params = []]) => plainly(plain, sql, params));
    expect(carryOut(statements), statements.map(([sql]) => sql).join('; ')).toEqual(expected);
    for (const { error } of expected) if (error !== undefined) seen.add(error.replace(/\d+/g, '0'));
    i += statements.length;
  }
  for (const table of ['item', 'sale', 'note', 'pair', 'exact', 'late', 'total', 'words', 'boxes', 'sqlite_schema']) {
    expect(rowsOf(follower, `select * from ${table}`), table).toEqual(plainly(plain, `select * from ${table}`, []));
  }
  expect(rowsOf(follower, 'pragma integrity_check').rows).toEqual([['ok']]);
  // Many ways to fail were tried.
  expect(seen.size).toBeGreaterThan(20);
  plain.close();
});

test('no statement leaves anything to the next client', () => {
  const database = Database.open(join(folder, 'clean.db'));
  const answersTo = (...statements) => grouped(database, statements).answers;
  answersTo(['create table t(v)']);
  for (const text of ['begin', 'savepoint s', 'begin immediate']) {
    expect(answersTo([text])[0].error).toContain('start a transaction with');
    expect(grouped(database, [['insert into t values (1)']]).changes).toHaveLength(1);
  }
  answersTo(['create temp table secret(v)'], ['pragma foreign_keys = off'], ['pragma journal_mode = delete']);
  expect(answersTo(['select * from secret'])[0].error).toBe('no such table: secret');
  expect(answersTo(['pragma foreign_keys'], ['pragma journal_mode']).map(({ rows }) => rows)).toEqual([
    [[1n]],
    [['wal']],
  ]);
  for (const text of ["attach '/tmp/other.db' as other", "vacuum into '/tmp/other.db'"]) {
    expect(answersTo([text])[0].error).toBe('a statement cannot open other files');
  }
  expect(answersTo(['select count(*) from t'])[0].rows).toEqual([[3n]]);
});

test('nondeterministic results are the same at every member', () => {
  const leader = Database.open(join(folder, 'here.db'));
  const follower = Database.open(join(folder, 'there.db'));
  const script = `create table chance(at default current_timestamp, r default (random()), id);
    insert into chance(id) values (1), (2);
    create table more as select random() as r, datetime('now', 'subsec') as at, hex(randomblob(8)) as b`;
  const { changes, answers } = grouped(leader, [[script, null]]);
  expect(answers).toEqual([{ rows: [] }]);
  follower.execute([{ kind: 'put', id: 1, isFirst: true, isLast: true, changes: changes[0] }]);
  for (const table of ['chance', 'more']) {
    const { rows } = rowsOf(leader, `select * from ${table}`);
    expect(rows.length).toBeGreaterThan(0);
    expect(rowsOf(follower, `select * from ${table}`).rows).toEqual(rows);
  }
});
