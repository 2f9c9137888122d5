import { expect, test } from 'vitest';
import { isPlainSelect } from '../../../src/gateways/barista-sql/plain-select.js';

test.each([
  'select 1',
  ' SELECT count(*), max(a) from t where (a in (1, 2)) and lower(b) = $1; ',
  "select a from t join u using (a) where b like 'x%' order by a limit 5",
  'select * from (select 1) as x where exists (select from t)',
])('%s only reads', (text) => {
  expect(isPlainSelect(text)).toBe(true);
});

test.each([
  'insert into t values (1)',
  'select 1; delete from t',
  'select register(1)',
  'select my.count(1)',
  'select "count"(1)',
  'select öcount(1)',
  'select register/* */(1)',
  'select register -- \n (1)',
  "select nextval('s')",
  'with x as (delete from t returning a) select * from x',
  'selection',
  '',
])('%s may do more than read', (text) => {
  expect(isPlainSelect(text)).toBe(false);
});
