import { expect, test } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { Lock } from '../../../src/client/library.js';
import { NO_GROUP } from '../../../src/group/host/calls.js';
import { guardedGroup } from '../../../src/server/access/group-guard.js';
import { runHere } from '../../cli/here.js';
import { freshFolder } from '../../net/tls/certificates.js';
import { addressOf, codeOf, eventually, Shop } from './shop.js';

const DENIED = 'ERR_DENIED';

test('a restricted replica that is not a member changes nothing in the group', async () => {
  const shop = new Shop();
  const { members, admin } = await shop.group(['hub'], { sql: true });
  await admin.group.sql('payroll').exec('create table pay(sum); insert into pay values (1)');
  await shop.grant(members[0], 'replica', 'till', { grants: { replicate: ['till/'] } });
  const till = await shop.client(members, 'replica', 'till');
  const calls = [
    till.session().put('price/tea', '0'),
    till.group.tree.put('/config', 'x'),
    till.group.keys.put('price/tea', '0'),
    till.group.sql('payroll').run('update pay set sum = 9'),
    till.group.sql('payroll').drop(),
  ];
  expect(await Promise.all(calls.map(codeOf))).toEqual(calls.map(() => DENIED));
  expect(await admin.group.sql('payroll').get('select sum from pay')).toEqual({ sum: 1 });
});

test('an exact grant covers one database, and a prefix still covers every name that starts with it', async () => {
  const shop = new Shop();
  const { members, admin } = await shop.group(['hub'], { sql: true });
  await Promise.all(['s', 'salaries'].map((name) => admin.group.sql(name).exec('create table t(x)')));
  await shop.grant(members[0], 'user', 'ann', { grants: { readDatabases: ['s'], writeDatabases: ['s'] } });
  await shop.grant(members[0], 'user', 'ben', { grants: { read: ['s'] } });
  const [ann, ben] = await Promise.all(['ann', 'ben'].map((name) => shop.client(members, 'user', name)));
  await ann.group.sql('s').run('insert into t values (1)');
  await ann.group.sql('s').backup(`${freshFolder()}/s.db`);
  expect((await ann.group.databases()).map(({ name }) => name)).toEqual(['s']);
  expect(await codeOf(ann.group.sql('salaries').all('select * from t'))).toBe(DENIED);
  expect(await codeOf(ann.session().get('s'))).toBe(DENIED);
  expect(await ben.group.sql('salaries').all('select * from t')).toEqual([]);
  // A write that is sent as a query changes nothing.
  expect(await codeOf(ben.group.sql('s').all('delete from t returning x'))).not.toBe('done');
  expect(await admin.group.sql('s').all('select x from t')).toEqual([{ x: 1 }]);
});

test('a grant on a subtree covers its nodes and locks, and no sibling', async () => {
  const shop = new Shop();
  const { members, admin } = await shop.group(['hub']);
  await shop.grant(members[0], 'user', 'ann', { grants: { readSubtrees: ['/a/app'], writeSubtrees: ['/a/app'] } });
  const { group } = await shop.client(members, 'user', 'ann');
  const lock = new Lock(group, '/a/app/locks/one');
  expect(await codeOf(lock.acquire())).toBe(DENIED);
  await admin.group.tree.put('/a', '');
  await (await lock.acquire()).release();
  await group.tree.create('/a/app/job-', '', { sequential: true });
  expect(await group.tree.list('/a/app')).toContain('job-0000000000');
  const calls = [
    group.tree.put('/a/apple', ''),
    group.tree.create('/a/app', '', { sequential: true }),
    group.tree.list('/a'),
    group.keys.put('/a/app/key', ''),
  ];
  expect(await Promise.all(calls.map(codeOf))).toEqual(calls.map(() => DENIED));
});

test('a denied change does not affect the others in its message', async () => {
  const shop = new Shop();
  const { members, admin } = await shop.group(['hub']);
  await shop.grant(members[0], 'user', 'ann', { grants: { write: ['ann/'] } });
  const { group } = await shop.client(members, 'user', 'ann');
  const keys = Array.from({ length: 40 }, (_, i) => (i === 20 ? 'ben/key' : `ann/${i}`));
  const codes = await Promise.all(keys.map((key) => codeOf(group.keys.put(key, 'v'))));
  expect(codes).toEqual(keys.map((key) => (key === 'ben/key' ? DENIED : 'done')));
  expect(await admin.group.keys.list('')).toHaveLength(39);
});

