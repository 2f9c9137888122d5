import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { originOf, type ReplicaId } from '../../../src/base/ids.js';
import { fail, promised, succeed } from '../../../src/base/outcome.js';
import { type Client, type ConnectOptions, connect } from '../../../src/client/library.js';
import { type GroupService, NO_GROUP } from '../../../src/group/host/calls.js';
import { NO_ANSWER } from '../../../src/group/machine/sql-values.js';
import type { Submission } from '../../../src/kv/core/messages/calls.js';
import type { ReadReply } from '../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { type Listener, type ListenOptions, listen } from '../../../src/rpc/server.js';
import { type KvService, memoryService, ORIGIN, TERMS } from '../../rpc/memory-service.js';
import { startServer } from '../../rpc/replica.js';
import { freePort } from '../../support/ports.js';
import { expectCode } from './error-suite.js';
import { errorOf, eventually } from './world.js';

/* One client of several replicas, some of which fail. */

const nameOf = ({ address }: Listener): string => `${address.host}:${address.port}`;

async function open(servers: readonly (Listener | string)[], options: Partial<ConnectOptions> = {}): Promise<Client> {
  const endpoints = servers.map((server) => (typeof server === 'string' ? server : nameOf(server)));
  const client = await connect({ endpoints, attemptMs: 10_000, ...options });
  onTestFinished(() => client.close());
  return client;
}

const serve = (service: KvService, port = 0): Promise<Listener> => startServer({ service, port });
const found: ReadReply<Uint8Array> = {
  kind: 'found',
  value: Buffer.from('v'),
  stamp: { origin: ORIGIN, acceptTime: 1 },
};

/** A replica that counts what it is asked, and answers as `respond` says. */
function counting(respond: Partial<KvService> = {}) {
  const asked = { reads: 0, writes: [] as Submission<KvOperation>[] };
  const inner = memoryService(respond);
  const service: KvService = {
    ...inner,
    read: (request, done) => {
      asked.reads += 1;
      inner.read(request, done);
    },
    write: (request, done) => {
      asked.writes.push(request);
      inner.write(request, done);
    },
  };
  return { service, asked };
}

/**
 * Delays every reply by this much. A stall of this process lengthens the first round trip to a near replica too, so the
 * first probe waits in many steps, and then as long again as the replica has existed.
 */
function farAway(service: KvService, ms: number): KvService {
  const later =
    <Args extends unknown[]>(call: (...args: Args) => void) =>
    (...args: Args): void =>
      void delay(ms).then(() => call(...args));
  const createdAt = performance.now();
  let isProbed = false;
  const holds: KvService['holds'] = async (...args) => {
    if (isProbed) return later(service.holds)(...args);
    isProbed = true;
    for (let step = 0; step < ms; step++) await delay(1);
    await delay(performance.now() - createdAt);
    service.holds(...args);
  };
  return { ...service, holds, read: later(service.read), write: later(service.write) };
}

