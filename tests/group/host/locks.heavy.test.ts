import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { fail } from '../../../src/base/outcome.js';
import { connect, Election, type Group, json, type Lease, Lock } from '../../../src/client/library.js';
import { LocalRoute } from '../../../src/client/session/local-route.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { type EmbeddedReplica, openReplica } from '../../../src/server/library.js';

/* Locks and elections on a group of one member. tests/docs/examples/groups.long.test.ts kills the leader of a larger one. */

const POLL = { timeout: 30_000, interval: 5 };
let replica: EmbeddedReplica;
let group: Group;

beforeAll(async () => {
  replica = await openReplica({ id: 'a', listen: 0, group: 'shop' });
  const client = await connect({ endpoints: [`127.0.0.1:${replica.address.port}`] });
  await client.initGroup();
  await client.close();
  ({ group } = replica);
});
afterAll(() => replica.close());

async function remoteClient() {
  const client = await connect({ endpoints: [`127.0.0.1:${replica.address.port}`] });
  onTestFinished(() => client.close());
  return client;
}

/** Replaces the calls of remote clients. `send(done)` performs the real call. */
function intercept(handle) {
  const { call } = ReplicaConnection.prototype;
  const spy = vi.spyOn(ReplicaConnection.prototype, 'call').mockImplementation(function (name, request, ms, done) {
    handle({ name, request, done, send: (received) => call.call(this, name, request, ms, received) });
  });
  onTestFinished(() => spy.mockRestore());
}

const LOST = fail(new BaristaError('ERR_CONN', 'the connection was lost'));
const queued = (path, length) => expect.poll(() => group.tree.list(path), POLL).toHaveLength(length);
const aborted = (signal) => expect.poll(() => signal.reason?.code, POLL).toBe('ERR_SESSION');

test('waiters acquire a lock in queue order, with rising tokens', async () => {
  const lock = new Lock(group, '/locks/fair');
  const first = await lock.acquire();
  const order = [];
  const runs = [];
  for (let i = 0; i < 5; i++) {
    runs.push(lock.run(({ token }) => order.push({ i, token })));
    await queued(lock.path, i + 2);
  }
  expect(order).toEqual([]);
  await first.release();
  await Promise.all(runs);
  expect(order.map(({ i }) => i)).toEqual([0, 1, 2, 3, 4]);
  const tokens = [first.token, ...order.map(({ token }) => token)];
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  expect(first.signal.aborted).toBe(false);
});

test('concurrent calls exclude each other while the queue is created and pruned', async () => {
  const lock = new Lock((await remoteClient()).group, '/new/deep/counter');
  const increment = async () => {
    const count = Number((await group.keys.get('count'))?.value ?? 0);
    await group.keys.put('count', `${count + 1}`);
  };
  const worker = async () => {
    for (let i = 0; i < 5; i++) await lock.run(increment);
  };
  await Promise.all(Array.from({ length: 6 }, worker));
  expect((await group.keys.get('count')).value).toBe('30');
  expect(await group.tree.list('/new/deep')).toEqual([]);
});

test('a client may have more waiters than calls, of which only some are queued in the group', async () => {
  const lock = new Lock(group, '/locks/crowd');
  const holder = await lock.acquire();
  const cancels = Array.from({ length: 1_500 }, () => new AbortController());
  const waiters = cancels.map(({ signal }) => lock.run(() => 'ran', { signal }).catch(({ code }) => code));
  await queued(lock.path, 32);
  for (const cancel of cancels.slice(0, -2).reverse()) cancel.abort();
  await holder.release();
  expect(await Promise.all(waiters)).toEqual([...Array(1_498).fill('ERR_ABORTED'), 'ran', 'ran']);
});

test("a release succeeds although the client's call limit rejects its first attempt", async () => {
  const lock = new Lock(group, '/locks/overloaded', { ttlMs: 3_600_000 });
  const lease = await lock.acquire();
  const ask = vi.spyOn(LocalRoute.prototype, 'ask');
  onTestFinished(() => ask.mockRestore());
  ask.mockRejectedValueOnce(new BaristaError('ERR_OVERLOADED', 'too many calls'));
  await lease.release();
  expect(await group.tree.list(lock.path)).toEqual([]);
});

test("a lock leaves a user's node and its other children alone", async () => {
  await group.tree.create('/mine', 'settings');
  await new Lock(group, '/mine').run(() => undefined);
  expect((await group.tree.get('/mine')).value).toBe('settings');
  await group.tree.create('/mine/0000000000');
  expect(await new Lock(group, '/mine').run(() => 'ran')).toBe('ran');
});

test('exactly one of several tryAcquire calls succeeds', async () => {
  const lock = new Lock(group, '/locks/try');
  const leases = (await Promise.all([1, 2, 3].map(() => lock.tryAcquire()))).filter(Boolean);
  expect(leases).toHaveLength(1);
  expect(await lock.tryAcquire()).toBeUndefined();
  await leases[0].release();
  await queued(lock.path, 0);
});

