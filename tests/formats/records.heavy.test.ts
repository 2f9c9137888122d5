import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { readEntries } from '../../src/formats/entry-reader.js';
import { recordLayout } from '../../src/formats/record-columns.js';
import { dumpFile, json, loadFile, openReplica } from '../../src/server/library.js';
import { temporaryDirectory } from '../client/query/stores.js';

/* Rows of spreadsheets and elements of JSON arrays as records. */

const FORM = { format: null, encoding: null, keyColumn: null, valueColumn: null, header: true, separator: null };
const ID = { keyColumn: 'id' };

async function* each(items) {
  yield* items;
}

/** Keys with their parsed values, and then the error. */
async function read(file, form = {}) {
  const read = [];
  try {
    for await (const entries of readEntries(each([Buffer.from(file)]), { ...FORM, ...form }))
      for (const { key, value } of entries) read.push([key, JSON.parse(value.toString())]);
  } catch (error) {
    read.push(error.message);
  }
  return read;
}

describe('rows', () => {
  test('load as a German spreadsheet saves them', async () => {
    const file = [
      '\ufeffId;;;;',
      ';;;;',
      'Id;"Preis; netto";PLZ;Notiz;Frei',
      '7;3,50;10115;=1+1;TRUE',
      ';;;;',
      '007;1,234;01067;1.234;',
      '',
    ].join('\r\n');
    expect(await read(file, ID)).toEqual([
      ['7', { Id: '7', 'Preis; netto': 3.5, PLZ: '10115', Notiz: '=1+1', Frei: true }],
      ['007', { Id: '007', 'Preis; netto': 1.234, PLZ: '01067', Notiz: '1.234' }],
    ]);
  });

  test.for([
    ['-3.25', -3.25],
    ['"3,5"', 3.5],
    ['"1,234"', '1,234'],
    ['1.234', 1.234],
    ['"1,250.25"', 1_250.25],
    ['"-1.001.250,25"', -1_001_250.25],
    ['"1\u00a0250,25"', 1_250.25],
    ['192.168.100.200', '192.168.100.200'],
    ['1.5E+3', 1_500],
    ['1E5', '1E5'],
    ['4111111111111111', '4111111111111111'],
    ['+4930123', '+4930123'],
    ["'t Hooft", "'t Hooft"],
    ['[draft]', '[draft]'],
    ['2027-01-09', '2027-01-09'],
  ])('the cell %s is %j', async ([cell, field]) => {
    expect(await read(`id,x\na,${cell}\n`, ID)).toEqual([['a', { id: 'a', x: field }]]);
  });

  test('may have a line break in the name of a column, below a title with a quote', async () => {
    expect(await read('5" pipes\nid,"price\n(net)"\na,1\n', ID)).toEqual([['a', { id: 'a', 'price\n(net)': 1 }]]);
  });

  test('with a column of values are entries, unless records are requested', async () => {
    const file = 'id,value,unit\na,3,kg\n';
    expect(await read(file, ID)).toEqual([['a', 3]]);
    expect(await read(file, { ...ID, records: true })).toEqual([['a', { id: 'a', value: 3, unit: 'kg' }]]);
  });

  test.for([
    ['id,x,x\na,1,2\n', 'line 1: two columns are named "x"'],
    ['id,x,\na,1,2\n', 'line 2: column 3 has no name'],
    ['id,x\n,1\n', 'line 2: it has no id'],
  ])('are refused if a cell would be lost: %j', async ([file, message]) => {
    expect(await read(file, ID)).toEqual([message]);
  });

  test('of a dump load as the same records', async () => {
    const tricky = fc.constantFrom(
      '',
      "'",
      '12',
      "'12",
      '007',
      '3,5',
      '1,250.25',
      '1.234',
      'null',
      'TRUE',
      '[1]',
      '=1',
      '-',
      ' a',
    );
    const text = fc.oneof(tricky, fc.string({ unit: 'grapheme' }), fc.string());
    const number = fc.oneof(fc.integer(), fc.double({ min: -1e14, max: 1e14, noNaN: true }), fc.constant(1.234));
    const field = fc.oneof(
      text,
      number,
      fc.jsonValue({ maxDepth: 2 }).map((value) => [value]),
      fc.boolean(),
      fc.constant(null),
    );
    const record = fc.dictionary(fc.constantFrom('a', 'value', 'b;c', 'd,"e"', '=f', '1', '__proto__'), field, {
      minKeys: 1,
    });
    const records = fc.dictionary(fc.constantFrom('007', '12', "'", '=1', 'a b'), record, { minKeys: 1 });
    const property = fc.asyncProperty(records, fc.constantFrom(',', ';', '\t'), async (records, separator) => {
      const stored = Object.entries(records).map(([id, it]) => ({
        key: `p/${id}`,
        value: Buffer.from(JSON.stringify(it)),
      }));
      const layout = await recordLayout(each(stored), { prefix: 'p/', keyColumn: 'id', separator });
      const file = layout.header + stored.map(({ key, value }) => layout.text(key, value)).join('');
      const expected = stored.map(({ key, value }) => [
        key.slice(2),
        { id: key.slice(2), ...JSON.parse(value.toString()) },
      ]);
      expect(await read(file, { ...ID, records: true })).toEqual(expected);
    });
    await fc.assert(property, { seed: 1, numRuns: 2_000 });
  });
});

