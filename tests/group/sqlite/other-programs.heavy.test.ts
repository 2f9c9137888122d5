import { copyFileSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { decodeAnswer, encodeParameters } from '../../../src/group/machine/sql-values.js';
import { DamagedFile } from '../../../src/group/sqlite/process/damage.js';
import { Database } from '../../../src/group/sqlite/process/database.js';
import { OWN_DAMAGE } from '../../../src/group/sqlite/process/messages.js';
import { decodeDigest } from '../../../src/group/sqlite/process/table-digests.js';
import { searchLength } from '../../support/length.js';

/* A member's files after another program, or the disk, has changed them. */

const SEEDS = searchLength('BARISTA_CHECKPOINTS', 8, 300);

function files() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-others-'));
  const opened = [];
  onTestFinished(() => {
    for (const database of opened) database.close();
    rmSync(folder, { recursive: true });
  });
  const path = (name) => join(folder, name);
  const open = (name) => opened[opened.push(Database.open(path(name), { flush: (_, done) => done(null) })) - 1];
  /** Copies the files as a crash leaves them, a while after the last checkpoint. */
  const crash = (from, to) => {
    for (const end of ['', '-wal', '-note', '-sums']) copyFileSync(path(from + end), path(to + end));
    utimesSync(path(to), 1_000, 1_000);
    utimesSync(path(`${to}-note`), 2_000, 2_000);
  };
  return { path, open, crash };
}

const statement = { foreignKeys: true, looseQuotes: false, isScript: true, parameters: encodeParameters([]) };
const run = (database, text) => database.execute([{ kind: 'run', id: 1, text, ...statement }]);
const answer = (database, command) => database.execute([{ id: 1, ...command }]).done[0].answer;
const digest = (database) => decodeDigest(answer(database, { kind: 'digest' }));
const put = (database, { changes }) =>
  database.execute(
    changes.map((part, i) => ({
      kind: 'put',
      id: 1,
      isFirst: i === 0,
      isLast: i === changes.length - 1,
      changes: part,
    })),
  );

function inspect(path, text = 'pragma integrity_check') {
  const shell = new DatabaseSync(path);
  shell.exec(text);
  shell.close();
}

function changeAmount(path) {
  writeFileSync(path, readFileSync(path, 'latin1').replace('pay 1000', 'pay 9999'), 'latin1');
}

function withOrder({ open }) {
  const leader = open('a');
  run(leader, "create table orders(what); insert into orders values ('pay 1000'); create table notes(text)");
  leader.checkpoint(1, () => undefined);
  return leader;
}

test.for(Array.from({ length: SEEDS }, (_, at) => at + 1))(
  'a file that another program has checkpointed is whole after the replay, and is not called damaged (seed %i)',
  (seed) => {
    const [random, { path, open, crash }] = [seededRandom(seed), files()];
    const leader = open('a');
    const texts = [
      (n) => `insert into t(v) select randomblob(${random.below(9_000)}) from t limit ${1 + n}`,
      (n) => `update t set v = randomblob(${random.below(300)}) where k % 5 = ${n % 5}`,
      (n) => `delete from t where k > 1 and k % 3 <> ${n % 3}`,
      (n) => `create table if not exists u${n}(v)`,
      (n) => `drop table if exists u${n}`,
      () => 'vacuum',
    ];
    const change = () => run(leader, texts[random.below(9) % texts.length](random.below(8)));
    run(leader, 'create table t(k integer primary key, v); create index i on t(v); insert into t values (1, 1)');
    for (let i = 0; i < 20; i++) change();
    leader.checkpoint(1, () => undefined);

    const entries = Array.from({ length: 1 + random.below(15) }, change);
    answer(leader, { kind: 'reveal' });
    // The last of them are not committed yet.
    entries.push(...Array.from({ length: random.below(3) }, change));
    crash('a', 'b');
    const before = readFileSync(path('b'));
    inspect(path('b'));
    const isChanged = !before.equals(readFileSync(path('b')));

    const member = open('b');
    expect(member.wasChanged).toBe(isChanged);
    for (const entry of entries) put(member, entry);
    expect(digest(member)).toEqual(digest(leader));
    const check = { kind: 'run', ...statement, isScript: false, text: 'pragma integrity_check' };
    expect(decodeAnswer(answer(member, check), Number).rows).toEqual([['ok']]);

    member.checkpoint(2, () => undefined);
    expect(digest(member)).toEqual(digest(leader));
  },
);

