import {
  closeSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { fail, promised } from '../../src/base/outcome.js';
import { exportBundleTo } from '../../src/client/bundle/file.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { ReplicaConnection } from '../../src/rpc/client.js';
import { backUp } from '../../src/server/backup/back-up.js';
import { rotate } from '../../src/server/backup/folder.js';
import { openReplica } from '../../src/server/library.js';
import { onlyLong } from '../support/length.js';
import { runHere } from './here.js';

/* Backups and copies of a group whose members run in this process. */

const SLOW = { timeoutMs: 60_000 };
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-backup-group-'));
  return () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});

async function open(id, name = id, options = {}) {
  const replica = await openReplica({ id, listen: 0, group: 'g', sql: true, dataDir: join(folder, name), ...options });
  onTestFinished(() => replica.close());
  return Object.assign(replica, { at: `127.0.0.1:${replica.address.port}` });
}

async function must(...words) {
  const { status, out, error } = await runHere(words);
  expect(status, error).toBe(0);
  return out;
}

async function founded(...replicas) {
  await must('group', 'init', '--at', replicas.map(({ at }) => at).join(), '--timeout', '60s');
  return replicas[0];
}

async function restored(file, name, ...words) {
  await must('restore', file, '--data-dir', join(folder, name), ...words);
  return founded(await open('a', name));
}

test('a restored group has no locks of the old one, and its fencing tokens never repeat', async () => {
  const a = await founded(await open('a'));
  const session = await a.group.session();
  await session.tree.create('/lock', 'held', { ephemeral: true });
  await a.group.tree.put('/config', 'one');
  const file = join(folder, 'backup');
  await must('backup', file, '--at', a.at);
  let token = 0;
  for (let i = 0; i < 20; i++) token = (await a.group.tree.put('/later', `${i}`)).index;
  for (const name of ['first', 'second']) {
    const { group } = await restored(file, name);
    expect(await group.tree.list('/')).toEqual(['config']);
    expect(await group.tree.get('/config')).toMatchObject({ value: 'one', version: 1 });
    const { index } = await group.tree.put('/later', 'again');
    expect(index).toBeGreaterThan(token);
    token = index;
  }
});

onlyLong('a backup under load has whole transactions, and data of several chunks', async () => {
  const a = await founded(await open('a'));
  const db = a.group.sql('bank');
  await db.exec('create table accounts(n); insert into accounts values (50), (50); create table large(b)', SLOW);
  await db.run('insert into large values (randomblob(3000000)), (randomblob(3000000))', [], SLOW);
  for (let i = 0; i < 6; i++) await a.group.keys.put(`k${i}`, 'x'.repeat(900_000), SLOW);
  await a.group.sql('dropped').exec('create table t(x)', SLOW);
  await a.group.sql('dropped').drop(SLOW);
  let isDone = false;
  const transfers = (async () => {
    while (!isDone)
      await db.exec(
        'begin; update accounts set n = n + 1 where rowid = 1; update accounts set n = n - 1 where rowid = 2; commit',
        SLOW,
      );
  })();
  const [file, secret] = [join(folder, 'backup'), join(folder, 'secret')];
  writeFileSync(secret, 'correct horse battery staple', { mode: 0o600 });
  await must('backup', file, '--encrypt', secret, '--at', a.at);
  isDone = true;
  await transfers;
  expect(await must('backup', file, '--verify', '--decrypt', secret)).toMatch(/^group-keys 6\ndatabase bank \d+\n$/m);
  const { group } = await restored(file, 'new', '--decrypt', secret);
  expect((await group.databases()).map(({ name }) => name)).toEqual(['bank']);
  const sums = 'select (select sum(n) from accounts) total, (select sum(length(b)) from large) bytes';
  expect(await group.sql('bank').get(sums, [], SLOW)).toEqual({ total: 100, bytes: 6_000_000 });
  expect((await group.keys.get('k5')).value).toHaveLength(900_000);
});

test('a copy stays dormant across restarts, also if its first start names no group', async () => {
  const a = await founded(await open('a'));
  await a.group.keys.put('k', 'v');
  await a.close();
  cpSync(join(folder, 'a'), join(folder, 'copy'), { recursive: true });
  await (await openReplica({ id: 'a', dataDir: join(folder, 'copy'), newIncarnation: true })).close();
  const copy = await open('a', 'copy');
  expect(JSON.parse(await must('group', 'status', '--json', '--at', copy.at))).toMatchObject({
    id: null,
    dormant: 'copy',
  });
  await expect(copy.group.keys.get('k', { timeoutMs: 100 })).rejects.toMatchObject({ code: 'ERR_GROUP' });
  await founded(copy);
  await copy.close();
  expect((await (await open('a', 'copy')).group.keys.get('k', SLOW)).value).toBe('v');
});

