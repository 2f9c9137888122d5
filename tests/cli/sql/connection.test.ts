import { expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { SqlConnection } from '../../../src/client/sql/sql-connection.js';
import { SqlError, SqlOutcomeError } from '../../../src/client/sql/sql-error.js';
import { logicError, TAKES_LONGER } from '../../../src/group/machine/sql-values.js';

const RUN = { changes: 1, lastInsertRowid: 1 };
const busy = () => new BaristaError('ERR_OUTCOME', 'the statement is still being carried out');

/** Never replies, and fails when the signal fires. */
const never = (_sql, _params, { signal }) =>
  new Promise((_, reject) => {
    signal.addEventListener('abort', () => reject(new BaristaError('ERR_ABORTED', 'the caller aborted')));
  });

test('a slow write is awaited, and not executed again', async () => {
  let asked = 0;
  const retry = async () => {
    if (++asked < 3) throw busy();
    return RUN;
  };
  const query = async () => {
    throw new SqlOutcomeError(busy(), retry);
  };
  expect(await new SqlConnection({ query }, {}).query('create index i on t(v)')).toMatchObject(RUN);
  expect(asked).toBe(3);
  const lost = new SqlOutcomeError(new BaristaError('ERR_NO_MAJORITY', 'no leader'), retry);
  const failing = new SqlConnection({ query: () => Promise.reject(lost) }, {});
  await expect(failing.query('delete from t')).rejects.toBe(lost);
  expect(asked).toBe(3);
});

test.each([0, 2])('a write whose result is lost after %i retries is reported as applied', async (retries) => {
  let asked = 0;
  const refusal = () =>
    asked < retries ? busy() : new BaristaError('ERR_OUTCOME', 'it was executed', { reason: 'result-lost' });
  const retry = async () => {
    throw ++asked > retries ? new Error('asked again') : refusal();
  };
  const connection = new SqlConnection({ query: () => Promise.reject(new SqlOutcomeError(refusal(), retry)) }, {});
  await expect(connection.query('delete from t returning *')).rejects.toMatchObject({
    reason: 'result-lost',
    message: 'it was executed',
  });
  expect(asked).toBe(retries);
});

test('an SQLite error is sent once, whatever its message says', async () => {
  let sent = 0;
  const query = async () => {
    sent += 1;
    throw new SqlError(logicError(`no such table: ${TAKES_LONGER}`));
  };
  await expect(new SqlConnection({ query }, {}).query('select 1')).rejects.toMatchObject({ code: 'ERR_SQL' });
  expect(sent).toBe(1);
});

test('a slow query is retried with a longer timeout', async () => {
  const times = [];
  const query = async (_sql, _params, { timeoutMs }) => {
    times.push(timeoutMs);
    if (timeoutMs < 20_000) throw busy();
    if (timeoutMs < 40_000) throw new BaristaError('ERR_SQL_BUSY', 'query: not done', { reason: 'still-executing' });
    return { ...RUN, columns: [], rows: [] };
  };
  await new SqlConnection({ query }, {}).query('select 1');
  expect(times).toEqual([10_000, 20_000, 40_000]);

  const locked = new BaristaError('ERR_SQL_BUSY', 'query: database shop is locked');
  await expect(new SqlConnection({ query: () => Promise.reject(locked) }, {}).query('select 1')).rejects.toMatchObject({
    code: 'ERR_SQL_BUSY',
    message: 'database shop is locked',
  });
});

test('a statement in a transaction aborts when the group is unresponsive or the user cancels', async () => {
  const silence = new BaristaError('ERR_NO_MAJORITY', 'the group has no leader in reach');
  let rollbacks = 0;
  const database = {
    query: () => Promise.reject(silence),
    begin: async () => ({
      query: never,
      rollback: async () => {
        rollbacks++;
      },
    }),
  };
  const connection = new SqlConnection(database, { timeoutMs: 10 });
  await connection.query('begin');
  await expect(connection.query('select 1')).rejects.toBe(silence);
  expect([connection.isInTransaction, rollbacks]).toEqual([false, 1]);

  const patient = new SqlConnection(database, {});
  await patient.query('begin');
  const asked = patient.query('select 1');
  patient.interrupt();
  await expect(asked).rejects.toMatchObject({
    code: 'ERR_ABORTED',
    advice: 'Its transaction is rolled back.',
  });
  expect([patient.isInTransaction, rollbacks]).toEqual([false, 2]);

  const alone = new SqlConnection({ query: never }, {});
  const read = alone.query('select 1');
  alone.interrupt();
  await expect(read).rejects.toMatchObject({ code: 'ERR_ABORTED', advice: 'Nothing was changed.' });
});

test('an interrupted query is not reported as a write with unknown outcome', async () => {
  const pieces = async function* () {
    yield { ...RUN, columns: [{ name: 'v', type: null }], rows: [[1n]] };
    throw new BaristaError('ERR_ABORTED', 'the caller aborted');
  };
  const rows = new SqlConnection({ pieces }, {}).pieces('select v from t');
  await rows.next();
  await expect(rows.next()).rejects.toMatchObject({ code: 'ERR_ABORTED', advice: 'There are more rows.' });
});

test('large values are sent as parameters', async () => {
  const sent = [];
  const query = async (text, params) => {
    sent.push([text, params]);
    return { ...RUN, columns: [], rows: [] };
  };
  const long = "it''s ".repeat(200_000);
  const zeros = '00'.repeat(600_000);
  await new SqlConnection({ query }, {}).exec(`insert into t values('a', '${long}', x'${zeros}', "b") -- 'c'\n;`);
  const [[text, [first, second]]] = sent;
  expect(text).toBe(`insert into t values('a', ?, ?, "b") -- 'c'\n;`);
  expect(first === long.replaceAll("''", "'")).toBe(true);
  expect(Buffer.alloc(600_000).equals(second)).toBe(true);
});

test('errors refer to statements, not to the calls that execute them', async () => {
  const failing = (message) => async () => {
    throw new BaristaError('ERR_NO_MAJORITY', message);
  };
  const messageOf = (work) => work.then(() => expect.fail('it did not fail')).catch(({ message }) => message);
  const said = 'the group has no leader in reach';
  const database = {
    query: failing(`query: ${said}`),
    exec: failing(`exec: ${said}`),
    begin: failing(`begin: ${said}`),
    async *pieces() {
      yield* await failing('pieces took more than 5 ms')();
    },
  };
  const connection = new SqlConnection(database, {});
  expect(await messageOf(connection.query('select 1'))).toBe(said);
  expect(await messageOf(connection.exec('delete from t'))).toBe(said);
  expect(await messageOf(connection.query('begin'))).toBe(said);
  expect(await messageOf(connection.pieces('select 1').next())).toBe('the statement took more than 5 ms');
});
