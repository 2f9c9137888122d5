import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { fail, succeed } from '../../../src/base/outcome.js';
import { openGroup } from '../../../src/client/group/group-session.js';
import { LocalRoute } from '../../../src/client/session/local-route.js';
import { SqlClient } from '../../../src/client/sql/sql-client.js';
import { readDatabaseChunks } from '../../../src/client/sql/sql-files.js';
import { NO_GROUP } from '../../../src/group/host/calls.js';
import { encodeAnswer, NO_ANSWER, TAKES_LONGER } from '../../../src/group/machine/sql-values.js';

/* Calls on whole databases, which may take an hour, when no member serves them. */

const folder = mkdtempSync(join(tmpdir(), 'barista-reach-'));
afterAll(() => rmSync(folder, { recursive: true }));

const databaseOf = (answers) => new SqlClient(new LocalRoute('cluster', null, { ...NO_GROUP, ...answers }), 'shop');
const refusing = (code, message) => (_, done) => done(fail(new BaristaError(code, message)));

test('calls with a one-hour timeout fail fast if no member hosts databases', async () => {
  const database = databaseOf({});
  for (const call of [
    () => database.check(),
    () => database.restore(join(folder, 'none.db')),
    () => database.backup(join(folder, 'copy.db')),
    () => database.run('delete from orders', [], { timeoutMs: 3_600_000 }),
  ]) {
    await expect(call()).rejects.toMatchObject({ code: 'ERR_GROUP' });
  }
  expect(readdirSync(folder)).toEqual([]);
});

test('a check and a restore fail fast without a quorum', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const database = databaseOf({ sql: refusing('ERR_NO_MAJORITY', 'the group has no leader in reach') });
  const codes = [];
  for (const call of [database.check(), database.restore(join(folder, 'none.db'))]) {
    call.catch(({ code }) => codes.push(code));
  }
  await vi.advanceTimersByTimeAsync(15_000);
  expect(codes).toEqual(['ERR_NO_MAJORITY', 'ERR_NO_MAJORITY']);
});

test('a transaction that could not begin is reported as definitely not applied', async () => {
  const database = databaseOf({ sql: refusing('ERR_NO_MAJORITY', 'the group has no leader in reach') });
  const refused = database.transaction(() => expect.fail('it has begun'), { timeoutMs: 200 });
  const nothing = { code: 'ERR_NO_MAJORITY', advice: expect.stringContaining('Nothing was changed.') };
  await expect(refused).rejects.toMatchObject(nothing);
  await expect(database.all('select 1', [], { timeoutMs: 200 })).rejects.toMatchObject(nothing);
  await expect(database.run('delete from orders', [], { timeoutMs: 200 })).rejects.toMatchObject({
    code: 'ERR_OUTCOME',
  });
});

test('a change whose reply was lost gets its result and rows on retry', async () => {
  const columns = [{ name: 'id', type: 'INTEGER' }];
  const answer = encodeAnswer(columns, [[7n]], () => ({ changes: 1, lastInsertRowid: 7 }), 1024);
  const requests = [];
  const sql = (request, done) => {
    requests.push(request);
    if (requests.length > 1) done(succeed({ index: 1, answer }));
  };
  const lost = await databaseOf({ sql })
    .all('insert into orders default values returning id', [], { timeoutMs: 200 })
    .catch((error) => error);
  expect(lost.code).toBe('ERR_OUTCOME');
  expect(await lost.retry()).toEqual({ changes: 1, lastInsertRowid: 7, columns, rows: [[7]] });
  const [first, second] = requests.map(({ client, clientTime }) => ({ client, clientTime }));
  expect(second).toEqual(first);
});

test('a transaction that its leader loses is retried up to its limit', async () => {
  const kinds = [];
  let losses = 0;
  const sql = ({ kind }, done) => {
    kinds.push(kind);
    const isLost = kind === 'run' && losses-- > 0;
    if (isLost) refusing('ERR_TRANSACTION', 'the transaction is not open any more')(null, done);
    else done(succeed({ index: 1, answer: NO_ANSWER }));
  };
  let works = 0;
  const work = async (tx) => {
    await tx.run('delete from orders');
    return ++works;
  };
  losses = 2;
  expect(await databaseOf({ sql }).transaction(work, { tries: 3 })).toBe(1);
  const lost = ['begin', 'run', 'rollback'];
  expect(kinds).toEqual([...lost, ...lost, 'begin', 'run', 'commit']);
  for (const options of [{ tries: 2 }, {}]) {
    losses = 2;
    await expect(databaseOf({ sql }).transaction(work, options)).rejects.toMatchObject({ code: 'ERR_TRANSACTION' });
  }
  const wrong = () => Promise.reject(new Error('out of stock'));
  kinds.length = 0;
  await expect(databaseOf({ sql }).transaction(wrong, { tries: 3 })).rejects.toThrow('out of stock');
  expect(kinds).toEqual(['begin', 'rollback']);
  await expect(databaseOf({ sql }).transaction(work, { tries: 0 })).rejects.toMatchObject({ code: 'ERR_OPTION' });
});

