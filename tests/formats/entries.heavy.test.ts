import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { readEntries } from '../../src/formats/entry-reader.js';
import { entryText, headerText } from '../../src/formats/entry-text.js';
import { cases } from '../support/length.js';

/* The files that `dump` writes and `load` reads, without a replica. */

const FORM = { format: null, encoding: null, keyColumn: null, valueColumn: null, header: true, separator: null };

async function* inPieces(bytes, size = 7) {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

async function* eachOf(pages) {
  for await (const page of pages) yield* page;
}

/** Keys with their values as text, or the error. */
async function read(file, form = {}) {
  const entries = [];
  try {
    for await (const { key, value, untilMs } of eachOf(
      readEntries(inPieces(Buffer.from(file)), { ...FORM, ...form }),
    )) {
      entries.push(untilMs === null ? [key, value.toString()] : [key, value.toString(), untilMs]);
    }
  } catch (error) {
    return [...entries, `${error.code} ${error.message}`];
  }
  return entries;
}

const MENU = [
  ['table-4', 'two espressos, one tea'],
  ['table-5', 'café "crème"'],
  ['note', 'first\nsecond'],
];
const CSV = 'key,value\ntable-4,"two espressos, one tea"\ntable-5,"café ""crème"""\nnote,"first\nsecond"\n';
const JSONL = MENU.map(([key, value]) => `${JSON.stringify({ key, value })}\n`).join('');
const separatedBy = (separator) => CSV.replace(/^(key|table-.|note),/gm, `$1${separator}`);
const utf16be = (text) => Buffer.from(text, 'utf16le').swap16();
const cp1252 = (text) => Buffer.from(text, 'latin1');

describe('JSON documents', () => {
  const ID = { keyColumn: '_id' };
  test.each([
    ['an object', '{"key":"k","value":{"table":4}}', {}, 'k', '{"table":4}'],
    ['an array', '{ "value" : [ 1, "a b" ] , "key" : "k" }', {}, 'k', '[1,"a b"]'],
    ['long numbers', '{"key":9007199254740993,"value":[1.10,1e400]}', {}, '9007199254740993', '[1.10,1e400]'],
    ['a boolean', '{"key":"k","value":false}\r', {}, 'k', 'false'],
    ['a repeated field', '{"key":"k","value":1,"v\\u0061lue":2}', {}, 'k', '2'],
    ['a whole line', '{"_id":"k", "table": 4}', ID, 'k', '{"_id":"k","table":4}'],
    ['a document with a value field', '{"_id":1,"value":3,"unit":"kg"}', ID, '1', '{"_id":1,"value":3,"unit":"kg"}'],
    ['a document with an until field', '{"_id":"k","until":"noon"}', ID, 'k', '{"_id":"k","until":"noon"}'],
    ['a renamed key', '{"_id":"k","value":"tea"}', ID, 'k', 'tea'],
    ['an object id', '{"_id":{"$oid":"5f"}}', ID, '5f', '{"_id":{"$oid":"5f"}}'],
    ['a named value', '{"_id":"k","doc":{"a":null},"value":1}', { ...ID, valueColumn: 'doc' }, 'k', '{"a":null}'],
  ])('are loaded: %s', async (_name, line, form, key, value) => {
    expect(await read(line, form)).toEqual([[key, value]]);
  });

  test.each([[ID], [{ keyColumn: 'constructor' }], [{ valueColumn: 'doc' }]])('need the fields of %o', async (form) => {
    expect(await read('{"key":"k","value":"v"}', form)).toEqual([expect.stringMatching(/^ERR_SYNTAX line 1/)]);
  });

  test('preserve any content', async () =>
    await fc.assert(
      fc.property(fc.array(fc.jsonValue({ stringUnit: 'binary' })), async (value) => {
        const line = JSON.stringify({ before: value, value, key: 'k' }, null, '\t').replaceAll('\n', ' ');
        expect(await read(line)).toEqual([['k', JSON.stringify(value)]]);
      }),
    ));
});

describe('a file reads the same', () => {
  test.each([
    ['as CSV', CSV],
    ['as JSON lines', JSONL],
    ['with a byte-order mark', `\ufeff${CSV}`],
    ['in UTF-16, little-endian', Buffer.from(`\ufeff${CSV}`, 'utf16le')],
    ['in UTF-16, big-endian', utf16be(`\ufeff${JSONL}`)],
    ['with semicolons', separatedBy(';')],
    ['with tabs', separatedBy('\t')],
    ['with bars', separatedBy('|')],
    [
      "with a spreadsheet's line for the separator",
      `sep=;\r\n${separatedBy(';').replaceAll('\n', '\r\n').replace('first\r', 'first')}`,
    ],
    ['with the line ends of Windows', CSV.replaceAll('\n', '\r\n').replace('first\r', 'first')],
    ['with the line ends of old Macs', CSV.replaceAll('\n', '\r').replace('first\r', 'first\n')],
    ['with the line ends of old Macs throughout', CSV.replaceAll('\n', '\r')],
    ['with a title and empty rows', `Menu, winter\n\n${CSV.replace('\nnote', '\n,\n \n\nnote')}\n\n`],
    ['with spaces behind separators', separatedBy(', ')],
    [
      'with columns in another order, and others',
      `Price,VALUE,Key\n${MENU.map(([key, value]) => `1,"${value.replaceAll('"', '""')}",${key}`).join('\n')}`,
    ],
  ])('%s', async (_, file) => {
    expect(await read(file)).toEqual(MENU);
  });

  test('in another declared encoding', async () => {
    expect(await read(cp1252(CSV), { encoding: 'windows-1252' })).toEqual(MENU);
    expect(await read(Buffer.from(JSONL, 'utf16le'), { encoding: 'utf-16le' })).toEqual(MENU);
  });

  test('without a header, or with columns of other names', async () => {
    const form = { header: false, separator: null };
    expect(await read(CSV.replace(/^.*\n/, '').replace('two espressos, one tea', 'x'), form)).toEqual([
      ['table-4', 'x'],
      ...MENU.slice(1),
    ]);
    expect(await read('9;espresso;2.50\n', { ...form, keyColumn: '2', valueColumn: '3' })).toEqual([
      ['espresso', '2.50'],
    ]);
    expect(await read('article;price\nespresso;2.50\n', { keyColumn: 'Article', valueColumn: 'price' })).toEqual([
      ['espresso', '2.50'],
    ]);
  });
});

test.each([
  [CSV.slice(0, 60), 'ERR_SYNTAX line 3: a quoted field has no closing quote'],
  ['key,value\na,5" pipe\n', 'ERR_SYNTAX line 2: a field contains an unescaped quote'],
  // The parser notices an extra quote at the next one, or at the end.
  ['key,value\na,"b\nc,d\ne,f\n', 'ERR_SYNTAX line 2: a quoted field has no closing quote'],
  ['key,value\na,"b\nc,"d"\n', 'ERR_SYNTAX line 2: a quoted field has no closing quote'],
  ['key,value\na,b,c\n', 'ERR_SYNTAX line 2: it has 3 columns, but the first line has 2'],
  ['key,value\na\n', 'ERR_SYNTAX line 2: it has no value'],
  ['key,value\n,b\n', 'ERR_INVALID_KEY line 2: the key is empty'],
  [
    `key,value\na,${'x'.repeat(2 ** 20 + 1)}\n`,
    'ERR_INVALID_VALUE line 2: the value is 1,048,577 bytes, and the limit is 1,048,576',
  ],
  ['id,name\n1,espresso\n', 'ERR_SYNTAX line 1: no header names the columns "key" and "value": "id,name"'],
  ['key,base64\na,/w=!\n', 'ERR_SYNTAX line 2: its base64 is invalid'],
  ['key,value,until\na,b,tomorrow\n', 'ERR_SYNTAX line 2: "until" is not an RFC 3339 timestamp: "tomorrow"'],
  [cp1252('key,value\na,caf\xe9\n'), 'ERR_SYNTAX line 2: it is not UTF-8'],
  [Buffer.from(CSV, 'utf16le'), 'ERR_SYNTAX line 1: it seems to be UTF-16, but has no byte-order mark'],
  ['{"key":"a"}\n', 'ERR_SYNTAX line 1: it has no value'],
  ['{"key":["a"],"value":12}\n', 'ERR_SYNTAX line 1: key must be a string or a number'],
  ['{"key":"a","base64":12}\n', 'ERR_SYNTAX line 1: base64 must be a string'],
  ['{"key":"a","value":null}\n', 'ERR_SYNTAX line 1: value is null'],
  ['\n{"key":"a","value":"b"\n', 'ERR_SYNTAX line 2: it is not valid JSON'],
  ['[["a","b"]]\n', 'ERR_SYNTAX line 1: it is not a JSON object'],
  ['{"value":"b"}\n', 'ERR_SYNTAX line 1: it has no key'],
])('a parse error is reported with its line: %#', async (file, error) => {
  // 7-byte chunks add nothing for a mebibyte.
  expect((await read(file)).at(-1)).toBe(error);
});

test('the entries before an invalid line are read', async () => {
  expect(await read(cp1252('key,value\na,b\nc,d\ne,\xe9\n'))).toEqual([
    ['a', 'b'],
    ['c', 'd'],
    'ERR_SYNTAX line 4: it is not UTF-8',
  ]);
});

test('the delimiter is not guessed without a header', async () => {
  expect(await read('a;b,c\n', { header: false })).toEqual(['ERR_SYNTAX line 1: cannot detect the column separator']);
  expect(await read('a;b,c\n', { header: false, separator: ';' })).toEqual([['a', 'b,c']]);
});

test('text is escaped so that a spreadsheet does not evaluate it', async () => {
  const form = { format: 'csv', separator: ',' };
  const values = ['=1+1', '-5', '+1.5', '-1+1', "'=1", '@home', "it's"];
  const file = headerText(form) + values.map((value) => entryText(form, 'k', Buffer.from(value))).join('');
  expect(file.match(/(?<=^k,).*(?=,,$)/gm)).toEqual(["'=1+1", '-5', '+1.5', "'-1+1", "''=1", "'@home", "it's"]);
  expect(await read(file)).toEqual(values.map((value) => ['k', value]));
  // An apostrophe in another file is one.
  expect(await read("key,value\nk,'-)\n")).toEqual([['k', "'-)"]]);
});

test('any entries round-trip', async () => {
  const text = fc.string({
    unit: fc.constantFrom(
      'a',
      'é',
      '"',
      ',',
      ';',
      '\t',
      '\n',
      '\r',
      ' ',
      '\u0000',
      '\ufeff',
      '=',
      "'",
      '-',
      '5',
      '@',
      '{',
      '😀',
      '|',
    ),
  });
  const entry = fc.tuple(
    fc.oneof(text, fc.string({ unit: 'binary' })).filter((key) => key !== ''),
    fc.oneof(
      text.map((value) => Buffer.from(value)),
      fc.uint8Array(),
    ),
  );
  const form = fc.record({ format: fc.constantFrom('jsonl', 'csv'), separator: fc.constantFrom(',', ';', '\t', '|') });
  await fc.assert(
    fc.property(
      fc.array(entry, { maxLength: 20 }),
      form,
      fc.integer({ min: 1, max: 50 }),
      async (entries, form, size) => {
        const file = headerText(form) + entries.map(([key, value]) => entryText(form, key, value)).join('');
        const read = [];
        for await (const { key, value } of eachOf(readEntries(inPieces(Buffer.from(file), size), FORM)))
          read.push([key, Buffer.from(value).toString('hex')]);
        expect(read).toEqual(entries.map(([key, value]) => [key, Buffer.from(value).toString('hex')]));
      },
    ),
    cases(500),
  );
});

test('the records before one with a quote too many are read', async () => {
  expect(await read('key,value\na,"1\n2"\nb,2\nc,"3\nd,4\n')).toEqual([
    ['a', '1\n2'],
    ['b', '2'],
    'ERR_SYNTAX line 5: a quoted field has no closing quote',
  ]);
});

describe('named encodings', () => {
  test('code page 949 has all Korean syllables', async () => {
    const file = Buffer.concat([Buffer.from('key,value\r\n1,'), Buffer.from('8c63bee4b2e1', 'hex')]);
    expect(await read(file, { encoding: 'windows-949' })).toEqual([['1', '똠얌꿍']]);
  });

  test('a byte-order mark overrides the name', async () => {
    expect(await read(`\ufeff${CSV}`, { encoding: 'windows-1252' })).toEqual(MENU);
  });

  test.for([
    ['shift_jis', (text) => Buffer.from(text), [0x81, 0x20]],
    ['utf-16le', (text) => Buffer.from(text, 'utf16le'), [0x00, 0xdc]],
    ['utf-16be', utf16be, [0xdc, 0x00]],
  ])('a bad byte in %s names its line, and no part of that line is loaded', async ([encoding, encoded, bad]) => {
    for (const ending of ['\n', '\r\n', '\r'])
      for (let length = 0; length < 16; length++) {
        const before = encoded(['key,value', 'a,1', `b,${'9'.repeat(length)}`].join(ending));
        const file = Buffer.concat([before, Buffer.from(bad), encoded(`${ending}c,3${ending}`)]);
        expect(await read(file, { encoding })).toEqual([['a', '1'], `ERR_SYNTAX line 3: it is not valid ${encoding}`]);
      }
  });
});

test('a long file has the same entries and lines, wherever its batches end', async () => {
  const rows = Array.from({ length: 9000 }, (_, i) => [`k${i}`, `one\r\ntwo ${i}`]);
  const file = `key,value\r\n${rows.map(([key, value]) => `${key},"${value}"\r\n`).join('')}`;
  expect(await read(`${file}a,5" pipe\r\nb,c\r\n`)).toEqual([
    ...rows,
    'ERR_SYNTAX line 18002: a field contains an unescaped quote',
  ]);
  expect(await read(cp1252(`${file}a,"open\r\n\xe9"\r\n`))).toEqual([
    ...rows,
    'ERR_SYNTAX line 18003: it is not UTF-8',
  ]);
});