test('a waiter that times out or is cancelled leaves the queue, and does not let its successor in', async () => {
  const lock = new Lock(group, '/locks/wait');
  const holder = await lock.acquire();
  await expect(lock.acquire({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  await queued(lock.path, 1);
  const cancel = new AbortController();
  const cancelled = lock.acquire({ signal: cancel.signal }).catch(({ code }) => code);
  await queued(lock.path, 2);
  const successor = lock.run(() => group.tree.get(holder.guard.path));
  await queued(lock.path, 3);
  cancel.abort();
  expect(await cancelled).toBe('ERR_ABORTED');
  await queued(lock.path, 2);
  await holder.release();
  expect(await successor).toBeUndefined();
});

test('run releases the lock when the work fails', async () => {
  const lock = new Lock(group, '/locks/failing');
  await expect(lock.run(() => Promise.reject(new RangeError()))).rejects.toBeInstanceOf(RangeError);
  expect(await group.tree.get(lock.path)).toBeUndefined();
});

test('a holder whose entry is removed gets its signal, and its guard fails under the next holder', async () => {
  const lock = new Lock(group, '/locks/broken');
  let guard: Lease['guard'];
  const work = async (lease) => {
    ({ guard } = lease);
    await group.tree.batch([guard]);
    await group.tree.remove(guard.path);
    await aborted(lease.signal);
  };
  await expect(lock.run(work)).rejects.toMatchObject({ code: 'ERR_SESSION' });
  await lock.run(() => expect(group.tree.batch([guard])).rejects.toMatchObject({ code: 'ERR_NODE' }));
});

test('lost responses leave no second entry in the queue', async () => {
  const lock = new Lock((await remoteClient()).group, '/locks/lossy');
  const seen = new Set();
  intercept(({ name, request, send, done }) => {
    const id = `${request?.client}/${request?.clientTime}`;
    const isLost = name === 'agree' && !seen.has(id);
    seen.add(id);
    send((outcome) => done(isLost ? LOST : outcome));
  });
  expect(await lock.run(() => group.tree.list(lock.path))).toHaveLength(1);
  expect(await group.tree.list(lock.path)).toEqual([]);
});

test('a call that is cancelled before it learns the name of its entry still removes it', async () => {
  const lock = new Lock((await remoteClient()).group, '/unnamed', { ttlMs: 3_600_000 });
  const cancel = new AbortController();
  intercept(({ request, send, done }) =>
    send((outcome) => (request?.action?.changes?.at(-1).isEphemeral ? cancel.abort() : done(outcome))),
  );
  await expect(lock.acquire({ signal: cancel.signal })).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  await queued(lock.path, 0);
});

test('a partitioned holder and waiter both learn of it, and the lock passes on', async () => {
  const remote = new Lock((await remoteClient()).group, '/locks/partition', { ttlMs: 2_000 });
  const holder = await remote.acquire();
  const waiter = remote.acquire().catch(({ code }) => code);
  await queued(remote.path, 2);
  intercept(({ done }) => done(LOST));
  const next = await new Lock(group, remote.path).acquire();
  await aborted(holder.signal);
  expect(await waiter).toBe('ERR_SESSION');
  expect(next.token).toBeGreaterThan(holder.token);
  await next.release();
});

test('a session that expired before its response arrived is not returned', async () => {
  const client = await remoteClient();
  // The first response is withheld, so the client retries only after its attempt has timed out.
  let opens = 0;
  intercept(({ request, send, done }) =>
    send((outcome) =>
      request?.action?.kind === 'open' && ++opens === 1 ? setTimeout(done, 2_500, LOST) : done(outcome),
    ),
  );
  await expect(client.group.session({ ttlMs: 1_000 })).rejects.toMatchObject({ code: 'ERR_SESSION' });
});

test('closing the client fires the signal of its leases', async () => {
  const client = await remoteClient();
  const lease = await new Lock(client.group, '/locks/closed').acquire();
  await client.close();
  await aborted(lease.signal);
  await lease.release();
});

test('an observer sees each leader in turn, and the gaps between them', async () => {
  const election = new Election(group, '/leaders/nightly', { codec: json() });
  const leaders = election.observe();
  const next = async () => (await leaders.next()).value;
  expect(await next()).toBeUndefined();
  const ana = await election.campaign({ port: 1 });
  expect(await next()).toEqual({ value: { port: 1 }, token: ana.token });
  const campaign = election.campaign({ port: 2 });
  await queued(election.path, 2);
  expect((await election.leader()).value).toEqual({ port: 1 });
  await ana.release();
  const ben = await campaign;
  expect(await next()).toEqual({ value: { port: 2 }, token: ben.token });
  await ben.release();
  expect(await next()).toBeUndefined();
  await leaders.return(undefined);
});

test.each([
  ['no group', () => new Lock(replica, '/a'), 'ERR_OPTION'],
  ['a relative path', () => new Lock(group, 'printer'), 'ERR_INVALID_KEY'],
  ['the root', () => new Election(group, '/'), 'ERR_INVALID_KEY'],
  ['an unknown option', () => new Lock(group, '/a').acquire({ timeout: 5 }), 'ERR_OPTION'],
  ['a negative timeout', () => new Lock(group, '/a').acquire({ timeoutMs: -1 }), 'ERR_OPTION'],
  ['a short session timeout', () => new Lock(group, '/a', { ttlMs: 1 }).acquire(), 'ERR_OPTION'],
  ['a signal that has fired', () => new Lock(group, '/a').acquire({ signal: AbortSignal.abort() }), 'ERR_ABORTED'],
  ['no function', () => new Lock(group, '/a').run(), 'ERR_OPTION'],
  ['no value', () => new Election(group, '/a').campaign(), 'ERR_INVALID_VALUE'],
])('%s is rejected', async (_, call, code) => {
  await expect((async () => call())()).rejects.toMatchObject({ code });
  expect(await group.tree.get('/a')).toBeUndefined();
});
