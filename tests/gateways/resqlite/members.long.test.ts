import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { CLI } from '../../support/barista.js';
import { Caller, field } from './caller.js';

/* Three replicas as `barista cluster` starts them, with ReSqlite's clients and the shell for SQL. */

let cluster = null;
let replicas = [];
let leader = null;

beforeAll(async () => {
  const words = ['cluster', '3', '--group', '--sql', '--resqlite', '--json'];
  cluster = execa(process.execPath, [CLI, ...words], { reject: false });
  const [line] = await once(createInterface({ input: cluster.stdout }), 'line');
  const said = JSON.parse(line);
  replicas = said.replicas;
  leader = replicas.find(({ id }) => id === said.leader);
});
afterAll(async () => {
  cluster.kill();
  await cluster;
});

const rows = (text) => field(3, text).toString('latin1');
const callerOf = ({ resqlite }) => new Caller(Number(resqlite.split(':')[1]));

async function run(words, input = '') {
  const at = replicas.map((replica) => replica.at).join();
  const options = { reject: false, input, stripFinalNewline: false, env: { BARISTA_AT: at } };
  const { stdout, stderr, exitCode } = await execa(process.execPath, [CLI, ...words], options);
  return stderr === '' ? [exitCode, stdout] : [exitCode, stdout, stderr];
}

test('any member takes commands, and all answer with the same rows', async () => {
  const callers = replicas.map(callerOf);
  const students = `create table if not exists students(id integer primary key not null, name text);
    insert or replace into students values(1, "John")`;
  for (const caller of callers) {
    expect(await caller.command(students)).toBe('');
    expect(await caller.command("insert into students(name) values(datetime('now') || random())")).toBe('');
  }
  const answers = await Promise.all(callers.map((caller) => caller.query('select * from students')));
  expect(answers[0]).toContain('1 | John\n2 | 20');
  expect(new Set(answers).size).toBe(1);
  for (const caller of callers) caller.close();
});

test("a file that breaks foreign keys and writes SQLite's own tables leaves the same at every member", async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-resqlite-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const file = join(folder, 'music.txt');
  writeFileSync(
    file,
    `PRAGMA foreign_keys=OFF;
CREATE TABLE "tracks"
(
    [TrackId] INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL,
    [Name] NVARCHAR(200)  NOT NULL,
    [AlbumId] INTEGER,
    FOREIGN KEY ([AlbumId]) REFERENCES "albums" ([AlbumId])
);
INSERT INTO "tracks" VALUES(3485,'Symphony No. 3 "Symfonia" \\ Lento; L''orfeo -- /*',330);
ANALYZE sqlite_master;
INSERT INTO "sqlite_stat1" VALUES('artists',NULL,'275');
DELETE FROM sqlite_sequence;
INSERT INTO "sqlite_sequence" VALUES('tracks',3500);
CREATE INDEX [IFK_TrackAlbumId] ON "tracks" ([AlbumId]);`,
  );
  const progress = 'Have num SQL commands to process: 8\nProcessing command 1 of 8\n';
  expect(await run(['resqlite', `-server=${replicas[0].resqlite}`, '-batch', file])).toEqual([
    0,
    `${progress}Success\n`,
  ]);
  const callers = replicas.map(callerOf);
  await callers[1].command(`insert into tracks(Name) values("next")`);
  for (const caller of callers) {
    expect(await caller.query('select * from tracks')).toBe(
      rows(`3485 | Symphony No. 3 "Symfonia" \\ Lento; L'orfeo -- /* | 330\n3501 | next | \n`),
    );
    expect(await caller.query("select * from sqlite_stat1 where tbl = 'artists'")).toBe(rows('artists |  | 275\n'));
    caller.close();
  }
});

const DUMP = `PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE orders(id INTEGER PRIMARY KEY AUTOINCREMENT, drink TEXT DEFAULT "water", price REAL);
INSERT INTO orders VALUES(1,'espresso',2.5);
INSERT INTO orders VALUES(7,replace('two\\nlines','\\n',char(10)),3.0);
PRAGMA writable_schema=ON;
INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table','found','found',0,'CREATE VIRTUAL TABLE found using fts5(t)');
CREATE TABLE IF NOT EXISTS 'found_data'(id INTEGER PRIMARY KEY, block BLOB);
INSERT INTO found_data VALUES(1,X'0101');
INSERT INTO found_data VALUES(10,X'000000000101010001010101');
INSERT INTO found_data VALUES(137438953473,X'0000000c043062796501020204');
CREATE TABLE IF NOT EXISTS 'found_idx'(segid, term, pgno, PRIMARY KEY(segid, term)) WITHOUT ROWID;
INSERT INTO found_idx VALUES(1,X'',2);
CREATE TABLE IF NOT EXISTS 'found_content'(id INTEGER PRIMARY KEY, c0);
INSERT INTO found_content VALUES(1,'bye');
CREATE TABLE IF NOT EXISTS 'found_docsize'(id INTEGER PRIMARY KEY, sz BLOB);
INSERT INTO found_docsize VALUES(1,X'01');
CREATE TABLE IF NOT EXISTS 'found_config'(k PRIMARY KEY, v) WITHOUT ROWID;
INSERT INTO found_config VALUES('version',4);
PRAGMA writable_schema=OFF;
DELETE FROM sqlite_sequence;
INSERT INTO sqlite_sequence VALUES('orders',7);
COMMIT;
`;

