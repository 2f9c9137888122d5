import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { openReplica } from '../../../src/server/library.js';
import { run } from '../running.js';

test.each([
  [
    ['select 1'],
    'barista: ERR_OPTION: "select 1" is not a valid database name\n  Pass statements with -c: barista sql -c TEXT\n',
  ],
  [
    ['package.json'],
    'barista: ERR_OPTION: package.json is a file, not a database of the group\n  Specify the database first: barista sql DATABASE package.json\n',
  ],
  [
    ['shop', 'dump.sql', '-c', 'select 1'],
    'barista: ERR_OPTION: sql takes FILE or --command, but not both\n  Remove one of them, or put .read dump.sql on the first line of --command.\n',
  ],
  [
    ['shop', 'orders.csv'],
    'barista: ERR_OPTION: orders.csv contains rows, not SQL statements\n  To import its rows into a table: barista sql shop -c ".import orders.csv TABLE"\n',
  ],
  [
    ['shop', '-csv', '-c', 'select 1'],
    'barista: ERR_OPTION: sql has no option -csv\n  Set the output mode with --mode, and pass statements with -c.\n',
  ],
])('sql %j is refused before any request is sent', async (words, error) => {
  expect(await run(['sql', ...words, '--at', '127.0.0.1:1'])).toEqual({ status: 2, out: '', error });
});

test('SQL may be given in place of a file, as with sqlite3', async () => {
  const replica = await openReplica({ id: 'a', listen: 0, group: 'shop', sql: true });
  onTestFinished(() => replica.close());
  const at = `127.0.0.1:${replica.address.port}`;
  const client = await connect({ endpoints: [at] });
  await client.initGroup();
  await client.close();
  const answers = [];
  for (const words of [
    ['create table orders(id integer primary key, what); insert into orders(what) values (null)'],
    ['SELECT * FROM orders', '--json'],
    ['/* all */ select * from orders', '--csv'],
    ['.tables'],
    ['values (1)', '--csv', '--mode', 'tabs'],
  ]) {
    answers.push(await run(['sql', 'shop', ...words, '--at', at]));
  }
  const outputs = ['', '[{"id":1,"what":null}]\n', 'id,what\n1,\n', 'orders\n', '1\n'];
  expect(answers).toEqual(outputs.map((out) => ({ status: 0, out, error: '' })));
  const { error } = await run(['sql', 'shop', 'selection.sql', '--at', at]);
  expect(error).toContain('cannot read selection.sql: no such file or directory');
});