describe('a client', () => {
  test('uses the nearest replica by measured round trip, whatever its position in the list', async () => {
    const [far, near] = [counting(), counting()];
    const client = await open([await serve(farAway(far.service, 40)), await serve(near.service)]);
    await eventually('both are measured', () => client.endpoints.every(({ roundTripMs }) => roundTripMs !== null));
    for (let i = 0; i < 5; i++) await client.session().get('k');
    expect([far.asked.reads, near.asked.reads]).toEqual([0, 5]);
    expect(client.endpoints).toMatchObject([
      { id: 'r1', lastError: null },
      { id: 'r1', lastError: null },
    ]);
  });

  test('sends SQL writes to the leader, however far it is, and reads to the nearest replica', async () => {
    const asked: string[] = [];
    /** A member that knows who leads. */
    const member = (id: string, leader: string | null): Partial<ListenOptions> => {
      const status: KvService['status'] = (done) =>
        memoryService().status((outcome) =>
          done(outcome.ok ? succeed({ ...outcome.value, origin: originOf(id as ReplicaId, 1) }) : outcome),
        );
      const sql: GroupService['sql'] = ({ kind }, done) => {
        asked.push(`${id} ${kind}`);
        done(succeed({ index: 1, answer: NO_ANSWER, ...(leader === null ? {} : { leader }) }));
      };
      return { service: { ...memoryService(), status }, group: { ...NO_GROUP, sql } };
    };
    const far = member('far', null);
    const client = await open([
      await startServer({ ...far, service: farAway(far.service as KvService, 40) }),
      await startServer(member('near', 'far')),
    ]);
    await eventually('both are measured', () => client.endpoints.every(({ roundTripMs }) => roundTripMs !== null));
    const db = client.group.sql('shop');
    await db.run('delete from orders');
    await db.run('delete from orders');
    await db.all('select 1');
    await db.transaction((transaction) => transaction.run('delete from orders'));
    expect(asked).toEqual(['near run', 'far run', 'near read', 'far begin', 'far run', 'far commit']);
  });

  test('fails over when a replica is down, and fails back when it returns', async () => {
    const [near, far] = [counting(), counting()];
    const service = near.service;
    const port = await freePort();
    const first = await promised<Listener>((done) => listen({ host: '127.0.0.1', port, service }, done));
    const client = await open([first, await serve(farAway(far.service, 40))]);
    await eventually('both are measured', () => client.endpoints.every(({ roundTripMs }) => roundTripMs !== null));
    const session = client.session();
    await session.get('k');
    await promised<void>((done) => first.close(done));
    await session.get('k');
    expect([near.asked.reads, far.asked.reads]).toEqual([1, 1]);
    expect(client.endpoints[0]).toMatchObject({ lastError: 'ERR_CONN' });
    await serve(service, first.address.port);
    await eventually('it is asked again', async () => {
      await session.get('k');
      return near.asked.reads > 1;
    });
  });

  test('retries a write with the same client time, so that it takes effect once', async () => {
    const deaf = counting({ write: () => undefined });
    const heard = counting();
    const client = await open([await serve(deaf.service), await serve(farAway(heard.service, 20))], {
      attemptMs: 2_000,
    });
    await eventually('both are measured', () => client.endpoints.every(({ roundTripMs }) => roundTripMs !== null));
    const session = client.session();
    expect(await session.put('k', 'v')).toMatchObject({ kind: 'accepted' });
    expect(await session.put('k', 'w')).toMatchObject({ kind: 'accepted' });
    const [first, again] = [deaf.asked.writes[0], heard.asked.writes[0]];
    expect(again).toEqual(first);
    const times = heard.asked.writes.map(({ clientTime }) => clientTime);
    expect(times).toEqual([1, 2]);
  });

  test('does not retry a write beyond the retry window', async () => {
    const { service, asked } = counting({ write: (_, done) => done(fail(new BaristaError('ERR_STORAGE', 'full'))) });
    const forgetful: KvService = {
      ...service,
      status: (done) =>
        service.status((outcome) => {
          if (!outcome.ok) return done(outcome);
          done(succeed({ ...outcome.value, terms: { ...TERMS, clock: 'hybrid', retryWindowMs: 0 } }));
        }),
    };
    const client = await open([await serve(forgetful)]);
    expect(await errorOf(client.session().put('k', 'v'))).toMatchObject({ code: 'ERR_STORAGE' });
    expect(asked.writes).toHaveLength(1);
  });

  test.each(['ERR_PROCEDURE', 'ERR_CORRUPT'] as const)(
    'fails over from a replica that cannot serve (%s), and stops retrying if none can',
    async (code) => {
      const unable = () => counting({ read: (_, done) => done(fail(new BaristaError(code, 'unable'))) });
      const [near, far] = [unable(), counting({ read: (_, done) => done(succeed(found)) })];
      const client = await open([await serve(near.service), await serve(farAway(far.service, 30))]);
      await eventually('both are measured', () => client.endpoints.every(({ roundTripMs }) => roundTripMs !== null));
      expect(await client.session().get('k')).toMatchObject({ value: 'v' });
      const only = unable();
      const alone = await open([await serve(only.service)]);
      expect(await errorOf(alone.session().get('k'))).toMatchObject({ code });
      expect([near, far, only].map(({ asked }) => asked.reads)).toEqual([1, 1, 1]);
    },
  );

  test('backs off from an overloaded replica, and retries until its deadline', async () => {
    let refusals = 3;
    const overloaded = counting({
      read: (_, done) => done(refusals-- > 0 ? fail(new BaristaError('ERR_OVERLOADED', 'busy')) : succeed(found)),
    });
    const client = await open([await serve(overloaded.service)]);
    expect(await client.session().get('k')).toMatchObject({ value: 'v' });
    expect(overloaded.asked.reads).toBe(4);
    refusals = Number.POSITIVE_INFINITY;
    const error = await errorOf(client.session().get('k', { timeoutMs: 300 }));
    expect(error).toMatchObject({ code: 'ERR_OVERLOADED', cause: { code: 'ERR_OVERLOADED' } });
    // 50 ms at first, and longer each time.
    expect(overloaded.asked.reads).toBeLessThan(4 + 8);
  });

  test('keeps the deadline of a call when a replica hangs', async () => {
    const hung = counting({ read: () => undefined });
    const client = await open([await serve(hung.service)], { attemptMs: 10_000 });
    expect(await errorOf(client.session().get('k', { timeoutMs: 50 }))).toMatchObject({ code: 'ERR_TIMEOUT' });
    const controller = new AbortController();
    const read = client.session().get('k', { signal: controller.signal });
    controller.abort();
    expect(await errorOf(read)).toMatchObject({ code: 'ERR_ABORTED' });
  });

  test('does not fail over for a request that no replica would accept', async () => {
    const { service, asked } = counting({
      write: (_, done) => done(fail(new BaristaError('ERR_CLIENT_TIME', 'named already'))),
    });
    const client = await open([await serve(service), await serve(service)]);
    expect(await errorOf(client.session().put('k', 'v'))).toMatchObject({ code: 'ERR_CLIENT_TIME' });
    expect(asked.writes).toHaveLength(1);
  });
});

