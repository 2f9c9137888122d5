import * as fc from 'fast-check';
import { beforeEach, expect, test } from 'vitest';
import { literalOf } from '../../../src/cli/sql/schema.js';
import { PlainDatabase } from '../../support/plain-database.js';
import { ShellOn } from './shell-on.js';

let on = null;
const files = {};

beforeEach(() => {
  on = new ShellOn(new PlainDatabase(), files);
});

/** Imports a text into the table `t`, and returns its rows. */
async function imported(text, before = '') {
  files['orders.csv'] = text;
  return on.load(`${before}\n.import orders.csv t\n.mode list\n.headers on\nselect * from t`);
}

test('a new table gets text columns named by the first line, as in sqlite3', async () => {
  expect(await imported('id,"drink, hot",id,,\n007,"two\nlines",5" pipe,\n\n,,,\n8,"say ""hi""",\n')).toBe(
    'id_1|drink, hot|id_3\n007|two\nlines|5" pipe\n8|say "hi"|\n',
  );
  expect(await on.load('.mode list\n.headers off\nselect distinct typeof(id_1) from t;\n.schema t')).toBe(
    'text\nCREATE TABLE "t"("id_1" TEXT, "drink, hot" TEXT, "id_3" TEXT);\n',
  );
});

test.each([
  ['a;b\n1;2,5\n'],
  ['sep=;\r\na;b\r\n1;2,5\r\n'],
  ['a\tb\n1\t2,5\n'],
  ['a, b\n1, "2,5"\n'],
  ['\ufeffa|b\n1|2,5\n'],
  ['a;b\r1;2,5\r'],
  [Buffer.from('\ufeffa;b\n1;2,5\n', 'utf16le')],
])('the common file format %j is imported', async (text) => {
  expect(await imported(text)).toBe('a|b\n1|2,5\n');
});

test('an existing table takes columns by position, or by the names in the first line', async () => {
  const made = 'create table t(id integer primary key, drink text, price real default 3);';
  expect(await imported('1,espresso,2.50\n2,latte\n', made)).toBe('id|drink|price\n1|espresso|2.5\n2|latte|\n');
  expect(on.notes).toBe('A row has fewer values than columns, and NULL in the others: line 2\n');
  expect(await imported('Drink,ID\nmocha,7\n', 'delete from t;')).toBe('id|drink|price\n7|mocha|3.0\n');
  files['orders.csv'] = 'Our orders\n\nid;what\n8;1,5\n';
  await on.load('delete from t;\n.separator ;\n.import --csv --skip 3 orders.csv t');
  expect(await on.load('select id, drink from t')).toBe('id;drink\n8;1,5\n');
  await on.load("delete from t;\n.import 'orders.csv' t -skip 3 --csv");
  expect(await on.load('select id, drink from t')).toBe('id;drink\n8;1,5\n');
});

test('rows round-trip through CSV', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', '1', '"', ',', ';', '\t', '|', ' ', '\n', '\r', "'", 'é', '=') });
  const rows = fc.array(fc.tuple(text, text), { minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.property(rows, fc.constantFrom(',', ';', '\t', '|'), async (values, separator) => {
      const shell = new ShellOn(new PlainDatabase(), files);
      const list = values.map((row) => `(${row.map(literalOf).join()})`).join();
      await shell.load(`create table t(a text, b text);insert into t values${list};\n.separator "${separator}"`);
      files['rows.csv'] = await shell.load('select * from t');
      // The separator is found in the header.
      await shell.load('.mode csv\n.import rows.csv u');
      const { rows: found } = await shell.shell.query('select a, b from u');
      expect(found).toEqual(values);
    }),
  );
});

test('names of files and tables may have spaces', async () => {
  files['my orders.csv'] = 'v\n1\n';
  await on.load(`.import my orders.csv "my table"\n.import 'my orders.csv' t;\n.import "my orders.csv" 'my table'`);
  expect(await on.load('select (select count(*) from "my table") || v x from t')).toBe('x\n21\n');
});

test('a first line that matches only some column names is imported as a row, with a notice', async () => {
  expect(await imported('id,What\n1,tea\n', 'create table t(id, drink);')).toBe('id|drink\nid|What\n1|tea\n');
  expect(on.notes).toBe(
    'Line 1 was imported as a row, because the table has no column "What". To skip it, use --skip 1.\n',
  );
});