test.for([
  ['the first after a checkpoint', []],
  ['one after a committed one', ["insert into notes values ('tea')"]],
])('another program does not see or checkpoint an uncommitted change: %s', ([, committed]) => {
  const all = files();
  const leader = withOrder(all);
  const entries = committed.map((text) => run(leader, text));
  answer(leader, { kind: 'reveal' });
  const expected = digest(leader);
  // It exceeds SQLite's page cache, so frames are written twice.
  run(
    leader,
    "update orders set what = 'pay 5'; insert into notes values (zeroblob(20000000)); update notes set text = 1",
  );
  all.crash('a', 'b');

  const shell = new DatabaseSync(all.path('b'));
  const row = shell.prepare('select what, (select count(*) from notes) as notes from orders').get();
  shell.close();
  expect({ ...row }).toEqual({ what: 'pay 1000', notes: committed.length });
  const member = all.open('b');
  for (const entry of entries) put(member, entry);
  expect(digest(member)).toEqual(expected);
});

/* Release 0.8.0 left uncommitted changes visible. So does a program that has the database open during the crash. */
test.for([
  ['a page that the log does not change', []],
  ['a page that the last entry changes', ['insert into orders values (1)']],
  ['a page that an earlier entry changes', ['insert into orders values (1)', 'insert into notes values (1)']],
])('an uncommitted change that was checkpointed shows as damage, also at the next start: %s', ([, committed]) => {
  const all = files();
  const leader = withOrder(all);
  const entries = committed.map((text) => run(leader, text));
  run(leader, "update orders set what = 'pay 9999' where rowid = 1");
  answer(leader, { kind: 'reveal' });
  all.crash('a', 'b');
  inspect(all.path('b'));
  for (const [name, next] of ['bc', 'cd']) {
    const member = all.open(name);
    for (const entry of entries) put(member, entry);
    expect([member.wasChanged, digest(member).condition]).toEqual([true, 'damaged']);
    all.crash(name, next);
  }
});

test("a disk's damage to a page that the log changes shows as damage, also after a checkpoint", () => {
  const all = files();
  const leader = withOrder(all);
  const texts = ['insert into orders values (1); insert into notes values (1)', 'insert into notes values (2)'];
  const entries = texts.map((text) => run(leader, text));
  all.crash('a', 'b');
  changeAmount(all.path('b'));
  utimesSync(all.path('b'), 1_000, 1_000);
  const member = all.open('b');
  for (const entry of entries) put(member, entry);
  expect([member.wasChanged, digest(member).condition]).toEqual([true, 'damaged']);
  member.checkpoint(3, () => undefined);
  all.crash('b', 'c');
  expect(digest(all.open('c')).condition).toBe('damaged');
});

test('a write that only reads a damaged page is not reported, unlike one after a change of the time alone', async () => {
  const all = files();
  const leader = withOrder(all);
  const copyOrders = () => run(leader, 'insert into notes select what from orders');
  // The clock of the file system advances in steps.
  await pause(20);
  utimesSync(all.path('a'), 1_000, 1_000);
  expect(copyOrders().changes).toHaveLength(1);
  await pause(20);
  changeAmount(all.path('a'));
  utimesSync(all.path('a'), 1_000, 1_000);
  expect(copyOrders).toThrow(DamagedFile);
});

test('a checkpoint beside the running process ends it, before it reads a page from the wrong place', () => {
  const all = files();
  const leader = withOrder(all);
  run(leader, "insert into notes values ('tea')");
  inspect(all.path('a'), 'pragma wal_checkpoint(truncate)');
  expect(() => digest(leader)).toThrow(DamagedFile);
  expect(() => answer(leader, { kind: 'copy', path: all.path('copy') })).toThrow(DamagedFile);
  expect(() => run(leader, "insert into notes values ('latte')")).toThrow(DamagedFile);
});

test('a damaged page fails a copy and shows in the digest, until it is accepted', () => {
  const all = files();
  const leader = withOrder(all);
  const state = () => [answer(leader, { kind: 'copy', path: all.path('copy') })[0], digest(leader).condition];
  expect(state()).toEqual([1, 'sound']);
  changeAmount(all.path('a'));
  expect(state()).toEqual([OWN_DAMAGE, 'damaged']);
  answer(leader, { kind: 'accept' });
  expect(state()).toEqual([1, 'sound']);
});