describe('a scan', () => {
  const pages = (keys: readonly string[], snapshot: number | null) =>
    counting({
      scan: ({ after, snapshot: asked }, done) => {
        const at = after === null ? 0 : keys.indexOf(after) + 1;
        if (after !== null && asked !== snapshot) return done(fail(new BaristaError('ERR_SNAPSHOT', 'gone')));
        const key = keys[at] as string;
        const entry = { key, value: Buffer.from('v'), stamp: { origin: ORIGIN, acceptTime: 1 } };
        const upTo = at < keys.length - 1 ? key : null;
        done(succeed({ kind: 'page', entries: [entry], upTo, snapshot: upTo === null ? null : snapshot }));
      },
    });
  const keysOf = async (client: Client, snapshot: boolean): Promise<string[]> => {
    const scan = await client.session().scan({ snapshot });
    if (scan.kind === 'missing') throw new Error();
    const keys: string[] = [];
    for await (const { key } of scan) keys.push(key);
    return keys;
  };

  test('stays with the replica that holds its snapshot, even if another becomes nearer', async () => {
    const client = await open([await serve(farAway(pages(['a', 'b', 'c'], 7).service, 20))]);
    expect(await keysOf(client, true)).toEqual(['a', 'b', 'c']);
    const [near, far] = [pages(['a', 'b'], 7), pages(['a', 'b'], 8)];
    const both = await open([await serve(near.service), await serve(farAway(far.service, 30))]);
    await eventually('both are measured', () => both.endpoints.every(({ roundTripMs }) => roundTripMs !== null));
    for (let i = 0; i < 3; i++) expect(await keysOf(both, true)).toEqual(['a', 'b']);
  });

  test('reports that its snapshot is gone', async () => {
    const { service } = pages(['a', 'b'], 7);
    const gone: KvService = {
      ...service,
      scan: (request, done) => service.scan(request.after === null ? request : { ...request, snapshot: 9 }, done),
    };
    const client = await open([await serve(gone)]);
    expect(await errorOf(keysOf(client, true))).toMatchObject({ code: 'ERR_SNAPSHOT' });
  });

  test('without a snapshot continues at another replica', async () => {
    const first = pages(['a', 'b', 'c'], null);
    const listener = await promised<Listener>((done) =>
      listen({ host: '127.0.0.1', port: 0, service: first.service }, done),
    );
    const client = await open([listener, await serve(farAway(pages(['a', 'b', 'c'], null).service, 30))]);
    await eventually('both are measured', () => client.endpoints.every(({ roundTripMs }) => roundTripMs !== null));
    const scan = await client.session().scan({ snapshot: false });
    if (scan.kind === 'missing') throw new Error();
    const keys: string[] = [];
    for await (const { key } of scan) {
      keys.push(key);
      if (key === 'a') await promised<void>((done) => listener.close(done));
    }
    expect(keys).toEqual(['a', 'b', 'c']);
  });
});