test('an error names the line, and nothing is imported', async () => {
  const made = 'create table t(id integer primary key, drink text not null);insert into t values(1,"a");';
  await expect(imported('5,"b\nb"\n6,c\n1,d\n7,e\n', made)).rejects.toMatchObject({
    message: 'orders.csv, line 4: UNIQUE constraint failed: t.id',
    advice: "INSERT INTO \"t\" VALUES('1','d');\n  No part of the file was imported.",
  });
  expect(await on.load('select id from t')).toBe('id\n1\n');
  await expect(imported('5,b\n6,c,d\n')).rejects.toThrow('orders.csv: line 2: it has 3 values for 2 columns');
  await expect(imported('5,b\n6,"c\n7,d\n')).rejects.toThrow('orders.csv: line 2: a quoted field has no closing quote');
  await expect(imported('5,b\n6,"c"x\n7,d\n')).rejects.toThrow(
    'orders.csv: line 2: a quoted field has no closing quote',
  );
  await expect(imported('a;b,c\n', 'drop table t;')).rejects.toThrow('line 1: cannot detect the column separator');
  await expect(imported(Buffer.from('a,b\n1,\xe9\n', 'latin1'))).rejects.toThrow('line 2: the line is not UTF-8');
  await expect(imported('')).rejects.toThrow('orders.csv: the file is empty');
  expect(await on.load('.tables')).toBe('');
});

test('an open transaction continues after a failed import', async () => {
  files['orders.csv'] = 'id\n2\n1\n';
  await on.shell.enter('create table t(id integer primary key);');
  await on.shell.enter('begin');
  await on.shell.enter('insert into t values(1)');
  await expect(on.shell.command('.import orders.csv t')).rejects.toThrow('UNIQUE constraint failed');
  await on.shell.enter('insert into t values(3)');
  await on.shell.enter('commit');
  expect(await on.load('select id from t')).toBe('id\n1\n3\n');
});

const PRICES = 'create table t(name text, price real);';

test.each([
  ['2,50', '2.5'],
  ['-0,125', '-0.125'],
  ['1.234,56', '1234.56'],
  ['1,234.56', '1234.56'],
  ['1.234.567', '1234567.0'],
  ['1\u202f234,5', '1234.5'],
  ['1\u2019234.50', '1234.5'],
  ['12,34,567.5', '1234567.5'],
  ['\u22123,5E+02', '-350.0'],
  [' 2.5 ', '2.5'],
])('a numeric column reads %s as a number, and a text column keeps it', async (field, number) => {
  expect(await imported(`name;price\n"${field}";"${field}"\n`, PRICES)).toBe(`name|price\n${field}|${number}\n`);
  expect(on.notes).toBe('');
});

test('an ambiguous number follows the other values of the file, or the option', async () => {
  expect(await imported('a;1.234\nb;1,234\nc;2,50\n', PRICES)).toBe('name|price\na|1234.0\nb|1.234\nc|2.5\n');
  await expect(imported('name;price\na;1,234\n', 'delete from t;')).rejects.toMatchObject({ code: 'ERR_SYNTAX' });
  const price = (mark) =>
    on.load(`.import --decimal ${mark} orders.csv t\n.mode list\n.headers off\ndelete from t returning price`);
  expect([await price('comma'), await price('point')]).toEqual(['1.234\n', '1234.0\n']);
  await expect(price('colon')).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await expect(imported('a;1.234\nb;2,5\nc;2.5\n')).rejects.toMatchObject({ code: 'ERR_SYNTAX' });
});

test('text in a numeric column is stored with a warning, unless the column is for dates', async () => {
  const table = 'create table t(day date, price decimal(8, 2));';
  expect(await imported('day;price\n1.2.2024;2,50 €\n2024-02-02;\n', table)).toBe(
    'day|price\n1.2.2024|2,50 €\n2024-02-02|\n',
  );
  expect(on.notes.split('\n')).toEqual([expect.stringContaining('price'), '']);
});

test('text that a spreadsheet would evaluate is escaped on output, and imported unchanged', async () => {
  const csv = await on.load(`select '=1+1' as "@sum", -2.5e30 as n, '-7' as digits, '''+1' as marked`);
  expect(csv).toBe(`'@sum,n,digits,marked\n'=1+1,-2.5e+30,-7,''+1\n`);
  expect(await imported(csv)).toBe(`@sum|n|digits|marked\n=1+1|-2.5e+30|-7|'+1\n`);
});
