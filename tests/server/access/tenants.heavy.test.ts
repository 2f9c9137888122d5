import { expect, test } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { guardedGroup } from '../../../src/server/access/group-guard.js';
import { guarded } from '../../../src/server/access/guard.js';
import { NO_GRANTS } from '../../../src/server/access/record.js';
import { codeOf, read, Shop } from './shop.js';
import { billing } from './tenant.js';

/* Two users with one client ID. */

const USERS = ['ann', 'ben'];

async function begin(ids) {
  const shop = new Shop();
  const { members, admin } = await shop.group(ids, { sql: true });
  for (const name of USERS) {
    const record = shop.record('user', name, { grants: { read: [name, 'both', '/'], write: [name, 'both', '/'] } });
    for (const member of members) await shop.bring(member, record);
  }
  const connect = (name, member = members[0]) => shop.connect(member, ['user', name]);
  return { members, admin, connect };
}

test('each user gets its own results, once, through every member', async () => {
  const { members, admin, connect } = await begin(['a', 'b', 'c']);
  for (const name of USERS) await admin.group.sql(name).exec('create table t(v)');
  for (const member of members) {
    const play = async (name) => {
      const client = billing(connect(name, member), name);
      expect(await client.put(1, `${name}/key`)).toEqual([{ path: `${name}/key`, version: 1 }]);
      expect(await client.sql(1, `insert into t values ('${name}') returning v`)).toEqual([[name]]);
    };
    await Promise.all(USERS.map(play));
  }
  for (const name of USERS) expect(await admin.group.sql(name).all('select v from t')).toEqual([{ v: name }]);
});

test('users of one database share no read, connection or transaction', async () => {
  const { admin, connect } = await begin(['a']);
  await admin.group.sql('both').exec('create table t(v)');
  const clients = USERS.map((name) => billing(connect(name), 'both'));
  const session = { id: 'shell', sequence: 1, needsState: false, lastInsertRowid: 0n };
  for (const [time, more] of [
    [1, { kind: 'read' }],
    [2, { session }],
  ]) {
    const rows = await Promise.all(clients.map((client, at) => client.sql(time, `select '${USERS[at]}'`, more)));
    expect(rows).toEqual([[['ann']], [['ben']]]);
  }

  const [ann, ben] = clients;
  await ann.sql(3, 'begin', { kind: 'begin' });
  expect(await codeOf(ben.sql(4, 'insert into t values (1)', { transaction: 3 }))).toBe('ERR_TRANSACTION');
});

test('each user has its own session', async () => {
  const { members, admin, connect } = await begin(['a', 'b']);
  for (const name of USERS) {
    const client = billing(connect(name));
    await client.call('agree', { clientTime: 1, action: { kind: 'open', timeoutMs: 60_000 } });
    await client.hold(2, `/${name}`);
  }
  for (const member of members) {
    const [ann, ben] = USERS.map((name) => billing(connect(name, member)));
    await ben.call('agree', { clientTime: 0, action: { kind: 'end' } });
    expect(await codeOf(ben.call('keepSession'))).toBe('ERR_SESSION');
    await ann.call('keepSession');
  }
  expect(await admin.group.tree.list('/')).toEqual(['ann']);
});

test("the store does not take a user's write for another's retry", async () => {
  const { connect } = await begin(['a']);
  const append = (name, key) => {
    const request = { client: 'billing', clientTime: 1, key, after: 0, needs: null };
    const operation = { kind: 'append', bytes: Buffer.from('x') };
    return codeOf(promised((done) => connect(name).write({ operation, ...request }, 30_000, done)));
  };
  for (const name of USERS) {
    await append(name, name);
    expect(await read(connect(name), name)).toBe('x');
  }
  const codes = [await append('ann', 'both'), await append('ben', 'both'), await append('ann', 'both')];
  expect(codes).toEqual(['done', 'ERR_CLIENT_TIME', 'done']);
});

test.for([
  ['readNode', { space: 'keys', path: 'k' }, guardedGroup],
  ['sql', { kind: 'read', database: 'k' }, guardedGroup],
  ['sql', { kind: 'run', database: 'k' }, guardedGroup, 'ERR_OUTCOME'],
  ['copySql', { database: 'k' }, guardedGroup],
  ['sqlDatabases', { prefix: 'k' }, guardedGroup],
  ['read', { key: 'k' }, guarded],
  ['readMany', { keys: ['k'] }, guarded],
  ['history', { key: 'k' }, guarded],
])('%s %j returns nothing if its permission was withdrawn while it waited', async ([name, request, guard, code]) => {
  let prefixes = ['k'];
  let reply = null;
  const permissions = { grantsOf: () => ({ ...NO_GRANTS, read: prefixes, write: prefixes }) };
  const service = guard({ [name]: (_, done) => (reply = done) }, permissions);
  const outcome = codeOf(promised((done) => service[name](request, done, { kind: 'user', name: 'ann' })));
  prefixes = ['other'];
  reply(succeed('secret'));
  expect(await outcome).toBe(code ?? 'ERR_DENIED');
});