describe('a replica that lacks what a session needs', () => {
  const lacking: ReadReply<Uint8Array> = { kind: 'missing', missing: new VersionVector([[ORIGIN, 9]]) };
  const both = async () => {
    const near = counting({ read: (_, done) => done(succeed(lacking)) });
    const far = counting({ read: (_, done) => done(succeed(found)) });
    const client = await open([await serve(near.service), await serve(farAway(far.service, 30))]);
    await eventually('both are measured', () => client.endpoints.every(({ roundTripMs }) => roundTripMs !== null));
    return { client, near, far };
  };

  test('is skipped for another, if the caller asks for that', async () => {
    const { client, near, far } = await both();
    expect(await client.session().get('k', { onMissing: 'try-another' })).toMatchObject({ value: 'v' });
    expect([near.asked.reads, far.asked.reads]).toEqual([1, 1]);
  });

  test('is reported, if the caller says so', async () => {
    const { client, far } = await both();
    expect(await client.session().get('k', { onMissing: 'report' })).toEqual({
      kind: 'missing',
      code: 'ERR_DEP',
      missing: [{ origin: ORIGIN, acceptTime: 9 }],
    });
    expect(far.asked.reads).toBe(0);
  });

  test('is reported if no other helps', async () => {
    const alone = counting({ read: (_, done) => done(succeed(lacking)) });
    const client = await open([await serve(alone.service), '127.0.0.1:1']);
    expect(await client.session().get('k', { onMissing: 'try-another' })).toMatchObject({ kind: 'missing' });
  });
});

describe('connect', () => {
  test('uses the replicas that respond, and finds the others later', async () => {
    const late = await serve(memoryService(), await freePort());
    await promised<void>((done) => late.close(done));
    const client = await open([late, await serve(memoryService())]);
    expect(client.cluster).toBe('test');
    expect(client.endpoints[0]).toMatchObject({ id: null, lastError: 'ERR_CONN' });
    await serve(memoryService(), late.address.port);
    await eventually('it is found', () => client.endpoints[0]?.id === 'r1');
  });

  test('fails at its deadline with the reason that no replica serves', async () => {
    await expectCode('ERR_CONN', (limits) => connect({ endpoints: ['127.0.0.1:1'], ...limits }));
    const server = await serve(memoryService());
    const other = { endpoints: [nameOf(server)], cluster: 'other' };
    await expectCode('ERR_CLUSTER_MISMATCH', (limits) => connect({ ...other, ...limits }));
    const hung = await serve({ ...memoryService(), status: () => undefined });
    expect(await errorOf(connect({ endpoints: [nameOf(hung)], timeoutMs: 200 }))).toMatchObject({
      code: 'ERR_TIMEOUT',
    });
    expect(await errorOf(connect({ endpoints: [nameOf(hung)], signal: AbortSignal.timeout(50) }))).toMatchObject({
      code: 'ERR_ABORTED',
    });
  });

  test.each([
    { endpoints: [] },
    { endpoints: 'here:1' },
    { endpoints: ['here'] },
    { endpoints: ['here:0'] },
    { endpoints: ['here:70000'] },
    { endpoints: Array.from({ length: 257 }, (_, i) => `h:${i + 1}`) },
    { endpoints: ['127.0.0.1:1'], timeoutMs: -1 },
    { endpoints: ['127.0.0.1:1'], attemptMs: 'short' },
    { endpoints: ['127.0.0.1:1'], timeout: 5 },
    undefined,
  ])('rejects invalid options (%#)', async (options) => {
    expect(await errorOf(connect(options as ConnectOptions))).toMatchObject({ code: 'ERR_OPTION' });
  });
});

test('closing a client fails in-flight and later calls', async () => {
  const hung = counting({ read: () => undefined, write: (_, done) => done(fail(new BaristaError('ERR_STORAGE', ''))) });
  const client = await open([await serve(hung.service)], { attemptMs: 10_000 });
  const session = client.session();
  // One waits for an answer, the other to try again.
  const calls = [errorOf(session.get('k')), errorOf(session.put('k', 'v'))];
  await delay(50);
  await client.close();
  for (const error of await Promise.all(calls)) expect(error).toMatchObject({ code: 'ERR_CLOSED' });
  expect(await errorOf(session.get('k'))).toMatchObject({ code: 'ERR_CLOSED' });
});
