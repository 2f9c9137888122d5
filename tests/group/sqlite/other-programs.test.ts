import { copyFileSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from '@photostructure/sqlite';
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

    // The member's WAL may lack the last entries of its log.
    const entries = Array.from({ length: 1 + random.below(15) }, change);
    crash('a', 'b');
    entries.push(...Array.from({ length: random.below(3) }, change));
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

test('a change that the log does not have shows as damage after such a checkpoint', () => {
  const all = files();
  run(withOrder(all), "insert into notes values ('never committed')");
  all.crash('a', 'b');
  inspect(all.path('b'));
  const member = all.open('b');
  expect([member.wasChanged, digest(member).condition]).toEqual([true, 'damaged']);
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
