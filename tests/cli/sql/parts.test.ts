import { expect, test } from 'vitest';
import { partsOf } from '../../../src/cli/sql/parts.js';

async function parts(...chunks) {
  const found = [];
  const given = (async function* () {
    for (const chunk of chunks) yield Buffer.from(chunk);
  })();
  for await (const some of partsOf(given)) found.push(...some);
  return found.map(({ text, line, isCommand }) => (isCommand ? [line, text, 'command'] : [line, text]));
}

const DUMP = `PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
-- two; tables
CREATE TABLE a(v text);
INSERT INTO a VALUES('x;
y');
CREATE TRIGGER g AFTER INSERT ON a BEGIN
  DELETE FROM a; END;
COMMIT;
`;
const PARTS = [
  [1, 'PRAGMA foreign_keys=OFF;'],
  [2, 'BEGIN TRANSACTION;'],
  [4, 'CREATE TABLE a(v text);'],
  [5, "INSERT INTO a VALUES('x;\ny');"],
  [7, 'CREATE TRIGGER g AFTER INSERT ON a BEGIN\n  DELETE FROM a; END;'],
  [9, 'COMMIT;'],
];

test('input is split into statements, however it is chunked', async () => {
  expect(await parts(DUMP)).toEqual(PARTS);
  expect(await parts(...DUMP)).toEqual(PARTS);
  expect(await parts(DUMP.slice(0, -2))).toEqual([...PARTS.slice(0, -1), [9, 'COMMIT']]);
  expect(await parts('')).toEqual([]);
  expect(await parts('\n-- nothing\n')).toEqual([]);
});

test('common encodings are read', async () => {
  const utf16 = Buffer.from(`\ufeff${DUMP}`, 'utf16le');
  for (const saved of [`\ufeff${DUMP}`, utf16, Buffer.from(utf16).swap16()]) expect(await parts(saved)).toEqual(PARTS);
  const windows = (await parts(DUMP.replaceAll('\n', '\r\n'))).map(([line, text]) => [line, text.replaceAll('\r', '')]);
  expect(windows).toEqual(PARTS);
});

test.for(['-- all\rselect 1;', 'select 1;\n-- all\rselect 2;\nselect 3;', '/* of old */ -- all\rselect 1'])(
  'what a comment would hide is refused: %j',
  async (text) => {
    await expect(parts(text)).rejects.toMatchObject({
      code: 'ERR_SYNTAX',
      message: expect.stringContaining('comment'),
    });
  },
);

test('carriage returns alone are spaces elsewhere', async () => {
  const text = "select\r1; /* a -- b\rc */ select 2;\r-- all\r\n\rinsert into a values('-- x\ry');";
  expect(await parts(text)).toEqual([
    [1, 'select\r1;'],
    [1, 'select 2;'],
    [2, "insert into a values('-- x\ry');"],
  ]);
});

test('commands must be on their own lines', async () => {
  expect(await parts(".mode csv\n.read it's.sql\nselect 1;\n  .tables\nselect .5;\n.quit")).toEqual([
    [1, '.mode csv', 'command'],
    [2, ".read it's.sql", 'command'],
    [3, 'select 1;'],
    [4, '.tables', 'command'],
    [5, 'select .5;'],
    [6, '.quit', 'command'],
  ]);
});

test('a value of many megabytes takes linear time', async () => {
  const piece = 'x'.repeat(64 * 1024);
  const [[line, text], last] = await parts("insert into a values('", ...Array(800).fill(piece), "');\nselect 1;");
  expect([line, text.length, last]).toEqual([1, 800 * piece.length + 25, [2, 'select 1;']]);
});

test('binary input is refused by name', async () => {
  await expect(parts('SQLite format 3\0\u0010')).rejects.toThrow('it is an SQLite database, not an SQL script');
  await expect(parts('select 1;\nselect\n', Buffer.from('2,\n\xe9 ', 'latin1'))).rejects.toThrow('line 4 is not UTF-8');
  await expect(parts(Buffer.from('1f8b0800', 'hex'))).rejects.toThrow('it is compressed with gzip');
});
