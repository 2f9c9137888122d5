import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { encodeParameters } from '../../../src/group/machine/sql-values.js';
import { Database } from '../../../src/group/sqlite/process/database.js';
import type { SqlCommand } from '../../../src/group/sqlite/process/messages.js';
import { putChanges, takeChanges } from '../../../src/group/sqlite/process/page-changes.js';
import { PAGE_BYTES, PageFile } from '../../../src/group/sqlite/process/page-file.js';
import { searchLength } from '../../support/length.js';

const CHANGES = searchLength('BARISTA_PAGE_CHANGES', 150, 3_000);
const CRASHES = searchLength('BARISTA_PAGE_CRASHES', 8, 150);

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-pages-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

/** A database whose pages are read and written beside SQLite. */
function open(name: string) {
  const path = join(folder, name);
  const db = new DatabaseSync(path);
  db.exec('pragma journal_mode = wal; pragma wal_autocheckpoint = 0; pragma synchronous = off');
  db.exec('begin immediate; select count(*) from sqlite_schema; commit');
  const file = new PageFile(path, db.prepare('pragma page_count').get().page_count);
  const put = (parts: readonly Uint8Array[]) => {
    let checksum = 0;
    for (const part of parts) {
      const done = putChanges(file, part, checksum);
      expect(done.isValid).toBe(true);
      checksum = done.checksum;
      if (done.pages === null) continue;
      db.exec('begin immediate');
      file.commit(done.pages);
      db.exec('commit');
    }
  };
  const checkpoint = () => {
    db.exec('pragma wal_checkpoint(truncate)');
    file.checkpointed();
  };
  return { path, db, take: () => takeChanges(file), put, checkpoint };
}

const SUMMARY =
  'select (select sum(length(v)) from t), (select count(*) from pair), (select count(*) from sqlite_schema)';

const contentOf = (db: DatabaseSync) => {
  expect(db.prepare('pragma integrity_check').all()).toEqual([{ integrity_check: 'ok' }]);
  return db.prepare('select rowid, * from t').all();
};

/** Changes of every kind, the same for a seed. */
function someChange(below: (limit: number) => number) {
  const key = below(60);
  if (below(40) === 0) return 'vacuum';
  if (below(40) === 0) return `create table if not exists x${key}(a); insert into x${key} values (random())`;
  if (below(3) === 0) return `begin; delete from t where k < '${key}'; delete from pair where a = ${key}; commit`;
  return `begin; insert or replace into t values ('${key}', hex(randomblob(${below(3000)})));
    insert into pair select ${key}, value from (select 1 value union all select 2); commit`;
}

const SCHEMA = 'create table t(k text primary key, v); create table pair(a, b); create index by_a on pair(a)';

test('commits replicated as pages are visible to every connection, whoever made them', () => {
  const random = seededRandom(1);
  let [leader, follower] = [open('a.db'), open('b.db')];
  const change = (sql: string) => {
    leader.db.exec(sql);
    follower.put(leader.take());
  };
  change(SCHEMA);
  for (let i = 0; i < CHANGES; i++) {
    change(someChange((limit) => random.below(limit)));
    if (i % 10 === 0) expect(follower.db.prepare(SUMMARY).get()).toEqual(leader.db.prepare(SUMMARY).get());
    if (random.below(100) === 0) follower.checkpoint();
    if (random.below(100) === 0) leader.checkpoint();
    if (random.below(50) === 0) [leader, follower] = [follower, leader];
  }
  expect(contentOf(follower.db)).toEqual(contentOf(leader.db));
  // A log with more frames than the first blocks of its index hold.
  change(
    'with recursive n(i) as (select 1 union all select i + 1 from n where i < 40000) insert into pair select i, hex(randomblob(300)) from n',
  );
  change('delete from pair where a % 3 = 0');
  expect(follower.db.prepare(SUMMARY).get()).toEqual(leader.db.prepare(SUMMARY).get());
  expect(contentOf(follower.db)).toEqual(contentOf(leader.db));
  leader.db.close();
  follower.db.close();
});

