import { expect, test } from 'vitest';
import { selectHostRules, trustsEveryRule } from '../../../src/group/postgres/server/access-rules.js';

const FILE = '/etc/rules/office.conf';
const rule = (line, method) => ({ file: FILE, line, type: 'host', method, error: null });
const select = (text, ...rules) => selectHostRules(rules, new Map([[FILE, text]]));

test('a method that is not known to require credentials is ignored', () => {
  const rules = [rule(1, 'future'), rule(2, 'md5')];
  expect(select('host all all all future\nhost all all all md5', ...rules)).toEqual({
    lines: ['host all all all md5 '],
    ignored: [rules[0]],
    unclear: null,
  });
});

test.each([
  'host all all all trust',
  'host all md5 all trust',
  'host all all all trust # md5',
  'host all all all @method',
  'host all all all \0 md5',
  '',
])('nothing is selected from the line on that reads %j, though PostgreSQL read md5', (line) => {
  const rules = [rule(1, 'reject'), rule(2, 'md5'), rule(3, 'md5')];
  expect(select(`host all ann all reject\n${line}\nhost all all all md5\n`, ...rules)).toEqual({
    lines: ['host all ann all reject '],
    ignored: [],
    unclear: rules[1],
  });
});

test('a copy is one line, and names the same files', () => {
  const text = 'host @dbs,"@quoted" \\\r\n @/etc/users,@"a b" all md5 # @not \\\\\n\nhost all all all reject';
  expect(select(text, rule(1, 'md5'), rule(4, 'reject')).lines).toEqual([
    'host @"/etc/rules/dbs","@quoted"  @/etc/users,@"/etc/rules/a b" all md5 # @not \\ ',
    'host all all all reject ',
  ]);
});

test.each([
  ['local all all trust\r\nhost all all ::1/128 "trust" # md5\n', true],
  ['local all all \\\n  trust\n', true],
  ['local all all trust\nhost all all all md5 # was trust\n', false],
  ['local all all trust\nhost all all all \\\n md5\n', false],
  ['local all all trust\ninclude trust\n', false],
  ['# local all all trust\n', false],
])('an adopted database with the rules %j trusted every client: %s', (text, isTrusting) => {
  expect(trustsEveryRule(text)).toBe(isTrusting);
});
