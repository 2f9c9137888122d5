import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, onTestFinished, test } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { SqlState } from '../../../src/group/machine/sql-state.js';
import { encodeFailure, encodeParameters } from '../../../src/group/machine/sql-values.js';
import { MemberDatabase } from '../../../src/group/sqlite/member-database.js';
import { isOfDisk } from '../../../src/group/sqlite/process/disk-fault.js';
import { COPIES_MAX, ServedCopies } from '../../../src/group/sqlite/served-copies.js';

/* A member whose disk is full, with a fake database process. */

const FULL = encodeFailure({ message: 'database or disk is full', errcode: 13, errstr: 'full', offset: 0 });

function folderOfTest() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-full-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

function world({ expected, copySql }) {
  const folder = folderOfTest();
  const processes = [];
  const timers = [];
  const logged = [];
  const told = [];
  const log = { warn: (_, text) => logged.push(text), info: () => undefined };
  const system = {
    clock: { now: () => 0 },
    timers: {
      after: (_ms, work) => {
        timers.push(work);
        return () => undefined;
      },
    },
    start: (_path, _part, events) => {
      const orders = [];
      const report = (done) => events.onReport({ done, changes: [], commits: 0, isTransaction: false });
      const note = { flushed: 0, pages: 0, reached: 0 };
      processes.push({
        end: events.onEnd,
        open: () => report([{ id: 0, answer: Buffer.from(JSON.stringify(note)) }]),
        answer: (answer) => report(orders.splice(0).map(({ id }) => ({ id, answer }))),
      });
      return { send: (order) => orders.push(order), kill: () => events.onEnd('SIGKILL') };
    },
  };
  const host = { sql: new SqlState(), applied: 1, copySql, transferLeadership: () => told.push('hand over') > 0 };
  const database = new MemberDatabase({ name: 'shop', path: join(folder, 'data.db'), host, log, system, expected });
  const passTime = () => {
    for (const work of timers.splice(0)) work();
  };
  return { folder, database, processes, logged, told, passTime };
}

test('a leader whose disk is full lets another member take the changes', async () => {
  const { database, processes, told } = world({ expected: 0 });
  database.lead(1);
  processes[0].open();
  const request = {
    ...{ database: 'shop', kind: 'run', text: 'insert into t values (1)', parameters: encodeParameters([]) },
    ...{ client: 'ana', clientTime: 1, answered: 0, transaction: 0, at: 'current', after: 0, budgetMs: 1_000 },
  };
  const answer = promised((done) => database.write(request, done));
  processes[0].answer(FULL);
  await expect(answer).rejects.toMatchObject({ code: 'ERR_NO_MAJORITY' });
  expect(told).toEqual(['hand over']);
  processes[0].end('a full or broken disk');
  expect(told).toEqual(['hand over', 'hand over']);
});

test('a member whose disk is full forwards a query that needs space', async () => {
  const { database, processes } = world({ expected: 0 });
  processes[0].open();
  const request = {
    ...{ database: 'shop', kind: 'read', text: 'select * from t order by v', parameters: encodeParameters([]) },
    ...{ client: 'ana', clientTime: 1, answered: 0, transaction: 0, at: 'here', after: 0, budgetMs: 1_000 },
  };
  const answer = promised((done) => database.read(request, done));
  processes[1].answer(FULL);
  await expect(answer).rejects.toMatchObject({ code: 'ERR_NO_MAJORITY' });
});

test("a full disk is recognized by SQLite's message, since queries give no error code", () => {
  const db = new DatabaseSync(':memory:');
  db.exec('create table t(v); pragma max_page_count = 3');
  const insert = db.prepare('insert into t values (zeroblob(100000)) returning 1');
  let thrown = null;
  try {
    insert.all();
  } catch (error) {
    thrown = error;
  }
  db.close();
  expect(isOfDisk(thrown)).toBe(true);
  expect(isOfDisk(new Error('no such table: t'))).toBe(false);
});

test('a member without space for a copy requests none until there is space', () => {
  let asked = 0;
  const copySql = (_request, _from, done) => {
    asked += 1;
    done(succeed({ copy: 1, index: 7, length: 2 ** 60, bytes: new Uint8Array(4096), from: 2 }));
  };
  const { folder, processes, logged, passTime } = world({ expected: 7, copySql });
  processes[0].open();
  for (let i = 0; i < 5; i++) passTime();
  expect(asked).toBe(1);
  expect(logged.at(-1)).toMatch(/no room for a copy/);
  expect(readdirSync(folder)).toEqual([]);
});

test('copies for others take no more room than a few databases, and leave no files', async () => {
  // More than one chunk, so that each copy stays in progress.
  const LENGTH = 5_000_000;
  const folder = folderOfTest();
  writeFileSync(join(folder, 'data.db-copy-3'), 'left by a member that was killed');
  const copies = new ServedCopies(join(folder, 'data.db'), { after: () => () => undefined }, (path, done) => {
    writeFileSync(path, 'all rows'.padEnd(LENGTH));
    done(succeed(5));
  });
  const ask = (copy, offset) => promised((done) => copies.answer({ database: 'shop', copy, offset }, done));
  for (let i = 1; i <= COPIES_MAX; i++) expect(await ask(0, 0)).toMatchObject({ copy: i, index: 5, length: LENGTH });
  await expect(ask(0, 0)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  expect(
    Buffer.from((await ask(2, 4)).bytes)
      .toString()
      .trim(),
  ).toBe('rows');
  expect(readdirSync(folder)).toEqual([]);
  copies.close();
});