test('the shell loads what sqlite3 dumps, and prints tables', async () => {
  expect(await run(['sql', 'shop'], `\ufeff${DUMP.replaceAll('\n', '\r\n')}`)).toEqual([0, '']);
  expect(
    await run([
      'sql',
      'shop',
      '-c',
      "insert into orders(price) values(1); select * from orders; select t from found('bye')",
    ]),
  ).toEqual([
    0,
    ` id │ drink      │ price
────┼────────────┼───────
  1 │ espresso   │   2.5
  7 │ two\\nlines │   3.0
  8 │ water      │   1.0
 t
─────
 bye
`,
  ]);
  expect(await run(['sql', 'shop'], DUMP)).toEqual([
    1,
    '',
    expect.stringMatching(
      /^barista: ERR_SQL: standard input, line 3: table orders already exists\n {2}CREATE TABLE orders\(.*\n {2}The transaction from line 2 was rolled back.\n$/,
    ),
  ]);
  expect(await run(['sql', 'shop', '--mode', 'csv', '-c', 'pragma integrity_check'])).toEqual([
    0,
    'integrity_check\nok\n',
  ]);
});

test('a dump, a backup and a file that is restored are the same database', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-sql-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const file = join(folder, 'shop.db');
  const [, dump] = await run(['sql', 'shop', '-c', '.dump']);
  expect(dump).toContain('INSERT INTO "orders" VALUES(1,\'espresso\',2.5);');
  expect(await run(['sql', 'shop', '-c', `.backup ${file}`])).toEqual([0, '']);
  expect(await run(['sql', 'again', file])).toEqual([1, '', expect.stringContaining('it is an SQLite database')]);
  expect(await run(['sql', 'again', '-c', `.restore ${file}\n.dump`])).toEqual([0, dump]);
});

test('a script that ends inside a transaction changes nothing, and says so', async () => {
  expect(await run(['sql', 'shop'], 'begin; delete from orders;')).toEqual([
    1,
    '',
    expect.stringContaining('ERR_TRANSACTION: the script ends inside a transaction'),
  ]);
  expect(await run(['sql', 'shop', '--mode', 'csv', '-c', 'select count(*) n from orders'])).toEqual([0, 'n\n3\n']);
  expect(await run(['sql', 'shop', '--mode', 'line', '-c', 'select count(*) n from orders'])).toEqual([0, 'n = 3\n']);
});

test('a file is imported from a pipe, and SQL arguments run in one session', async () => {
  const texts = [
    '.import - imported',
    'begin',
    'delete from imported where id = 1',
    'commit',
    'select * from imported',
  ];
  const words = texts.flatMap((text) => ['-c', text]);
  expect(await run(['sql', 'shop', '--mode', 'list', ...words], 'id;drink\n1;tea\n2;"a ""mocha"""\n')).toEqual([
    0,
    '2|a "mocha"\n',
  ]);
});

test('the shell exits quietly on a broken pipe', async () => {
  const numbers = 'with recursive n(i) as (select 1 union all select i + 1 from n where i < 300000) select i from n';
  const shell = execa(process.execPath, [CLI, 'sql', 'shop', '--at', leader.at, '-c', numbers], { reject: false });
  await once(shell.stdout, 'data');
  shell.stdout.destroy();
  const { exitCode, stderr } = await shell;
  expect([exitCode, stderr]).toEqual([141, '']);
});

test('an endless write whose client is gone does not block the next one', async () => {
  const [gone, other] = replicas.map(callerOf);
  await gone.command('create table counts(v)');
  const endless = 'with recursive c(x) as (select 1 union all select x + 1 from c) select count(*) from c';
  gone.command(`insert into counts ${endless}`).catch(() => undefined);
  await new Promise((resolve) => setTimeout(resolve, 1_500));
  gone.close();
  expect(await other.command('insert into counts values(1)')).toBe('');
  expect(await other.query('select v from counts')).toBe(rows('1\n'));
  other.close();
});

test('a load continues when the leader is killed', async () => {
  const count = 60_000;
  const lines = Array.from({ length: count }, (_, i) => `INSERT INTO t VALUES(${i},'${'x'.repeat(50)}');\n`);
  const load = run(['sql', 'big'], `BEGIN;\nCREATE TABLE t(id INTEGER PRIMARY KEY, v);\n${lines.join('')}COMMIT;\n`);
  await new Promise((resolve) => setTimeout(resolve, 1_500));
  const { stdout } = await execa('pgrep', ['-P', `${cluster.pid}`, '-f', '--', `--id ${leader.id} `]);
  process.kill(Number(stdout), 'SIGKILL');
  expect(await load).toEqual([0, '']);
  const [, other] = replicas.filter((replica) => replica !== leader);
  const caller = callerOf(other);
  expect(await caller.query('select count(*) from students')).toBe(rows('4\n'));
  caller.close();
  expect(await run(['sql', 'big', '--mode', 'csv', '-c', 'select count(*) n from t'])).toEqual([0, `n\n${count}\n`]);
});
