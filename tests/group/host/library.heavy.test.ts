import { afterAll, beforeAll, expect, test } from 'vitest';
import { BaristaError, type Client, connect, json, NodeError } from '../../../src/client/library.js';
import { type EmbeddedReplica, openReplica } from '../../../src/server/library.js';
import { freePort } from '../../support/ports.js';

/* Groups as programs use them: from a client of all members, and from the replica in the program. */

let replicas: EmbeddedReplica[];
let client: Client;

beforeAll(async () => {
  replicas = await Promise.all(['a', 'b', 'c'].map((id) => openReplica({ id, listen: 0, group: 'shop' })));
  client = await connect({ endpoints: replicas.map(({ address }) => `127.0.0.1:${address.port}`) });
  await client.initGroup();
});

afterAll(async () => {
  await client.close();
  for (const replica of replicas) await replica.close();
});

test('a group is initialized when the last of its replicas has started', async () => {
  const options = { listen: 0, group: 'van' };
  const first = await openReplica({ id: 'one', ...options });
  const absent = await openReplica({ id: 'two', ...options, listen: await freePort() });
  const addresses = [first, absent].map(({ address }) => `127.0.0.1:${address.port}`);
  await absent.close();
  const founder = await connect({ endpoints: addresses });
  const early = await refusal(founder.initGroup({ timeoutMs: 100 }));
  expect(early).toMatchObject({ code: 'ERR_CONN', message: expect.stringContaining(addresses[1]) });
  const founded = founder.initGroup();
  const late = await openReplica({ id: 'two', ...options, listen: addresses[1] });
  await founded;
  expect(await late.group.keys.put('k', 'v')).toMatchObject({ version: 1 });
  await founder.close();
  for (const replica of [first, late]) await replica.close();
});

const refusal = (call) => call.then(() => expect.fail('it was not refused')).catch((error) => error);

test('nodes are created, set, read and removed, with the version that is expected', async () => {
  const { tree } = client.group;
  const created = await tree.create('/menu', 'tea');
  expect(created).toEqual({ path: '/menu', version: 1, index: expect.any(Number) });
  const set = await tree.set('/menu', 'coffee', { version: 1 });
  expect(set.index).toBeGreaterThan(created.index);
  for (const { group } of replicas) {
    expect(await group.tree.get('/menu')).toEqual({
      path: '/menu',
      value: 'coffee',
      version: 2,
      created: created.index,
      changed: set.index,
      session: null,
    });
  }
  const error = await refusal(tree.set('/menu', 'milk', { version: 1 }));
  expect(error).toBeInstanceOf(NodeError);
  expect(error).toBeInstanceOf(BaristaError);
  expect(error).toMatchObject({ code: 'ERR_NODE', fault: 'version', path: '/menu', version: 2 });
  expect(await refusal(tree.create('/menu'))).toMatchObject({ fault: 'exists' });
  expect(await refusal(tree.create('/a/b'))).toMatchObject({ fault: 'no parent' });
  expect(await tree.list('/')).toContain('menu');
  expect(await tree.remove('/menu')).toMatchObject({ version: 0 });
  expect(await tree.get('/menu')).toBeUndefined();
  expect(await tree.list('/menu')).toEqual([]);
});

test('a batch is atomic', async () => {
  const prices = client.group.tree.withCodec(json());
  await prices.batch([
    { kind: 'create', path: '/price' },
    { kind: 'create', path: '/price/n', value: 1, sequential: true },
    { kind: 'create', path: '/price/n', value: 2, sequential: true },
  ]);
  expect(await prices.list('/price')).toEqual(['n0000000000', 'n0000000001']);
  const parts = [
    { kind: 'set', path: '/price/n0000000000', value: 5 },
    { kind: 'check', path: '/price/n0000000001', version: 7 },
  ];
  expect(await refusal(prices.batch(parts))).toMatchObject({
    fault: 'version',
    path: '/price/n0000000001',
    version: 1,
  });
  expect((await prices.get('/price/n0000000000')).value).toBe(1);
});

test('exactly one of several clients that compete for a key gets it', async () => {
  const names = ['Ana', 'Ben', 'Cem', 'Dua'];
  const got = await Promise.all(names.map((name) => client.group.keys.compareAndSet('table/7', 0, name)));
  const winners = names.filter((_, i) => got[i] !== undefined);
  expect(winners).toHaveLength(1);
  const { keys } = replicas[0].group;
  expect(await keys.get('table/7')).toMatchObject({ value: winners[0], version: 1 });
  expect(await keys.list('table/')).toEqual(['table/7']);
  expect(await keys.list('')).toEqual(['table/7']);
  const all = keys.watch('', { recursive: true, from: 'start' })[Symbol.asyncIterator]();
  expect((await all.next()).value).toMatchObject({ path: 'table/7', value: winners[0] });
  await keys.put('till', 'open');
  expect((await all.next()).value).toMatchObject({ path: 'till', value: 'open' });
  await all.return();
  await keys.delete('till');
  expect(await keys.delete('table/7')).toMatchObject({ path: 'table/7', version: 0 });
  expect(await keys.delete('table/7')).toMatchObject({ version: 0 });
  expect(await refusal(keys.delete('table/7', { version: 1 }))).toMatchObject({ code: 'ERR_NODE' });
});

