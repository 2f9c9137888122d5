import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { SILENT_LOG } from '../../../src/base/log.js';
import { fail, promised, succeed } from '../../../src/base/outcome.js';
import { SqlState } from '../../../src/group/machine/sql-state.js';
import { decodeAnswer, encodeParameters, NO_ANSWER } from '../../../src/group/machine/sql-values.js';
import { MemberDatabase } from '../../../src/group/sqlite/member-database.js';
import { REAL_SYSTEM } from '../../../src/group/sqlite/system.js';

/* A leader's database, whose group commits when the test says so. */

let folder = '';
let parts = null;
let database = null;
/** Changes that wait for the group. */
let proposed = [];
let index = 1;
/** All that the group remembers. */
let state = null;
/** The error with which the log refuses changes at once; null if it takes them. */
let refusal = null;

const agree = () => {
  for (const { commit, done } of proposed.splice(0)) {
    index += 1;
    state.apply(index, commit);
    database.apply(index, 1, commit);
    done(succeed(index));
  }
};

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-slow-'));
  proposed = [];
  index = 1;
  refusal = null;
  state = new SqlState();
  const host = {
    commit: (commit, done) => (refusal === null ? proposed.push({ commit, done }) : done(fail(refusal))),
    confirm: (_, done) => done(succeed(index)),
    waitForApplied: (_, done) => done(succeed(undefined)),
    sql: state,
    applied: 1,
  };
  parts = {
    name: 'shop',
    path: join(folder, 'data.db'),
    host,
    log: SILENT_LOG,
    system: REAL_SYSTEM,
    expected: 0,
  };
  database = new MemberDatabase(parts);
  database.lead(1);
});

afterEach(async () => {
  await new Promise((resolve) => database.close(resolve));
  rmSync(folder, { recursive: true, force: true });
});

let clientTime = 0;
const request = (text, more = {}) => ({
  database: 'shop',
  kind: 'run',
  text,
  parameters: encodeParameters([]),
  client: 'ana',
  clientTime: ++clientTime,
  answered: 0,
  transaction: 0,
  at: 'current',
  after: 0,
  foreignKeys: true,
  looseQuotes: false,
  budgetMs: 20_000,
  ...more,
});
const write = async (asked) => decodeAnswer((await promised((done) => database.write(asked, done))).answer, Number);
const until = async (isSo) => {
  while (!isSo()) await new Promise((resolve) => setTimeout(resolve, 5));
};

async function agreed(asked) {
  const answer = write(asked);
  await until(() => proposed.length > 0);
  agree();
  return answer;
}

test('a request that is retried before it is committed is applied once', async () => {
  await agreed(request('create table t(v)'));
  const insert = request('insert into t values (1)', { budgetMs: 300 });
  await expect(write(insert)).rejects.toMatchObject({ code: 'ERR_OUTCOME' });
  const again = write({ ...insert, budgetMs: 20_000 });
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(proposed).toHaveLength(1);
  agree();
  expect((await again).changes).toBe(1);
  expect((await write(request('select count(*) from t'))).rows).toEqual([[1]]);
});

const LARGE = "insert into t values (1) returning printf('%020000d', v)";

test('a write that commits between two attempts returns its rows, also if they are too large for the log', async () => {
  await agreed(request('create table t(v)'));
  const insert = request(LARGE, { budgetMs: 1 });
  await expect(write(insert)).rejects.toMatchObject({ code: 'ERR_OUTCOME' });
  await until(() => proposed.length > 0);
  agree();
  expect((await write({ ...insert, isAgain: true })).rows).toEqual([['1'.padStart(20_000, '0')]]);
  expect((await write(request('select count(*) from t'))).rows).toEqual([[1]]);
});

test('a retry after a large result was sent learns that the write was applied', async () => {
  await agreed(request('create table t(v)'));
  const insert = request(LARGE);
  await agreed(insert);
  await expect(write({ ...insert, isAgain: true })).rejects.toMatchObject({ reason: 'result-lost' });
  expect((await write(request('select count(*) from t'))).rows).toEqual([[1]]);
});

test('a delayed statement of a transaction is not executed once its client has moved on', async () => {
  await agreed(request('create table t(v)'));
  const begin = request('', { kind: 'begin' });
  await write(begin);
  const transaction = begin.clientTime;
  const delayed = request('insert into t values (1)', { transaction });
  const count = (more) => write(request('select count(*) from t', { transaction, ...more }));
  await count({ answered: delayed.clientTime + 1 });
  await expect(write(delayed)).rejects.toMatchObject({ code: 'ERR_OUTCOME' });
  // The retried commit of another client says nothing about this transaction.
  const other = { client: 'ben', kind: 'commit', transaction: 1, isAgain: true, answered: 1e6, budgetMs: 50 };
  await write(request('', other)).catch(() => undefined);
  expect((await count()).rows).toEqual([[0]]);
});

