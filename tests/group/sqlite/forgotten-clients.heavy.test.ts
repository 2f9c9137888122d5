import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { fail, promised } from '../../../src/base/outcome.js';
import { GroupAdmin } from '../../../src/client/group/group-admin.js';
import { openGroup } from '../../../src/client/group/group-session.js';
import { connect } from '../../../src/client/library.js';
import { SqlConnection } from '../../../src/client/sql/sql-connection.js';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { openReplica } from '../../../src/server/library.js';

/* The library and a group that remembers only a few clients. */

const PATIENT = { timeoutMs: 60_000 };
const UNKNOWN = { code: 'ERR_OUTCOME', reason: 'forgotten' };
const LOST = fail(new BaristaError('ERR_NO_MAJORITY', 'injected'));
const { electionMs } = GROUP_LIMITS;
let replicas = [];
let client = null;
let db = null;
let connection = null;

beforeAll(async () => {
  Object.assign(GROUP_LIMITS, { state: { clientsMax: 32, sqlBytesMax: 1_500 } });
  replicas = await Promise.all(['a', 'b', 'c'].map((id) => openReplica({ id, listen: 0, group: 'shop', sql: true })));
  client = await connect({ endpoints: replicas.map(({ address }) => `127.0.0.1:${address.port}`) });
  await client.initGroup(PATIENT);
  Object.assign(GROUP_LIMITS, { electionMs: 10_000 });
  connection = new ReplicaConnection({ address: replicas[1].address });
  db = client.group.sql('shop');
  await db.exec('create table orders(what text)', PATIENT);
  await client.group.sql('busy').exec('create table visits(n)', PATIENT);
  await client.group.tree.create('/queue');
  await evict();
});

afterAll(async () => {
  Object.assign(GROUP_LIMITS, { electionMs, state: undefined });
  connection?.close();
  await client?.close();
  for (const replica of replicas) await replica.close();
});

/** A new client. `intercept` gets each request with a `since`, and a function that sends it. */
function groupWith(intercept = (_request, send) => send()) {
  const call = (name, request, timeoutMs, done) => {
    const send = (sent = request) => new Promise((resolve) => connection.call(name, sent, timeoutMs, resolve));
    const isWrite = name === 'changeMany' || request?.since !== undefined;
    void Promise.resolve(isWrite ? intercept(request, send) : send()).then(done);
  };
  const ask = (attempt) => promised((done) => attempt({ call }, 60_000, done));
  return openGroup({ ask });
}

/** Fills both caches with other clients. */
async function evict() {
  for (let i = 0; i < 5; i++) await groupWith().sql('busy').run('insert into visits values (1)', [], PATIENT);
  for (let i = 0; i < 33; i++) await groupWith().keys.put('busy', 'v', PATIENT);
}

/** A client whose first matching request is handled by `first`. */
function groupWithFirst(first, matches = ({ kind }) => kind !== 'begin') {
  let isFirst = true;
  return groupWith((request, send) => {
    if (!isFirst || !matches(request)) return send();
    isFirst = false;
    return first(send);
  });
}

async function executedAndForgotten(send) {
  await send();
  await evict();
  return LOST;
}

/** A leader keeps the result of a commit for 10 seconds, also after the eviction. */
async function changeLeader() {
  const admin = new GroupAdmin({ at: replicas.map(({ address }) => address), timeoutMs: 60_000, tls: null });
  try {
    const leader = await admin.ensureInitialized();
    await admin.moveLeader(leader === 'a' ? 'b' : 'a');
  } finally {
    admin.close();
  }
}

const count = async (what) => (await db.get('select count(*) as n from orders where what = ?', [what], PATIENT)).n;
const order = (target, what, options = PATIENT) => target.run('insert into orders values (?)', [what], options);
const versionOf = async (key) => (await client.group.keys.get(key))?.version ?? 0;

const WRITES = [
  ['a statement', (group, name) => order(group.sql('shop'), name), count],
  ['a script', (group, name) => group.sql('shop').exec(`insert into orders values ('${name}')`, PATIENT), count],
  ['a commit', (group, name) => group.sql('shop').transaction((tx) => order(tx, name), { tries: 3 }), count],
  ['a statement of the shell', (group, name) => inShell(group, `insert into orders values ('${name}')`), count],
  ['a put', (group, name) => group.keys.put(name, 'v', PATIENT), versionOf],
  [
    'a sequential node',
    (group, name) => group.tree.create(`/queue/${name}`, 'v', { sequential: true, ...PATIENT }),
    async (name) => (await client.group.tree.list('/queue')).filter((it) => it.startsWith(name)).length,
  ],
];

async function inShell(group, text) {
  const shell = new SqlConnection(group.sql('shop'), PATIENT);
  try {
    await shell.exec(text);
  } finally {
    await shell.end();
  }
}

