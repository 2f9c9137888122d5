import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { pickOf, seededRandom } from '../../../src/base/random.js';
import { connect } from '../../../src/client/library.js';
import { SqlConnection } from '../../../src/client/sql/sql-connection.js';
import { openReplica } from '../../../src/server/library.js';
import { searchLength } from '../../support/length.js';
import { PlainClient, REFUSED } from './plain-client.js';

/* A differential test: several clients interleave random calls on a group, and each on its own connection to plain SQLite. */

const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
const SEEDS = searchLength('BARISTA_SQL_CLIENT_SEEDS', 1, 12);
const STEPS = 500;
const OPTIONS = { bigints: true, timeoutMs: 15_000 };

const SCHEMA = `
  create table person(id integer primary key, name text unique, phone, age check (age >= 0));
  create table visit(id integer primary key, person references person on delete cascade, n not null);
  create table pair(a, b, primary key (a, b)) without rowid;
  create table note(text);
  create trigger vetoed before insert on note when new.text = 'veto' begin select raise(abort, 'vetoed'); end;
  create virtual table words using fts5(body);
  insert into words values ('two teas');`;

/** Returns some of the values, and sometimes one too many. */
const some = (r, values) => [...values, 'extra'].slice(0, r(3) === 0 ? r(values.length + 2) : values.length);
const named = (r, values) =>
  Object.fromEntries(
    Object.entries({ ...values, extra: 1 }).filter(([name]) => (name === 'extra' ? r(12) === 0 : r(4) > 0)),
  );
const temp = (r) => ['temp', 'TEMP', '"temp"', '[Temp]'][r(4)];
const SETTINGS = [
  'recursive_triggers',
  'case_sensitive_like',
  'ignore_check_constraints',
  'reverse_unordered_selects',
  'legacy_alter_table',
];

/** Changes that can share a transaction at the leader. */
const CHANGES = [
  (r) => ['insert into person(name, phone, age) values (?, ?, ?)', some(r, [`p${r(30)}`, r(99), r(9) - 1])],
  (r) => [
    'insert into person(name, phone) values (:name, :phone) returning *',
    named(r, { name: `p${r(30)}`, phone: r(99) }),
  ],
  (r) => ['insert into person(id, name) values (?, ?) returning id', some(r, [r(20), `p${r(30)}`])],
  (r) => ['insert into person(name) values (?) on conflict do update set age = 3', [`p${r(30)}`]],
  (r) => ['insert into visit(person, n) values (?1, ?2) returning id, n', some(r, [r(20), r(5)])],
  (r) => ['insert into note values (?) returning rowid', [['veto', 'a', 'A'][r(3)]]],
  (r) => [`insert or fail into person(name) values ('q${r(40)}'), ('p${r(30)}')`],
  (r) => ['insert into pair values (?, ?)', some(r, [r(9), r(9)])],
  (r) => ['update person set phone = $phone where id = $id', named(r, { phone: r(99), id: r(20) })],
  (r) => [`delete from person where id = ${r(30)}`],
];

const QUERIES = [
  (r) => [
    'select name from person where phone is :phone or id = :id order by id',
    named(r, { phone: r(99), id: r(20) }),
  ],
  (r) => ['select ?, ?', some(r, [r(99), `t${r(9)}`])],
  (r) => ['select json(?)', [['{', '[1]'][r(2)]]],
  (r) => ['select * from pair order by 1, 2 limit ?', [['many', 2][r(2)]]],
  () => [`select count(*), 'a' like 'A' from note`],
  () => ['select rowid from note limit 2'],
  () => ['select * from scratch'],
  () => ['select name from sqlite_temp_master order by 1'],
  () => [`select schema, name from pragma_table_list where name not like 'sqlite%' order by 1, 2`],
  (r) => [`pragma ${['index_list', 'table_info', 'foreign_key_list'][r(3)]}(extra${r(3)})`],
  (r) => [
    `pragma ${[...SETTINGS, 'foreign_keys', 'user_version', 'writable_schema'][r(8)]}`.replace(
      'case_sensitive_like',
      'query_only',
    ),
  ],
];

const OTHERS = [
  () => ['selec 1'],
  (r) => [`\ufeffinsert into note values ('n${r(9)}')`],
  (r) => [`with one(v) as (select 'w${r(9)}') insert into note select v from one returning text`],
  (r) => [`create table extra${r(3)}(code unique, person references person)`],
  (r) => [`drop table extra${r(3)}`],
  (r) => [`create table ${temp(r)}.scratch as select ${r(9)} as v`],
  (r) => [`create temporary view scratch as select ${r(9)} as v`],
  (r) => [`create table ${temp(r)}.note(text)`],
  (r) => [`drop table ${temp(r)}.${['note', 'scratch'][r(2)]}`],
  (r) => [`insert into scratch values (${r(9)})`],
  (r) => [`create trigger ${temp(r)}.dry before insert on main.pair begin select raise(ignore); end`],
  (r) => [`create virtual table ${temp(r)}.terms using fts5vocab(main, words, row)`],
  (r) => [`pragma ${SETTINGS[r(5)]} = ${['on', 'off'][r(2)]}`],
  (r) => [`pragma foreign_keys = ${['on', 'off'][r(2)]}`],
  (r) => [`pragma user_version = ${r(9)}`],
  () => ['select last_insert_rowid(), changes()'],
  () => ['insert into note values (last_insert_rowid())'],
];

const TOTALS = [() => ['select total_changes()']];
const CONTROLS = ['begin', 'commit', 'rollback', 'savepoint s', 'release s', 'rollback to s'].map((sql) => () => [sql]);
const UNENDED = 'begin; create trigger if not exists open after insert on note begin select 1; end';
/** Makes a script long enough to be executed in one step. */
const PADDING = `/* ${'-'.repeat(5_000)} */`;

