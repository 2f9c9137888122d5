import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { Servers } from '../host/servers.js';

const PATIENT = { timeoutMs: 60_000 };
const SCHEMA = `create table "bills"("state" check ("state" in ("open", "paid")), note default "none", label as ("#" || state));
  create index unpaid on bills(note) where state = "open";
  create trigger noted after insert on bills begin update bills set note = note || " isn't " || "state" where rowid = new.rowid; end;
  create view due as select label, note from bills where state = "open";`;
const DUE = [{ label: '#open', note: "none isn't open" }];

const servers = new Servers('quotes', ['a'], ['--sql']);
let client = null;

beforeAll(async () => {
  await servers.start();
  await servers.found();
  client = await connect({ endpoints: [servers.at] });
});

afterAll(async () => {
  await client?.close();
  await servers.end();
});

test.for([
  ['alone', '', 'vacuum; alter table bills rename to invoices'],
  ['beside a broken view', 'create view broken as select "x" from gone', 'vacuum'],
  ['beside a virtual table', 'create virtual table words using fts5(text, tokenize = "porter")', 'vacuum'],
  ['beside an index on a string', 'create index odd on bills("typo")', 'reindex'],
])('a file with double-quoted strings works after a restore, %s', async ([name, more, upkeep]) => {
  const path = join(servers.folder, `${name}.db`);
  const local = new DatabaseSync(path, { enableDoubleQuotedStringLiterals: true });
  local.exec(`${SCHEMA} insert into bills(state) values ('paid'); ${more}`);
  local.close();
  const bytes = readFileSync(path);
  const db = client.group.sql('shop');
  await db.restore(path, PATIENT);
  expect(readFileSync(path).equals(bytes)).toBe(true);
  await db.exec("insert into bills(state) values ('open')", PATIENT);
  await expect(db.exec("insert into bills(state) values ('lost')", PATIENT)).rejects.toThrow('CHECK');
  await expect(db.all('select "mistyped" from bills', [], PATIENT)).rejects.toThrow('no such column');
  await db.exec(upkeep, PATIENT);
  expect(await db.all('select * from due', [], PATIENT)).toEqual(DUE);
  expect(await db.all('pragma integrity_check', [], PATIENT)).toEqual([{ integrity_check: 'ok' }]);
});

test('a trigger or view that a dump has created is named, and a restore converts it', async () => {
  const db = client.group.sql('dumped');
  await db.exec(SCHEMA, { ...PATIENT, looseQuotes: true });
  const insert = () => db.run("insert into bills(state) values ('open')", [], PATIENT);
  await expect(insert()).rejects.toThrow('trigger noted');
  await expect(db.all('select * from due', [], PATIENT)).rejects.toThrow('view due');
  const path = join(servers.folder, 'dumped.db');
  await db.backup(path, PATIENT);
  await db.restore(path, PATIENT);
  await insert();
  expect(await db.all('select * from due', [], PATIENT)).toEqual(DUE);
});