test('each member forwards a read to the leader, or serves it locally', async () => {
  await client.group.keys.put('till', 'open');
  for (const { group } of replicas) {
    for (const read of ['current', 'leader'])
      expect(await group.keys.get('till', { read })).toMatchObject({ value: 'open' });
    await expect.poll(() => group.keys.get('till', { read: 'here' })).toMatchObject({ value: 'open' });
  }
  await client.group.keys.delete('till');
});

test('a watch delivers existing entries, then each change with its value', async () => {
  const { tree } = client.group;
  await tree.create('/settings');
  await tree.create('/settings/color', 'green');
  const watch = replicas[1].group.tree.watch('/settings', { recursive: true, from: 'start' });
  const events = watch[Symbol.asyncIterator]();
  const next = async () => {
    const { value } = await events.next();
    return [value.path, value.value, value.version];
  };
  expect(await next()).toEqual(['/settings', '', 1]);
  expect(await next()).toEqual(['/settings/color', 'green', 1]);
  await tree.set('/settings/color', 'blue');
  expect(await next()).toEqual(['/settings/color', 'blue', 2]);
  await tree.remove('/settings/color');
  expect(await next()).toEqual(['/settings/color', undefined, 0]);
  const { cursor } = watch;
  watch.close();
  expect(await events.next()).toEqual({ done: true, value: undefined });

  await tree.create('/settings/size', 'small');
  for await (const event of tree.watch('/settings', { recursive: true, from: cursor })) {
    expect(event).toMatchObject({ path: '/settings/size', value: 'small' });
    break;
  }
});

test('the nodes of a session are deleted with it', async () => {
  const { tree } = client.group;
  // A stall or an election that lasts three quarters of this time expires the session.
  const ttlMs = 5_000;
  const session = await client.group.session({ ttlMs });
  await session.tree.create('/here', 'me', { ephemeral: true });
  expect(await tree.get('/here')).toMatchObject({ session: session.id });
  // It sends heartbeats automatically.
  await new Promise((resolve) => setTimeout(resolve, ttlMs + 2_000));
  expect(await tree.get('/here')).toBeDefined();
  await session.close();
  expect(await tree.get('/here')).toBeUndefined();
  expect(session.signal.aborted).toBe(false);
  expect(await refusal(session.tree.get('/here'))).toMatchObject({ code: 'ERR_CLOSED' });
});

test('a session whose program cannot reach the group says that it was lost', async () => {
  const apart = await connect({ endpoints: client.endpoints.map(({ port }) => `127.0.0.1:${port}`) });
  const session = await apart.group.session({ ttlMs: 3_000 });
  await session.tree.create('/apart', 'me', { ephemeral: true });
  await apart.close();
  if (!session.signal.aborted) await new Promise((resolve) => session.signal.addEventListener('abort', resolve));
  expect(session.signal.reason).toMatchObject({ code: 'ERR_SESSION' });
  expect(await refusal(session.tree.get('/'))).toMatchObject({ code: 'ERR_SESSION' });
  await expect.poll(() => client.group.tree.get('/apart')).toBeUndefined();
});

test('invalid input is rejected immediately, with advice', async () => {
  const { tree, keys, session } = client.group;
  for (const [call, code, text] of [
    [() => tree.create('menu'), 'ERR_INVALID_KEY', 'does not begin with /'],
    [() => tree.set('/', 'x'), 'ERR_INVALID_KEY', 'is the root'],
    [() => tree.get(7), 'ERR_INVALID_KEY', 'must be a string'],
    [() => tree.create('/a', 'x', { ephemeral: true }), 'ERR_OPTION', 'has no session'],
    [() => tree.create('/a', 'x', { sequentil: true }), 'ERR_OPTION', 'did you mean "sequential"'],
    [() => tree.set('/a', 'x', { version: -1 }), 'ERR_OPTION', 'integer, not -1'],
    [() => tree.get('/a', { read: 'there' }), 'ERR_OPTION', '"current", "leader" or "here"'],
    [() => tree.batch([]), 'ERR_BATCH', '0 parts'],
    [() => tree.batch([{ kind: 'delete', path: '/a' }]), 'ERR_OPTION', 'not "delete"'],
    [() => keys.put('a', 7), 'ERR_INVALID_VALUE', 'expected a string'],
    [() => keys.put('a', 'x'.repeat(2 ** 20 + 1)), 'ERR_INVALID_VALUE', 'bytes'],
    [() => keys.compareAndSet('a', undefined, 'x'), 'ERR_OPTION', 'needs a version'],
    [() => session({ ttlMs: 5 }), 'ERR_OPTION', 'from 1000 to'],
    [async () => tree.watch('/a', { from: 'begin' }), 'ERR_OPTION', '"start"'],
    [() => openReplica({ id: 'x', group: 'shop' }), 'ERR_OPTION', 'requires listen'],
    [() => client.initGroup(), 'ERR_GROUP', 'already initialized'],
  ]) {
    const error = await refusal(call());
    expect([error.code, error.message]).toEqual([code, expect.stringContaining(text)]);
  }
});

test('a replica of no group says so', async () => {
  const alone = await openReplica({ id: 'alone' });
  const error = await refusal(alone.group.tree.get('/'));
  expect(error).toMatchObject({ code: 'ERR_GROUP', message: expect.stringContaining('takes part in no group') });
  await alone.close();
});