test('a write through one database handle is required by reads through another', async () => {
  const asked = [];
  const sql = ({ after }, done) => {
    asked.push(after);
    done(succeed({ index: 7, answer: NO_ANSWER }));
  };
  const group = openGroup(new LocalRoute('cluster', null, { ...NO_GROUP, sql }));
  await group.sql('shop').run('delete from orders');
  await group.sql('shop').all('select * from orders', [], { read: 'here' });
  await group.sql('other').all('select * from orders', [], { read: 'here' });
  expect(asked).toEqual([0, 7, 0]);
});

test('a restore names the folder that has no room for it', async () => {
  const { exec } = DatabaseSync.prototype;
  const full = vi.spyOn(DatabaseSync.prototype, 'exec').mockImplementation(function (text) {
    if (text.startsWith('vacuum')) throw Object.assign(new Error('database or disk is full'), { errcode: 13 });
    return exec.call(this, text);
  });
  onTestFinished(() => full.mockRestore());
  const path = join(folder, 'large.db');
  const source = new DatabaseSync(path);
  source.exec('create table orders (what)');
  source.close();
  onTestFinished(() => rmSync(path));
  await expect(readDatabaseChunks(path, expect.fail)).rejects.toMatchObject({
    code: 'ERR_OUTPUT',
    message: `${tmpdir()} has no space for a copy of ${path}`,
  });
});

test('a query after a comment is read from the requested member', async () => {
  const kinds = [];
  const sql = ({ kind, at }, done) => {
    kinds.push([kind, at]);
    done(succeed({ index: 1, answer: NO_ANSWER }));
  };
  const database = databaseOf({ sql });
  for (const text of ['select 1', '/* a report */\n-- of today\n select 1', ';;WITH a AS (select 1) select * from a']) {
    await database.all(text, [], { read: 'here' });
  }
  expect(kinds).toEqual(Array(3).fill(['read', 'here']));
});

test('a query that takes too long says so, also if the last answer does not come in time', async () => {
  let asked = 0;
  const sql = (_, done) => {
    if (++asked === 1) refusing('ERR_SQL_BUSY', TAKES_LONGER)(null, done);
  };
  await expect(databaseOf({ sql }).all('select 1', [], { timeoutMs: 300 })).rejects.toMatchObject({
    code: 'ERR_SQL_BUSY',
    message: `all: ${TAKES_LONGER}`,
  });
  expect(asked).toBe(2);
});

test('a backup restarts when its member has yet to open the database, or is lost', async () => {
  const whole = Buffer.from('the whole database');
  const asked = [];
  const answers = [
    refusing('ERR_NO_MAJORITY', 'the database begins anew'),
    (_, done) => done(succeed({ copy: 1, index: 1, length: 40, bytes: Buffer.from('a longer one') })),
    refusing('ERR_SNAPSHOT', 'that copy is gone'),
    (_, done) => done(succeed({ copy: 2, index: 1, length: whole.length, bytes: whole.subarray(0, 9) })),
    (_, done) => done(succeed({ copy: 2, index: 1, length: whole.length, bytes: whole.subarray(9) })),
  ];
  const copySql = ({ copy, offset }, done) => {
    asked.push([copy, offset]);
    answers.shift()(null, done);
  };
  const path = join(folder, 'copy.db');
  await databaseOf({ copySql }).backup(path);
  expect(readFileSync(path, 'utf8')).toBe('the whole database');
  expect(asked).toEqual([
    [0, 0],
    [0, 0],
    [1, 12],
    [0, 0],
    [2, 9],
  ]);
  expect(readdirSync(folder)).toEqual(['copy.db']);
});

test('two backups to one file do not write over each other', async () => {
  let copies = 0;
  const lengths = [0, 30, 20];
  const copySql = ({ copy }, done) => {
    const from = copy === 0 ? ++copies : copy;
    const bytes = Buffer.from(`${from}`.repeat(10));
    setTimeout(done, 5 * from, succeed({ copy: from, index: 1, length: lengths[from], bytes }));
  };
  const database = databaseOf({ copySql });
  const path = join(folder, 'twice.db');
  await Promise.all([database.backup(path), database.backup(path)]);
  expect(['1'.repeat(30), '2'.repeat(20)]).toContain(readFileSync(path, 'utf8'));
  expect(readdirSync(folder)).toEqual(['copy.db', 'twice.db']);
});
