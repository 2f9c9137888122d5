import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { decodeAnswer, encodeParameters } from '../../../src/group/machine/sql-values.js';
import { executeCommands } from '../../../src/group/sqlite/process/commands.js';
import { Database } from '../../../src/group/sqlite/process/database.js';
import { readDoubt } from '../../../src/group/sqlite/process/doubt-file.js';
import { decodeSqlCommands, encodeSqlCommands, frameSplitter } from '../../../src/group/sqlite/process/messages.js';

/* The commands of a member, as its database process executes them. */

const LOG_FRAMES = 20;
const FRAME_BYTES = 4_120;

let folder = '';
let opened = [];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-orders-'));
});
afterEach(() => {
  for (const database of opened) database.close();
  opened = [];
  rmSync(folder, { recursive: true });
});

function open(name) {
  const database = Database.open(join(folder, name), { logFrames: LOG_FRAMES, flush: (_, done) => done(null) });
  opened.push(database);
  return database;
}

const statement = { foreignKeys: true, looseQuotes: false, isScript: false, parameters: encodeParameters([]) };
const run = (text, id = 1) => ({ kind: 'run', id, text, ...statement });
const putsOf = ({ changes }) =>
  changes.map((part, i) => ({ kind: 'put', id: 1, isFirst: i === 0, isLast: i === changes.length - 1, changes: part }));

test('the SQLite WAL stays short however small the commits are, even across leader changes', () => {
  const random = seededRandom(1);
  let [leader, follower] = [open('a.db'), open('b.db')];
  follower.execute(putsOf(leader.execute([run('create table t(k integer primary key, v)')])));
  for (let index = 1; index <= 400; index++) {
    const made = leader.execute([run(`insert or replace into t values (${random.below(300)}, hex(randomblob(40)))`)]);
    const taken = follower.execute(putsOf(made));
    expect(taken.done.map(({ answer }) => answer[0])).toEqual([1]);
    if (made.isLogLong) leader.checkpoint(index, (isDone) => expect(isDone).toBe(true));
    if (taken.isLogLong) follower.checkpoint(index, (isDone) => expect(isDone).toBe(true));
    for (const name of ['a', 'b'])
      expect(statSync(join(folder, `${name}.db-wal`)).size).toBeLessThan(3 * LOG_FRAMES * FRAME_BYTES);
    if (random.below(30) === 0) [leader, follower] = [follower, leader];
  }
  const [one, other] = [leader, follower].map((database) => database.execute([{ kind: 'digest', id: 1 }]).done);
  expect(one).toEqual(other);
});

test('a copy is whole after a transaction that overwrote the log and was rolled back', () => {
  const leader = open('a.db');
  leader.execute([run('create table t(v)'), run("insert into t values ('kept')")]);
  leader.checkpoint(1, () => undefined);
  // After a digest no page is in memory.
  leader.execute([{ kind: 'digest', id: 1 }]);
  const path = join(folder, 'copy.db');
  // More pages than SQLite keeps in memory.
  const large = run('insert into t values (zeroblob(20000000))');
  leader.execute([{ ...run(''), kind: 'begin' }, large, { kind: 'rollback', id: 1 }, { kind: 'copy', id: 1, path }]);
  const copy = new DatabaseSync(path);
  expect(copy.prepare('select v from t').all()).toEqual([{ v: 'kept' }]);
  copy.close();
});

test('many statements are reported in two halves, in their order', () => {
  const leader = open('a.db');
  leader.execute([run('create table t(v)')]);
  const reported = (count) => {
    const reports = [];
    const inserts = Array.from({ length: count }, (_, id) => run('insert into t values (1)', id));
    executeCommands(leader, inserts, (report) => reports.push(report));
    return reports.map(({ done }) => done.map(({ answer }) => decodeAnswer(answer, Number).lastInsertRowid));
  };
  const from = (first, count) => Array.from({ length: count }, (_, i) => first + i);
  expect(reported(10)).toEqual([from(1, 10)]);
  expect(reported(101)).toEqual([from(11, 50), from(61, 51)]);
});

test('commands arrive intact, in few frames, however the stream is chunked', () => {
  const put = { kind: 'put', id: 2, isFirst: true, isLast: false, changes: new Uint8Array(5_000_000) };
  const orders = [{ ...run('select "é"'), pieces: '/a' }, put, put, { kind: 'checkpoint', id: 3, index: 7 }, run('x')];
  const stream = Buffer.concat(encodeSqlCommands(orders));
  const frames = frameSplitter();
  const arrived = [];
  for (let at = 0; at < stream.length; at += 65_537) arrived.push(...frames.split(stream.subarray(at, at + 65_537)));
  const told = (order) => ({ ...order, changes: order.changes?.length });
  expect(arrived.map((frame) => decodeSqlCommands(frame).map(told))).toEqual(
    [orders.slice(0, 3), orders.slice(3)].map((some) => some.map(told)),
  );
});

test('a change that does not fit marks the database as in doubt before it can reach the file', () => {
  const [leader, follower] = [open('a.db'), open('b.db')];
  follower.execute(putsOf(leader.execute([run('create table t(v)')])));
  leader.execute([run("insert into t values ('missed')")]);
  const { done } = follower.execute(putsOf(leader.execute([run("insert into t values ('next')")])));
  expect(done[0].answer[0]).toBe(0);
  expect([readDoubt(join(folder, 'a.db')), readDoubt(join(folder, 'b.db'))?.isCertain]).toEqual([null, false]);
});

test('a vacuum returns the space of deleted rows with the checkpoint that it asks for', () => {
  const members = [open('a.db'), open('b.db')];
  const [leader, follower] = members;
  const texts = ['create table t(v)', 'insert into t values (randomblob(100000))', 'delete from t', 'vacuum'];
  for (const [i, text] of texts.entries()) {
    const made = leader.execute([run(text)]);
    const reports = [made, follower.execute(putsOf(made))];
    for (const [n, { isLogLong }] of reports.entries()) if (isLogLong) members[n].checkpoint(i + 1, () => undefined);
  }
  const sizes = ['a.db', 'a.db-wal', 'b.db', 'b.db-wal'].map((name) => statSync(join(folder, name)).size);
  expect(sizes).toEqual([8_192, 0, 8_192, 0]);
  expect(members.map(({ state }) => state.isLogLong)).toEqual([false, false]);
});