test('a group folder that has lost its member file is set aside when the replica joins a group', async () => {
  const a = await founded(await open('a'));
  await a.group.keys.put('k', 'the only copy');
  await a.close();
  rmSync(join(folder, 'a/group/member.json'));
  await founded(await open('a'));
  const aside = join(folder, 'a/group-before');
  const segments = readdirSync(aside).filter((name) => name.startsWith('log-'));
  expect(segments.some((name) => readFileSync(join(aside, name)).includes('the only copy'))).toBe(true);
});

test('a partial backup says what it omits, and does not displace a complete one', async () => {
  const backups = join(folder, 'backups');
  mkdirSync(backups);
  const complete = 'default-a-20200101T000000Z.backup';
  writeFileSync(join(backups, complete), '');
  const a = await open('a');
  await runHere(['backup', join(backups, 'default-a-20200102T000000Z.partial.backup'), '--at', a.at]);
  expect(readdirSync(backups)).toHaveLength(2);
  const { status, out, error } = await runHere(['backup', backups, '--keep', '1', '--at', a.at]);
  expect([status, out, error]).toEqual([
    3,
    expect.stringMatching(/^omitted group g/m),
    expect.stringContaining('warning'),
  ]);
  expect(readdirSync(backups).sort()).toEqual([complete, /^file .*\/(.*\.partial\.backup)$/m.exec(out)[1]]);
});

test('finished backups do not count towards the limit on concurrent copies', async () => {
  const a = await founded(await open('a'));
  await a.group.sql('shop').exec('create table t(x)', SLOW);
  const connection = new ReplicaConnection({ address: a.address });
  onTestFinished(() => connection.close());
  for (let i = 0; i < 5; i++) {
    const chunk = await promised((done) =>
      connection.call('backup', { database: 'shop', copy: 0, offset: 0 }, 60_000, done),
    );
    expect(chunk.bytes).toHaveLength(8_192);
  }
});

test('a backup of the store alone replaces only another such backup', async () => {
  const a = await founded(await open('a'));
  const [store, all] = [join(folder, 'store'), join(folder, 'all')];
  for (let i = 0; i < 2; i++) await must('backup', store, '--store-only', '--at', a.at);
  await must('backup', all, '--at', a.at);
  expect((await runHere(['backup', all, '--store-only', '--at', a.at])).status).toBe(3);
  expect(readdirSync(folder).sort()).toEqual(['a', 'all', 'all.partial', 'store']);
  expect(await must('backup', all, '--verify')).toMatch(/^group g$/m);
});

test.each([
  ['at its start', 0],
  ['midway', 1],
])('a database whose copy fails %s leaves the other parts in the backup', async (_, failsFrom) => {
  const a = await founded(await open('a'));
  await a.group.sql('bad').exec('create table t as select randomblob(5000000)', SLOW);
  await a.group.sql('good').exec('create table t as select 1 x', SLOW);
  const connection = new ReplicaConnection({ address: a.address });
  onTestFinished(() => connection.close());
  const call = connection.call.bind(connection);
  connection.call = (name, request, timeoutMs, done) =>
    name === 'backup' && request.database === 'bad' && request.offset >= failsFrom
      ? done(fail(new BaristaError('ERR_STORAGE', 'the disk is full')))
      : call(name, request, timeoutMs, done);
  const path = join(folder, 'backup');
  await backUp(connection, { path, keep: null, writing: {}, isStoreOnly: false, onProgress: () => undefined, ...SLOW });
  expect(await runHere(['backup', path, '--verify'])).toMatchObject({
    status: 3,
    out: expect.stringMatching(/^database good \d+\nomitted database bad, because the disk is full$/m),
  });
  const { group } = await restored(path, 'new');
  expect((await group.databases()).map(({ name }) => name)).toEqual(['good']);
  expect(await group.sql('good').all('select x from t', [], SLOW)).toEqual([{ x: 1 }]);
});

test('an attachment that becomes unreadable midway leaves the others in the backup', async () => {
  const a = await founded(await open('a'));
  for (const key of ['bad', 'good']) {
    writeFileSync(join(folder, key), key.repeat(700_000));
    await must('attachment', 'put', key, join(folder, key), '--at', a.at);
  }
  const connection = new ReplicaConnection({ address: a.address });
  onTestFinished(() => connection.close());
  const read = connection.readAttachment.bind(connection);
  connection.readAttachment = (request, timeoutMs, done) =>
    request.name.key === 'bad' && request.offset > 0
      ? done(fail(new BaristaError('ERR_CORRUPT', 'a block is corrupt')))
      : read(request, timeoutMs, done);
  const path = join(folder, 'backup');
  await backUp(connection, { path, keep: null, writing: {}, isStoreOnly: false, onProgress: () => undefined, ...SLOW });
  expect(await runHere(['backup', path, '--verify'])).toMatchObject({
    status: 3,
    out: expect.stringMatching(/^attachments 1 2800000\nattachments-missing 1\ngroup g$/m),
  });
});