test('a retried commit finds the first one', async () => {
  await agreed(request('create table t(v)'));
  const begin = request('', { kind: 'begin' });
  await write(begin);
  const transaction = begin.clientTime;
  await write(request('insert into t values (1)', { transaction }));
  const commit = request('', { kind: 'commit', transaction, budgetMs: 300 });
  await expect(write(commit)).rejects.toMatchObject({ code: 'ERR_OUTCOME' });
  const again = write({ ...commit, budgetMs: 20_000 });
  agree();
  expect((await again).failure).toBeNull();
  await expect(write(request('select 1', { transaction }))).rejects.toMatchObject({ code: 'ERR_TRANSACTION' });
});

test('a commit that was sent to another leader before has the outcome that comes first in the log', async () => {
  const commit = (isAgain) => request('', { kind: 'commit', transaction: 77, isAgain });
  await expect(write(commit(false))).rejects.toMatchObject({ code: 'ERR_TRANSACTION' });
  const [lost, made] = [commit(true), commit(true)];
  let isAnswered = false;
  const answers = Promise.allSettled([write(lost), write(made)]).finally(() => {
    isAnswered = true;
  });
  await until(() => proposed.length === 2 || isAnswered);
  expect(isAnswered).toBe(false);
  // The other leader's entry was in flight.
  const { client, clientTime } = made;
  const outcomes = [{ client, clientTime, answered: 0, answer: NO_ANSWER }];
  state.apply(1, { database: 'shop', isFirst: true, isLast: true, outcomes, changes: new Uint8Array() });
  agree();
  const [first, second] = await answers;
  expect(first.reason).toMatchObject({ code: 'ERR_TRANSACTION' });
  expect(second.value.failure).toBeNull();
  await expect(write(lost)).rejects.toMatchObject({ code: 'ERR_TRANSACTION' });
});

test('a transaction that is rolled back while its statement runs ends no other', async () => {
  await agreed(request('create table t(v)'));
  const [first, second] = [request('', { kind: 'begin' }), request('', { kind: 'begin' })];
  await write(first);
  const within = { transaction: first.clientTime };
  const answers = [request('insert into t values (1)', within), request('', { kind: 'rollback', ...within }), second];
  await Promise.all(answers.map(write));
  const third = request('', { kind: 'begin', budgetMs: 300 });
  await expect(write(third)).rejects.toMatchObject({ code: 'ERR_SQL_BUSY' });
  const commit = request('', { kind: 'commit', transaction: second.clientTime });
  expect((await write(commit)).failure).toBeNull();
});

test('no change, or error that depends on one, is returned before it is committed', async () => {
  await agreed(request('create table t(v unique)'));
  const heard = [];
  const first = write(request('insert into t values (7)')).then(() => heard.push('first'));
  const second = write(request('insert into t values (7)')).then(({ failure }) => heard.push(failure?.message));
  const read = promised((done) => database.read(request('select * from t'), done)).then(() => heard.push('read'));
  await until(() => proposed.length > 0);
  await new Promise((resolve) => setTimeout(resolve, 500));
  expect(heard).toEqual([]);
  agree();
  await Promise.all([first, second, read]);
  expect(heard).toContain('UNIQUE constraint failed: t.v');
});

/** Counts the rows once the database has restarted. */
async function count() {
  for (;;) {
    const answer = await write(request('select count(*) from t')).catch(() => null);
    if (answer !== null) return answer.rows;
  }
}

test('a deposed leader rolls back uncommitted changes', async () => {
  await agreed(request('create table t(v)'));
  const lost = write(request('insert into t values (1)'));
  await until(() => proposed.length > 0);
  const [{ done }] = proposed.splice(0);
  database.lead(null);
  done({ ok: false, error: new Error('deposed') });
  await expect(lost).rejects.toThrow();
  database.lead(2);
  expect(await count()).toEqual([[0]]);
});

test('a leader that needs a copy of the database transfers leadership', async () => {
  let isAsked = false;
  parts.host.copySql = () => {
    isAsked = true;
  };
  parts.host.transferLeadership = () => handedOver.push(isAsked);
  const handedOver = [];
  database.expect(50);
  await until(() => isAsked);
  expect(handedOver).toEqual([false]);
  database.lead(null);
  database.lead(2);
  expect(handedOver).toEqual([false, true]);
});

test('a change that the log refuses at once was not made', async () => {
  await agreed(request('create table t(v)'));
  refusal = new BaristaError('ERR_NO_MAJORITY', 'the leader hands over');
  await expect(write(request('insert into t values (1)'))).rejects.toMatchObject({ code: 'ERR_NO_MAJORITY' });
  refusal = null;
  expect(await count()).toEqual([[0]]);
});