test('batched commits are visible to every connection, even if one shrinks the database and the next grows it', () => {
  const random = seededRandom(3);
  const [leader, follower] = ['a.db', 'b.db'].map((name) => Database.open(join(folder, name)) as Database) as [
    Database,
    Database,
  ];
  const statement = { foreignKeys: true, looseQuotes: false, isScript: true, parameters: encodeParameters([]) };
  const run = (text: string) => ({ kind: 'run', id: 1, text, ...statement }) as const;
  let waiting: SqlCommand[] = [];
  for (const text of [SCHEMA, ...Array.from({ length: 1500 }, () => someChange((limit) => random.below(limit)))]) {
    const { changes } = leader.execute([run(text)]);
    for (const [i, part] of changes.entries())
      waiting.push({ kind: 'put', id: 1, isFirst: i === 0, isLast: i === changes.length - 1, changes: part });
    if (random.below(20) > 0) continue;
    for (const { answer } of follower.execute(waiting).done) expect(answer).toEqual(Uint8Array.of(1));
    waiting = [];
  }
  follower.execute(waiting);
  const digests = [leader, follower].map((database) => database.execute([{ kind: 'digest', id: 1 }]).done);
  expect(digests[0]).toEqual(digests[1]);
  leader.close();
  follower.close();
}, 60_000);

test('a copy and a checksum of a database never include a partial commit', () => {
  const [leader, follower] = ['a.db', 'b.db'].map((name) => Database.open(join(folder, name), { partBytes: 1000 })) as [
    Database,
    Database,
  ];
  const statement = { foreignKeys: true, looseQuotes: false, isScript: true, parameters: encodeParameters([]) };
  const putsFor = (text: string): readonly SqlCommand[] => {
    const { changes } = leader.execute([{ kind: 'run', id: 1, text, ...statement }]);
    const last = changes.length - 1;
    return changes.map((part, i) => ({ kind: 'put', id: 1, isFirst: i === 0, isLast: i === last, changes: part }));
  };
  follower.execute(putsFor(`${SCHEMA}; insert into t values ('a', hex(zeroblob(40000)))`));
  const digest = () => follower.execute([{ kind: 'digest', id: 1 }]).done;
  const before = digest();
  const parts = putsFor("update t set v = hex(randomblob(40000)); delete from pair; insert into t values ('b', 1)");
  expect(parts.length).toBeGreaterThan(10);
  follower.execute(parts.slice(0, -5));
  expect(digest()).toEqual(before);
  const path = join(folder, 'copy.db');
  follower.execute([{ kind: 'copy', id: 1, path }]);
  const copy = new DatabaseSync(path);
  expect(copy.prepare('select v = hex(zeroblob(40000)) as same from t').all()).toEqual([{ same: 1 }]);
  expect(copy.prepare('pragma integrity_check').all()).toEqual([{ integrity_check: 'ok' }]);
  copy.close();
  for (const { answer } of follower.execute(parts.slice(-5)).done) expect(answer).toEqual(Uint8Array.of(1));
  leader.close();
  follower.close();
});

test('a crash at any moment leaves the committed state, if no other page has reached the file', () => {
  const random = seededRandom(2);
  const below = (limit: number) => random.below(limit);
  for (let round = 0; round < CRASHES; round++) {
    const leader = open(`${round}.db`);
    const entries: (readonly Uint8Array[])[] = [];
    const states: unknown[] = [];
    const files: Buffer[] = [readFileSync(leader.path)];
    for (const sql of [SCHEMA, ...Array.from({ length: 5 + below(20) }, () => someChange(below))]) {
      leader.db.exec(sql);
      entries.push(leader.take());
      states.push(leader.db.prepare('select rowid, * from t').all());
      copyFileSync(leader.path, join(folder, 'copy.db'));
      copyFileSync(`${leader.path}-wal`, join(folder, 'copy.db-wal'));
      const copy = new DatabaseSync(join(folder, 'copy.db'));
      copy.close();
      files.push(readFileSync(join(folder, 'copy.db')));
    }
    leader.db.close();
    const agreed = 1 + below(entries.length);
    // A checkpoint was in progress, and some pages of a committed state have reached the file.
    const reached = files[below(agreed + 1)] as Buffer;
    const torn = Buffer.alloc(Math.max(reached.length, (files[0] as Buffer).length));
    (files[0] as Buffer).copy(torn);
    for (let at = 0; at < reached.length; at += PAGE_BYTES)
      if (below(2) === 0) reached.copy(torn, at, at, at + PAGE_BYTES);
    const path = join(folder, `${round}-after.db`);
    writeFileSync(path, torn);
    const member = open(`${round}-after.db`);
    for (const entry of entries.slice(0, agreed)) member.put(entry);
    expect(contentOf(member.db)).toEqual(states[agreed - 1]);
    member.db.close();
  }
});