test('a reader cannot end, shorten or prolong the session of a writer', async () => {
  const shop = new Shop();
  const { members, admin } = await shop.group(['hub']);
  await shop.grant(members[0], 'user', 'ann', { grants: { read: [''] } });
  await using session = await admin.group.session();
  await session.tree.create('/held', '', { ephemeral: true });
  const { session: client } = await admin.group.tree.get('/held');
  const ann = shop.connect(members[0], ['user', 'ann']);
  const command = (action) => ({ client, clientTime: 1_000, answered: 1_000, action, budgetMs: 1_000 });
  for (const [name, request] of [
    ['agree', command({ kind: 'end' })],
    ['agree', command({ kind: 'open', timeoutMs: 1_000 })],
    ['agree', command({ kind: 'change', space: 'tree', changes: [{ kind: 'check', path: '/held', version: 1 }] })],
    ['keepSession', { client, budgetMs: 1_000 }],
  ]) {
    expect(await codeOf(promised((done) => ann.call(name, request, 5_000, done)))).toBe(DENIED);
  }
  await session.close();
  expect(await admin.group.tree.get('/held')).toBeUndefined();
});

test('a waiting watch reveals nothing after its user was removed', async () => {
  const shop = new Shop();
  const { members, admin } = await shop.group(['hub']);
  await shop.grant(members[0], 'user', 'ann', { grants: { read: [''] } });
  const ann = await shop.client(members, 'user', 'ann');
  const watches = [ann.watch('k'), ann.group.keys.watch('k')];
  await Promise.all(watches.map((watch) => watch.begun()));
  const next = watches.map((watch) => codeOf(watch[Symbol.asyncIterator]().next()));
  await shop.grant(members[0], 'user', 'ann');
  await Promise.all([admin.session().put('k', 'secret'), admin.group.keys.put('k', 'secret')]);
  expect(await Promise.all(next)).toEqual([DENIED, DENIED]);
});

test('a replica forwards requests while it is a member, and not after its removal', async () => {
  const shop = new Shop();
  const { members } = await shop.group(['hub']);
  const [hub] = members;
  const office = await shop.open('office', [hub], { group: 'g' });
  const { cert, key, ca } = shop.tls('user', 'admin');
  const barista = (...words) =>
    runHere([...words, '--at', addressOf(hub), `--tls-cert=${cert}`, `--tls-key=${key}`, `--tls-ca=${ca}`]);
  await eventually(
    () => codeOf(shop.client([office], 'user', 'admin')),
    (code) => code === 'done',
  );
  const asOffice = await shop.client([hub], 'replica', 'office');
  expect(await codeOf(asOffice.group.keys.put('k', '0'))).toBe(DENIED);
  expect(await barista('group', 'add', addressOf(office))).toMatchObject({ status: 0 });
  await office.group.keys.put('k', '1');
  expect(await barista('group', 'remove', 'office')).toMatchObject({ status: 0 });
  expect(await codeOf(asOffice.group.keys.put('k', '2'))).toBe(DENIED);
  expect((await hub.group.keys.get('k')).value).toBe('1');
});

test.each([
  ['without limits, at a member that knows no leader', 'office', 'id', false, true],
  ['without limits, at a member that knows its leader', 'office', 'id', true, false],
  ['with limits, at a member that knows no leader', 'till', 'id', false, false],
  ['of a group that was rescued without it', 'till', 'former', true, true],
])('consensus messages of an unknown replica %s', async (_, sender, id, knowsLeader, isPassedOn) => {
  const group = { ...NO_GROUP, id: 'id', knowsLeader, hasMember: () => false, tell: (_, done) => done(succeed({})) };
  const guarded = guardedGroup(group, { self: 'hub', isRevoked: () => false, isRestricted: (one) => one === 'till' });
  const told = promised((done) => guarded.tell({ id }, done, { kind: 'replica', id: sender }));
  expect(await codeOf(told)).toBe(isPassedOn ? 'done' : DENIED);
});