describe('JSON', () => {
  const DOCUMENTS = [
    { _id: 'a', _rev: '1-x', note: '], {"\\' },
    { _id: 'b', _rev: '2-y', stops: [{ at: 1 }, []] },
  ];
  const LOADED = DOCUMENTS.map((it) => [it._id, it]);
  const ROWS = DOCUMENTS.map((doc) => ({ id: doc._id, key: doc._id, value: { rev: doc._rev }, doc }));
  const lines = (rows) => rows.map((row) => JSON.stringify(row));

  test.for([0, 2])('arrays load with an indentation of %i', async (indentation) => {
    expect(await read(JSON.stringify(DOCUMENTS, null, indentation), { keyColumn: '_id' })).toEqual(LOADED);
    expect(await read(JSON.stringify({ total_rows: 2, offset: 0, rows: ROWS }, null, indentation))).toEqual(LOADED);
  });

  test("CouchDB's _all_docs loads its documents, as a response and as lines", async () => {
    expect(await read(`{"total_rows":2,"offset":0,"rows":[\r\n${lines(ROWS).join(',\r\n')}\r\n]}\n`)).toEqual(LOADED);
    expect(await read(lines(ROWS).join('\n'))).toEqual(LOADED);
  });

  test('_all_docs without documents is refused, unless its values are requested', async () => {
    const [line] = lines([{ ...ROWS[0], doc: undefined }]);
    expect(await read(line)).toEqual(["line 1: it is a row of CouchDB's _all_docs without its document"]);
    expect(await read(line, { valueColumn: 'value' })).toEqual([['a', { rev: '1-x' }]]);
  });

  test('an array that is cut anywhere is refused', async () => {
    const whole = JSON.stringify({ total_rows: 2, offset: 0, rows: ROWS }, null, 1);
    for (let length = 1; length < whole.length; length++)
      expect((await read(whole.slice(0, length))).at(-1)).toMatch(/^line \d+: /);
  });

  test('a second array is not ignored', async () => {
    expect(await read('[{"id":"a"}]\n[{"id":"b"}]', ID)).toEqual([
      ['a', { id: 'a' }],
      'line 2: the file does not end after its array',
    ]);
  });
});

test('a replica loads rows under a prefix, and dumps their fields as columns', async () => {
  const replica = await openReplica({ id: 'office' });
  onTestFinished(() => replica.close());
  const path = join(temporaryDirectory(), 'ships.csv');
  writeFileSync(path, 'id;name;fare\n007;Eider;3,5\n');
  await loadFile(replica, path, { key: 'id', prefix: 'ships/' });
  const ships = replica.session().collection('ships/', json());
  expect(await ships.get('007')).toEqual({ id: '007', name: 'Eider', fare: 3.5 });
  await ships.put('b', { name: '=1+1', berths: 4 });
  await dumpFile(replica, path, { key: 'id', prefix: 'ships/', separator: ';' });
  expect(readFileSync(path, 'utf8')).toBe("\ufeffid;name;fare;berths\n'007;Eider;3,5;\nb;'=1+1;;4\n");
  await replica.session().put('ships/c', 'plain text');
  await expect(dumpFile(replica, path, { key: 'id', prefix: 'ships/' })).rejects.toThrow('"ships/c" is not a record');
  expect(readFileSync(path, 'utf8')).toContain('Eider');
});
