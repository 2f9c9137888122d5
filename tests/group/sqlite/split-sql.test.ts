import { expect, test } from 'vitest';
import { splitSql } from '../../../src/group/machine/split-sql.js';

const texts = (text: string) => splitSql(text).map((part) => part.text);

test('a script is split at the semicolons that end its statements', () => {
  expect(splitSql(' select 1;\n-- two; of them\nselect 2')).toEqual([
    { text: 'select 1;', offset: 1, isComplete: true },
    { text: 'select 2', offset: 27, isComplete: false },
  ]);
  expect(texts('')).toEqual([]);
  expect(texts('  -- nothing;\n/* nor; here */ ')).toEqual([]);
  expect(texts(';; select 1;; -- one\n ;select 2;')).toEqual(['select 1;', 'select 2;']);
});

test('semicolons in quotations and comments end nothing', () => {
  for (const quoted of ["';'", "'it''s; '", '";"', '`;`', '[a;b]', '/* ; */', '--;\n']) {
    const first = `select ${quoted} x;`;
    expect(texts(`${first} select 2;`)).toEqual([first, 'select 2;']);
  }
  expect(splitSql("select 'open; select 2;")).toEqual([
    { text: "select 'open; select 2;", offset: 0, isComplete: false },
  ]);
});

test('a trigger ends at the semicolon after its END', () => {
  const body = 'after insert on t begin update t set v = case when v then 1 else 2 end; delete from u; end;';
  for (const head of ['create trigger g', 'CREATE TEMP TRIGGER g', 'explain query plan create /* a */ trigger g']) {
    expect(texts(`${head} ${body} select 1;`)).toEqual([`${head} ${body}`, 'select 1;']);
  }
  expect(texts('create table trigger_end(v); select 1;')).toHaveLength(2);
  expect(splitSql('create trigger g after insert on t begin delete from u; end')[0]?.isComplete).toBe(false);
});

test('a long dump is split in one pass', () => {
  const line = "insert into t values(1,'it''s; fine');\n-- a comment; with a semicolon\n";
  expect(splitSql(line.repeat(100_000))).toHaveLength(100_000);
});