describe.each(WRITES)('%s', (title, write, countOf) => {
  const nameOf = (suffix) => `${title.replaceAll(' ', '_')}-${suffix}`;

  test('has an unknown outcome if its reply was lost and its client is forgotten', async () => {
    const group = groupWithFirst((send) => executedAndForgotten(send).finally(changeLeader));
    await expect(write(group, nameOf('lost'))).rejects.toMatchObject(UNKNOWN);
    expect(await countOf(nameOf('lost'))).toBe(1);
  });

  test('succeeds if its first attempt arrives after the whole cache was replaced', async () => {
    await write(
      groupWithFirst((send) => evict().then(() => send())),
      nameOf('slow'),
    );
    expect(await countOf(nameOf('slow'))).toBe(1);
  });

  test('of a new client succeeds if its first attempt is lost, which then has no effect when it arrives', async () => {
    let sendLate = null;
    const lose = (send) => {
      sendLate = send;
      return LOST;
    };
    await write(groupWithFirst(lose), nameOf('late'));
    await evict();
    await sendLate();
    expect(await countOf(nameOf('late'))).toBe(1);
  });
});

test('a client that was idle asks for a recent index, so that its retry succeeds', async () => {
  const group = groupWithFirst(
    () => LOST,
    ({ clientTime }) => clientTime === 2,
  );
  await group.keys.put('idle', 'v');
  await evict();
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 6_000 });
  onTestFinished(() => void vi.useRealTimers());
  expect((await group.keys.put('idle', 'v')).version).toBe(2);
});

test('a drop that is forgotten neither drops a later database nor reports that there was none', async () => {
  const create = () => client.group.sql('old').exec('create table t(n)', PATIENT);
  await create();
  await expect(groupWithFirst(executedAndForgotten).sql('old').drop(PATIENT)).rejects.toMatchObject(UNKNOWN);
  await create();
  const recreate = (send) => executedAndForgotten(send).finally(create);
  await expect(groupWithFirst(recreate).sql('old').drop(PATIENT)).rejects.toMatchObject(UNKNOWN);
  expect((await client.group.databases()).map(({ name }) => name)).toContain('old');
});

test('error.retry() returns the result until the client is forgotten', async () => {
  let isLost = true;
  const group = groupWith((_, send) => send().then((outcome) => (isLost ? LOST : outcome)));
  const error = await order(group.sql('shop'), 'manual', { timeoutMs: 1_000 }).catch((thrown) => thrown);
  isLost = false;
  expect((await error.retry(PATIENT)).changes).toBe(1);
  await evict();
  await expect(error.retry(PATIENT)).rejects.toMatchObject(UNKNOWN);
  expect(await count('manual')).toBe(1);
});

test('changes that share a message are renewed together, or are all unknown', async () => {
  const isShared = (request) => 'commands' in request;
  const putAll = async (group, key) => {
    const outcomes = await Promise.allSettled(Array.from({ length: 20 }, () => group.keys.put(key, 'v', PATIENT)));
    return [outcomes.filter(({ reason }) => reason?.reason === 'forgotten').length, await versionOf(key)];
  };
  const slow = groupWithFirst((send) => evict().then(() => send()), isShared);
  expect(await putAll(slow, 'shared-slow')).toEqual([0, 20]);
  expect(await putAll(groupWithFirst(executedAndForgotten, isShared), 'shared-lost')).toEqual([12, 20]);
});

test('a session is not forgotten', async () => {
  const group = groupWithFirst(executedAndForgotten, ({ action }) => action.kind === 'change');
  await using session = await group.session({ ttlMs: 60_000 });
  expect((await session.keys.put('of-session', 'v', PATIENT)).version).toBe(1);
});

describe('a commit whose replies are lost', () => {
  const losing = (isLost) =>
    groupWith(({ kind }, send) => send().then((outcome) => (kind === 'commit' && isLost() ? LOST : outcome)));

  test('is not repeated by `tries`, although a heartbeat finds its transaction gone', async () => {
    const shop = losing(() => true).sql('shop');
    const work = async (transaction) => {
      await order(transaction, 'heartbeat');
      await transaction.commit({ timeoutMs: 3_500 });
    };
    await expect(shop.transaction(work, { tries: 2 })).rejects.toMatchObject({ code: 'ERR_OUTCOME' });
    expect(await count('heartbeat')).toBe(1);
  });

  test('succeeds when it is called again', async () => {
    let isLost = true;
    const transaction = await losing(() => isLost)
      .sql('shop')
      .begin(PATIENT);
    await order(transaction, 'again');
    await expect(transaction.commit({ timeoutMs: 500 })).rejects.toMatchObject({ code: 'ERR_OUTCOME' });
    isLost = false;
    await transaction.commit(PATIENT);
    expect(await count('again')).toBe(1);
  });
});

describe('a client of release 0.3.0, which sends no `since`,', () => {
  const old = (request) => ({ ...request, since: undefined, after: 0 });

  test('has its first attempt executed, and not its forgotten retry', async () => {
    const group = groupWith((request, send) =>
      request.isAgain ? send(old(request)) : executedAndForgotten(() => send(old(request))),
    );
    await expect(order(group.sql('shop'), 'old')).rejects.toMatchObject(UNKNOWN);
    expect(await count('old')).toBe(1);
  });

  test('may wait for a lock for several attempts', async () => {
    const transaction = await db.begin(PATIENT);
    const group = groupWith(async (request, send) => {
      if (request.isAgain) await transaction.rollback();
      return send({ ...old(request), budgetMs: request.isAgain ? 10_000 : 50 });
    });
    await order(group.sql('shop'), 'waited');
    expect(await count('waited')).toBe(1);
  });
});