test('the newest backup is kept when the clock was set back', () => {
  const names = ['x-20200101T000000Z.backup', 'x-20400101T000000Z.backup', 'x-20400102T000000Z.backup'];
  for (const name of names) writeFileSync(join(folder, name), '');
  expect(rotate(join(folder, names[0]), 'x-', 2)).toEqual([join(folder, names[1])]);
});

test('a member without a quorum is backed up as it is, with a warning', async () => {
  const [a, b] = [await open('a'), await open('b')];
  await founded(a, b);
  await a.group.keys.put('k', 'v', SLOW);
  await b.close();
  const { out, error } = await runHere(['backup', folder, '--at', a.at]);
  expect([out, error]).toEqual([
    expect.stringMatching(/\.partial\.backup\n.*group-keys 1/s),
    expect.stringContaining('quorum'),
  ]);
});

test('--verify finds a damaged database, and a changed byte anywhere in the file', async () => {
  const a = await founded(await open('a'));
  await a.group.sql('shop').exec('create table t(x); insert into t values (1)', SLOW);
  const file = join(folder, 'backup');
  await must('backup', file, '--at', a.at);
  const bytes = readFileSync(file);
  for (let at = 0; at < bytes.length; at += 37) {
    writeFileSync(`${file}.bad`, bytes.with(at, bytes[at] ^ 1));
    expect((await runHere(['backup', `${file}.bad`, '--verify'])).error).toContain('ERR_BUNDLE');
  }
  await must('restore', file, '--data-dir', join(folder, 'new'));
  const database = openSync(join(folder, 'new/group/sql/shop/data.db'), 'r+');
  writeSync(database, Buffer.alloc(16, 0xff), 0, 16, 4096);
  closeSync(database);
  const damaged = await runHere(['backup', file, '--at', (await founded(await open('a', 'new'))).at]);
  expect(damaged).toMatchObject({ status: 3, out: expect.stringMatching(/^damaged database shop/m) });
  expect(readFileSync(file).equals(bytes)).toBe(true);
  expect(await runHere(['backup', `${file}.partial`, '--verify'])).toMatchObject({
    status: 1,
    error: expect.stringContaining('ERR_CORRUPT'),
  });
});

test.each([
  ['a name that leaves the folder', [['group/sql/../../x', 1, 0, 1]]],
  ['an unknown section', [['indexes', 1, 0, 1]]],
  ['no state', [['group', 1, 0, 1]]],
  [
    'a gap',
    [
      ['group', 3, 0, 1],
      ['group', 3, 2, 1],
    ],
  ],
  ['an incomplete section', [['group', 2, 0, 1]]],
  [
    'a section twice',
    [
      ['group', 1, 0, 1],
      ['group', 1, 0, 1],
    ],
  ],
])('a backup with %s is refused before anything is written', async (_, chunks) => {
  const a = await open('a');
  const connection = new ReplicaConnection({ address: a.address });
  onTestFinished(() => connection.close());
  const sections = (async function* () {
    for (const [name, length, offset, size] of chunks) yield { name, length, offset, bytes: new Uint8Array(size) };
  })();
  const source = { sections, exportBatch: (request, done) => connection.exportBatch(request, 60_000, done) };
  const file = join(folder, 'backup');
  await promised((done) => exportBundleTo(file, source, new VersionVector(), done));
  expect((await runHere(['restore', file, '--data-dir', join(folder, 'new')])).error).toContain('ERR_BUNDLE');
  expect(readdirSync(folder).sort()).toEqual(['a', 'backup']);
});

test('a restore accepts a new disk, and after an interruption removes only its own files', async () => {
  const a = await founded(await open('a'));
  const [file, disk] = [join(folder, 'backup'), join(folder, 'disk')];
  await must('backup', file, '--at', a.at);
  mkdirSync(join(disk, 'lost+found'), { recursive: true });
  writeFileSync(join(disk, 'lost+found/#12'), '');
  await must('restore', file, '--data-dir', disk);
  for (const name of ['restoring', 'notes']) writeFileSync(join(disk, name), '');
  expect((await runHere(['restore', file, '--data-dir', disk])).error).toContain('ERR_OPTION');
  expect(readdirSync(disk, { recursive: true }).sort()).toEqual(['lost+found', 'lost+found/#12', 'notes']);
});
