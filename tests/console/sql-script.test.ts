import { expect, test } from 'vitest';
import { scriptOf } from '../../src/cli/console/sql-script.js';

test.for([
  ['vacuum', 1, null],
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
])('%s is refused before anything runs', ([text, message]) => {
  expect(() => scriptOf(text)).toThrow(message);
});
