import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { SqlState } from '../../../src/group/machine/sql-state.js';
import { decodeAnswer, encodeParameters } from '../../../src/group/machine/sql-values.js';
import { MemberDatabases } from '../../../src/group/sqlite/databases.js';
import { REAL_SYSTEM } from '../../../src/group/sqlite/system.js';

/* The processes and files of names that the group does not have. The member leads alone, and its log refuses nothing. */

const PAGES = Buffer.alloc(3 * 4096, 7);

function member(prepare = () => undefined, startProcess = REAL_SYSTEM.start) {
  const root = mkdtempSync(join(tmpdir(), 'barista-absent-'));
  const folder = join(root, 'sql');
  mkdirSync(folder);
  prepare(folder);
  const running = new Set();
  const warnings = [];
  const start = (path, part, { onReport, onEnd }) => {
    const ended = (why) => running.delete(process) && onEnd(why);
    const process = startProcess(path, part, { onReport, onEnd: ended });
    running.add(process);
    return process;
  };
  const log = { info: () => undefined, warn: (fields) => warnings.push(fields) };
  const databases = new MemberDatabases(folder, false, log, { ...REAL_SYSTEM, start });
  const host = {
    sql: new SqlState(),
    applied: 0,
    atLeader: (request, here, done) => here(request, done),
    confirm: (_ms, done) => done(succeed(host.applied)),
    commit: (commit, done) =>
      setImmediate(() => {
        host.sql.apply(++host.applied, commit);
        databases.apply(host.applied, 1, commit);
        done(succeed(host.applied));
      }),
  };
  databases.serve(host);
  databases.lead(1);
  onTestFinished(async () => {
    await new Promise((closed) => databases.close(closed));
    rmSync(root, { recursive: true });
  });
  let clientTime = 0;
  const ask = async (database, kind, text = '') => {
    const request = {
      ...{ database, kind, text, parameters: encodeParameters([]), client: 'ana', clientTime: ++clientTime },
      ...{
        answered: 0,
        transaction: 0,
        at: 'current',
        after: 0,
        foreignKeys: true,
        looseQuotes: false,
        budgetMs: 60_000,
      },
    };
    return decodeAnswer((await promised((done) => databases.sql(request, done))).answer, Number);
  };
  return { root, folder, databases, host, running, warnings, ask };
}

test('queries, drops and failed changes of absent databases keep no process, folder or slot', async () => {
  const { folder, running, ask } = member();
  for (let i = 0; i < 70; i++) {
    expect((await ask(`absent-${i}`, 'read', 'select * from orders')).failure.errcode).toBe(1);
    expect((await ask(`absent-${i}`, 'drop')).changes).toBe(0);
  }
  expect((await ask('absent', 'read', 'select 1')).rows).toEqual([[1]]);
  expect((await ask('absent', 'read', 'pragma user_version = 1')).failure.errcode).toBe(8);
  expect(readdirSync(folder)).toEqual([]);
  expect(running.size).toBeLessThanOrEqual(1);
  expect((await ask('mistyped', 'run', 'insert into orders values (1)')).failure.errcode).toBe(1);
  expect((await ask('shop', 'run', 'create table orders(what)')).failure).toBeNull();
  await expect.poll(() => [running.size, readdirSync(folder)], { timeout: 60_000 }).toEqual([1, ['shop']]);
  expect((await ask('shop', 'read', 'select * from orders')).failure).toBeNull();
});

test.each([
  [64, 'limit-reached'],
  [63, undefined],
])(
  'with 64 open databases, of which %i are committed, another is refused with the reason %s',
  async (count, reason) => {
    const idle = (_path, _part, { onEnd }) => ({ send: () => undefined, kill: () => onEnd('SIGKILL') });
    const { databases, host, ask } = member(undefined, idle);
    const names = new Map(Array.from({ length: count }, (_, i) => [`db${i}`, 1]));
    host.sql = { answerTo: () => undefined, databases: () => names };
    databases.restore(names, 1);
    if (count < 64) ask('pending', 'run', 'create table t(x)').catch(() => undefined);
    const refusal = await ask('more', 'run', 'create table t(x)').catch((thrown) => thrown);
    expect([refusal.code, refusal.reason]).toEqual(['ERR_OVERLOADED', reason]);
  },
);

test.each([[null], ['{"flushed":'], ['null']])('a file whose note is %s is set aside', async (note) => {
  const { root, warnings, ask } = member((folder) => {
    mkdirSync(join(folder, 'shop'));
    writeFileSync(join(folder, 'shop/data.db'), PAGES);
    if (note !== null) writeFileSync(join(folder, 'shop/data.db-note'), note);
  });
  expect((await ask('shop', 'run', 'create table t(v)')).failure).toBeNull();
  expect(warnings).toEqual([{ database: 'shop', path: join(root, 'sql-before/shop.db') }]);
  expect(readFileSync(warnings[0].path).equals(PAGES)).toBe(true);
});

test('a folder that a snapshot does not name is set aside, and only a drop deletes data', async () => {
  const { root, folder, databases, warnings, ask } = member((folder) => {
    for (const name of ['other', 'blank']) mkdirSync(join(folder, name));
    writeFileSync(join(folder, 'other/data.db'), PAGES);
    writeFileSync(join(folder, 'notes.txt'), 'mine');
  });
  await ask('shop', 'run', 'create table t(v)');
  expect((await ask('shop', 'drop')).changes).toBe(1);
  await expect.poll(() => existsSync(join(folder, 'shop')), { timeout: 60_000 }).toBe(false);
  databases.restore(new Map(), 2);
  expect(warnings).toEqual([{ database: 'other', path: join(root, 'sql-before/other') }]);
  expect(readFileSync(join(root, 'sql-before/other/data.db')).equals(PAGES)).toBe(true);
  expect(readFileSync(join(folder, 'notes.txt'), 'utf8')).toBe('mine');
});
