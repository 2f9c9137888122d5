import { afterAll, beforeAll, expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { fail, promised } from '../../../src/base/outcome.js';
import { GroupClient, spacesFor } from '../../../src/client/group/group-client.js';
import { type Client, connect } from '../../../src/client/library.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { type EmbeddedReplica, openReplica } from '../../../src/server/library.js';

/* Concurrent changes of one client share a message, and behave as if each had its own. */

let replicas: EmbeddedReplica[];
let client: Client;
let connection: ReplicaConnection;
let clients = 0;

beforeAll(async () => {
  replicas = await Promise.all(['a', 'b', 'c'].map((id) => openReplica({ id, listen: 0, group: 'shop' })));
  client = await connect({ endpoints: replicas.map(({ address }) => `127.0.0.1:${address.port}`) });
  await client.initGroup();
  connection = new ReplicaConnection({ address: replicas[1].address });
});

afterAll(async () => {
  connection.close();
  await client.close();
  for (const replica of replicas) await replica.close();
});

const refuse = (done, code) => setImmediate(done, fail(new BaristaError(code, 'injected')));
const times = (count, call) => Array.from({ length: count }, (_, i) => call(i));
const codesOf = async (calls) => (await Promise.allSettled(calls)).map(({ reason }) => reason?.code ?? 'ok');

/** A client whose calls pass through `intercept`, which may forward them. `sent` lists their names. */
function observed(intercept = (_name, forward, done) => forward(done)) {
  const sent = [];
  const call = (name, request, timeoutMs, done) => {
    sent.push(name);
    intercept(name, (answered) => connection.call(name, request, timeoutMs, answered), done);
  };
  const route = { ask: (ask) => promised((done) => ask({ call }, 60_000, done)) };
  return { sent, ...spacesFor(new GroupClient(`client-${++clients}`, route)) };
}

function expectInOrder(changes) {
  expect(changes.map(({ version }) => version)).toEqual(times(changes.length, (i) => i + 1));
  expect(new Set(changes.map(({ index }) => index)).size).toBe(changes.length);
}

test('a few changes are sent at once, and many share messages', async () => {
  const { keys, sent } = observed();
  const few = times(8, () => keys.put('many', 'v'));
  expect(sent).toEqual(times(8, () => 'agree'));
  expectInOrder(await Promise.all([...few, ...times(300, () => keys.put('many', 'v'))]));
  expect(sent.filter((name) => name === 'changeMany')).toHaveLength(3);
});

test('changes that cannot share a message keep their place in the order', async () => {
  const { keys, sent } = observed();
  const variants = [
    () => keys.put('mixed', 'v', { signal: new AbortController().signal }),
    () => keys.put('mixed', 'v'.repeat(5_000)),
    () => keys.put('mixed', 'v', { timeoutMs: 60_000 }),
    async () => (await keys.batch([{ kind: 'put', key: 'mixed', value: 'v' }]))[0],
  ];
  expectInOrder(await Promise.all(times(200, (i) => (i % 7 === 6 ? variants[i % 4]() : keys.put('mixed', 'v')))));
  expect(sent).toContain('changeMany');
});

test('a codec may reuse its buffer as soon as a call has returned', async () => {
  const buffer = new Uint8Array(1);
  const codec = { name: 'byte', encode: (byte) => buffer.fill(byte), decode: ([byte]) => byte };
  const keys = observed().keys.withCodec(codec);
  await Promise.all(times(40, (i) => keys.put(`byte/${i}`, i)));
  const nodes = await Promise.all(times(40, (i) => keys.get(`byte/${i}`)));
  expect(nodes.map(({ value }) => value)).toEqual(times(40, (i) => i));
});

test('a message whose reply is lost is applied once', async () => {
  let isLost = false;
  const { keys, sent } = observed((name, forward, done) => {
    if (name !== 'changeMany' || isLost) return forward(done);
    isLost = true;
    forward(() => refuse(done, 'ERR_NO_MAJORITY'));
  });
  expectInOrder(await Promise.all(times(50, () => keys.put('lost', 'v'))));
  expect(sent.filter((name) => name === 'changeMany')).toHaveLength(2);
  expect(await keys.get('lost')).toMatchObject({ version: 50 });
});

test.each([20, 8])('change %i of a message fails alone, whether the member or the state rejects it', async (at) => {
  const { tree } = observed();
  const path = `/alone-${at}`;
  const calls = times(40, (i) => {
    if (i === at) return tree.create(`/${'n'.repeat(4_090)}`, undefined, { sequential: true });
    return tree.create(i === 30 ? '/absent/child' : `${path}-${i}`);
  });
  expect(await codesOf(calls)).toEqual(times(40, (i) => ({ [at]: 'ERR_INVALID_KEY', 30: 'ERR_NODE' })[i] ?? 'ok'));
  expect((await tree.list('/')).filter((name) => name.startsWith(path.slice(1)))).toHaveLength(38);
});

test('without a quorum every change fails with that reason, and the client remains usable', async () => {
  let hasQuorum = false;
  const { keys } = observed((_name, forward, done) => (hasQuorum ? forward(done) : refuse(done, 'ERR_NO_MAJORITY')));
  const failed = times(900, () => keys.put('quorum', 'v', { timeoutMs: 1_000 }));
  expect(new Set(await codesOf(failed))).toEqual(new Set(['ERR_NO_MAJORITY']));
  hasQuorum = true;
  expectInOrder(await Promise.all(times(900, () => keys.put('quorum', 'v'))));
});

test('a client that is busy from a refusal until its deadline reports the refusal, not a timeout', async () => {
  const call = (_name, _request, _timeoutMs, done) => {
    done(fail(new BaristaError('ERR_NO_MAJORITY', 'injected')));
    // Blocks the event loop while the client pauses before its next round.
    setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500));
  };
  const ask = async (send, { what, deadline }) => {
    deadline.check(what);
    return promised((done) => send({ call }, 60_000, done));
  };
  const { keys } = spacesFor(new GroupClient('busy', { ask }));
  await expect(keys.put('busy', 'v', { timeoutMs: 500 })).rejects.toMatchObject({ code: 'ERR_NO_MAJORITY' });
});

test('the limit on calls in flight counts the changes in shared messages', async () => {
  const codes = await codesOf(times(1_100, (i) => client.group.keys.put(`limit/${i}`, 'v')));
  expect(codes).toEqual(times(1_100, (i) => (i < 1_024 ? 'ok' : 'ERR_OVERLOADED')));
});

test('a session closes after the changes that it has begun', async () => {
  await using direct = await connect({ endpoints: [`127.0.0.1:${replicas[0].address.port}`] });
  const session = await direct.group.session();
  const created = times(40, (i) => session.tree.create(`/ephemeral-${i}`, 'v', { ephemeral: true }));
  await session.close();
  expect(new Set(await codesOf(created))).toEqual(new Set(['ok']));
  expect(await direct.group.tree.get('/ephemeral-39')).toBeUndefined();
});

test('a program that embeds a member shares messages too', async () => {
  expectInOrder(await Promise.all(times(200, () => replicas[2].group.keys.put('embedded', 'v'))));
});