function statementOf(r, kinds) {
  const [sql, params = []] = kinds[r(kinds.length)](r);
  return { sql, params };
}

function scriptOf(r) {
  const kinds = [...CHANGES, ...OTHERS, ...(r(2) === 0 ? CONTROLS : CHANGES)];
  const statements = Array.from({ length: 1 + r(4) }, () => statementOf(r, kinds).sql);
  const framed = [
    statements,
    statements,
    ['begin', ...statements, 'commit'],
    [...statements, 'commit'],
    [...statements, UNENDED],
  ][r(5)];
  return `select 1; ${framed.join('; ')};${r(2) === 0 ? PADDING : ''}`.replace('select 1; begin', 'begin');
}

async function outcomeOf(call, expected) {
  try {
    const result = await call;
    if (result === undefined) return {};
    const { columns, rows, changes, lastInsertRowid } = result;
    if (columns.length > 0) return { names: columns.map(({ name }) => name), rows };
    return { changes, lastInsertRowid: BigInt(lastInsertRowid) };
  } catch (error) {
    expect(error.code, error.message).toBe('ERR_SQL');
    return expected === REFUSED ? REFUSED : { error: error.message, errcode: error.errcode };
  }
}

let replica = null;
let clients = [];

beforeAll(async () => {
  replica = await openReplica({ id: 'a', listen: 0, group: 'g', sql: true });
  const endpoints = [`127.0.0.1:${replica.address.port}`];
  clients = await Promise.all([1, 2, 3, 4, 5].map(() => connect({ endpoints })));
  await clients[0].initGroup();
});

afterAll(async () => {
  for (const open of [...clients, replica]) await open.close();
});

const seeds = Array.from({ length: SEEDS }, (_, i) => FIRST_SEED + i);

test.each(seeds)('each client gets the results of its own SQLite connection: seed %i', async (seed) => {
  const random = seededRandom(seed);
  const r = (limit) => random.below(limit);
  const folder = mkdtempSync(join(tmpdir(), 'barista-clients-'));
  const actors = clients.map((client, i) => {
    const db = client.group.sql(`seed-${seed}`);
    const shell = i < 3 ? null : new SqlConnection(db, OPTIONS);
    return {
      name: `client ${i}`,
      db,
      shell,
      tx: null,
      plain: new PlainClient(join(folder, 'plain.db'), shell !== null),
    };
  });
  onTestFinished(async () => {
    for (const { plain, shell, tx } of actors) await Promise.all([plain.close(), shell?.end(), tx?.rollback()]);
    rmSync(folder, { recursive: true });
    await actors[0].db.drop({ timeoutMs: OPTIONS.timeoutMs });
  });
  const history = [];
  const errors = new Set();
  const compare = async (actor, what, expected, call) => {
    history.push(`${actor.name}: ${what.replace(PADDING, ' /* long */')}`);
    if (expected.error !== undefined) errors.add(expected.errcode);
    const context = history.slice(-25).join('\n');
    expect(await outcomeOf(call, expected), context).toEqual(expected);
  };
  const query = (actor, { sql, params }) => {
    const { shell, tx, db, plain } = actor;
    // The shell has no parameters.
    const expected = plain.query(sql, shell === null ? params : []);
    const call = shell === null ? (tx ?? db).query(sql, params, OPTIONS) : shell.query(sql.replace('\ufeff', ''));
    return compare(actor, `${sql} ${JSON.stringify(params)}`, expected, call);
  };
  const exec = (actor, text) =>
    compare(
      actor,
      `exec ${text}`,
      actor.plain.exec(text),
      actor.shell?.exec(text) ?? (actor.tx ?? actor.db).exec(text, OPTIONS),
    );
  const end = async (actor, how) => {
    const { tx } = actor;
    actor.tx = null;
    await compare(actor, `${how}()`, actor.plain.end(how), tx[how]());
  };

  await exec(actors[0], `pragma journal_mode = wal; ${SCHEMA}`);
  for (let step = 0; step < STEPS; step++) {
    const holder = actors.find(({ plain }) => plain.isInTransaction);
    const actor = holder !== undefined && r(3) > 0 ? holder : pickOf(actors, random);
    const roll = r(20);
    if (holder !== undefined && actor !== holder) {
      // A shell may need the leader's writer, which the transaction occupies.
      if (actor.shell === null) await query(actor, statementOf(r, QUERIES));
    } else if (actor === holder && roll < 4) {
      const how = pickOf(['commit', 'commit', 'rollback'], random);
      await (actor.shell === null ? end(actor, how) : query(actor, { sql: how, params: [] }));
    } else if (roll < 2 && actor.shell === null) {
      history.push(`${actor.name}: begin()`);
      actor.plain.begin();
      actor.tx = await actor.db.begin(OPTIONS);
    } else if (roll < 6 && actor.shell === null) {
      await Promise.all(Array.from({ length: 2 + r(4) }, () => query(actor, statementOf(r, CHANGES))));
    } else if (roll < 10) await exec(actor, scriptOf(r));
    else await query(actor, statementOf(r, [...CHANGES, ...QUERIES, ...OTHERS, ...TOTALS, ...CONTROLS]));
  }
  for (const actor of actors) if (actor.tx !== null) await end(actor, 'commit');
  for (const table of ['person', 'visit', 'pair', 'note', 'words'])
    await query(actors[0], { sql: `select * from ${table}`, params: [] });
  expect(errors.size).toBeGreaterThan(5);
});
