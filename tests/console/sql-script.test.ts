import { expect, test } from 'vitest';
import { scriptOf } from '../../src/cli/console/sql-script.js';
import { csvOf } from '../../src/cli/console/sql-table.js';

test.for([
  ['vacuum', 1, null],
  [`select '?', ":a", [@b], a$b, j ->> '$.c' from t -- why?\n/* :d`, 1, null],
  ['savepoint a', 1, 'commit'],
  ["select 'commit;'; -- rollback;\nselect 2", 2, 'commit'],
  ['BEGIN /* now */ IMMEDIATE TRANSACTION; delete from a; END; begin; delete from b; commit', 2, 'commit'],
  ['begin; savepoint a; delete from a; rollback to a; commit', 3, 'commit'],
  ['begin; delete from a; rollback', 1, 'rollback'],
  ['pragma foreign_keys = "off"; begin; drop table a; drop table b; commit; pragma foreign_keys = on', 2, 'commit'],
])('%s', ([text, statements, end]) => {
  const script = scriptOf(text);
  expect([script.statements.length, script.end]).toEqual([statements, end]);
});

test.for([
  ['-- nothing', /no statement/],
  ['commit', /no statement/],
  ['begin; delete from a', /no commit/],
  ['begin\ndelete from a; commit', /line 1: syntax error/],
  ['begin;\nbegin; select 1; commit', /line 2: .* already begun/],
  ['begin; delete from a; rollback;\n\ndelete from b', /line 3: .* follows the rollback/],
  ['begin; delete from a; commit; begin; delete from b; rollback', /earlier commit/],
  ['delete from a; pragma foreign_keys = off; drop table b', /cannot be turned off/],
  ['update t set price = :price', /line 1: the parameter :price has no value/],
  ['select 1;\ndelete from t where a is ?', /line 2: the parameter \? /],
  ['select ?12', /parameter \?12 /],
  ['select 1 limit@é', /parameter @é /],
  ['insert into t values ($a)', /parameter \$a /],
])('%s is refused before anything runs', ([text, message]) => {
  expect(() => scriptOf(text)).toThrow(message);
});

test.for([
  ['select * from t', true],
  ['begin; select * from t; with u as (select 1) select * from u; commit', true],
  ['select * from t; delete from t', false],
  ["update t set v = 'new'; select * from t; rollback", false],
  ['select * from t; with u as (select 1) replace into t select * from u', false],
  ['create temp table t (a); select * from t', false],
])('an export may repeat a query of %s: %s', ([text, isRepeatable]) => {
  expect(scriptOf(text).isRepeatable).toBe(isRepeatable);
});

test.for([
  [' =1+1', `' =1+1`],
  ['\n=1+1', `"'\n=1+1"`],
  ['\u00a0@a', `'\u00a0@a`],
  ['＝1+1', "'＝1+1"],
  ['\t=1', `'\t=1`],
  ['a=1', 'a=1'],
  [1, '1.0'],
  [1e21, '1e+21'],
  [1n, '1'],
])('the CSV field of %o is %o', async ([value, field]) => {
  expect((await csvOf([{ columns: [{ name: 'a' }], rows: [[value]] }])).split('\r\n')[1]).toBe(field);
});
