import { expect, onTestFinished, test } from 'vitest';
import { SILENT_LOG } from '../../src/base/log.js';
import { promised } from '../../src/base/outcome.js';
import { Procedures } from '../../src/kv/machine/procedures.js';
import { startReplica } from '../../src/server/replica.js';
import { run } from './running.js';

/* `barista verify`, on in-process replicas that do not sync automatically. */

async function replica(id, incarnation = 1) {
  const started = await startReplica({
    id,
    incarnation,
    cluster: 'default',
    tieBreak: 'higher',
    clock: 'logical',
    retryWindowMs: 4,
    newIncarnation: false,
    dataDir: null,
    listen: { host: '127.0.0.1', port: 0 },
    peers: [],
    advertised: null,
    tls: null,
    maxDriftMs: null,
    antiEntropyMs: null,
    hasMaster: true,
    procedures: new Procedures(),
    log: SILENT_LOG,
    onShutdown: () => undefined,
  });
  let isOpen = true;
  const close = () => (isOpen ? new Promise((resolve) => started.close(resolve)) : undefined);
  onTestFinished(close);
  const { driver, listener } = started;
  const at = `127.0.0.1:${listener.address.port}`;
  let clientTime = 0;
  const write = (key, operation) =>
    promised((done) =>
      driver.write({ client: `c of ${id}`, clientTime: ++clientTime, key, operation, after: 0, needs: null }, done),
    );
  const end = async () => {
    await close();
    isOpen = false;
  };
  return { id, at, driver, end, address: listener.address, write, put: (key, text) => write(key, put(text)) };
}

const put = (text) => ({ kind: 'put', value: Buffer.from(text) });

async function link(one, other) {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ]) {
    await promised((done) => from.driver.link({ peer: to.id, address: to.address, incarnation: 1 }, done));
  }
}

/** Makes `to` pull from its neighbours. */
const pull = (to) => promised((done) => to.driver.stabilize({ peers: null, budgetMs: 60_000, compact: false }, done));

const verify = async (...at) => {
  const { status, out, error } = await run([
    'verify',
    '--json',
    '--replication-timeout',
    '100ms',
    ...at.flatMap((one) => ['--at', one]),
  ]);
  return { status, error, ...(out === '' ? {} : JSON.parse(out)) };
};

test('a retired replica that is still linked is skipped, also if only one replica knows that', async () => {
  const [a, b, gone] = [await replica('a'), await replica('b'), await replica('gone')];
  await link(a, gone);
  await link(b, gone);
  await link(a, b);
  await gone.end();
  expect(await verify(a.at)).toMatchObject({ status: 2, error: expect.stringContaining('replica gone') });
  await promised((done) => b.driver.retire({ id: 'gone' }, done));
  for (const { at } of [a, b]) expect(await verify(at)).toMatchObject({ status: 0, error: '' });
  // The replica learns of the retirement during the command.
  expect(await run(['compact', '--at', a.at])).toMatchObject({ status: 0, error: '' });
  const { links } = JSON.parse((await run(['status', '--json', '--at', a.at])).out);
  expect(links.map(({ id, retired }) => [id, retired])).toEqual([
    ['b', undefined],
    ['gone', true],
  ]);
});

test('replicas with the same data verify as equal, and linked replicas are discovered', async () => {
  const [a, b, c] = [await replica('a'), await replica('b'), await replica('c')];
  await link(a, b);
  await link(b, c);
  for (let i = 0; i < 20; i++) await a.put(`k${i}`, 'v'.repeat(i));
  await a.write('n', { kind: 'increment', by: 3 });
  await a.write('k3', { kind: 'delete' });
  await pull(b);
  await pull(c);
  expect(await verify(a.at)).toMatchObject({
    status: 0,
    result: 'equal',
    replicas: ['a#1', 'b#1', 'c#1'],
    upTo: 22,
    lacks: [],
    moving: 0,
    keys: 20,
    different: null,
  });
  const { out } = await run(['verify', '--at', a.at]);
  expect(out).toMatch(/^replica a#1\nreplica b#1\nreplica c#1\nkeys 20\ntraffic \d+\nequal up to 22\n$/);
});

test('a lagging replica is distinguished from a divergent one', async () => {
  const [a, b] = [await replica('a'), await replica('b')];
  await link(a, b);
  await a.put('both', 'have it');
  await a.put('gone', 'later');
  await a.put('settled', 'stays');
  await pull(b);
  await a.put('new', 'here alone');
  await a.put('both', 'changed');
  await a.write('gone', { kind: 'delete' });
  expect(await verify(a.at)).toMatchObject({
    status: 0,
    result: 'equal',
    upTo: null,
    lacks: [{ replica: 'b#1', origin: 'a#1', after: 3 }],
    moving: 3,
  });
});

test('there is no verdict if a replica lacks writes on every key', async () => {
  const [a, b] = [await replica('a'), await replica('b')];
  await link(a, b);
  await a.put('only', 'here');
  const unknown = { status: 2, result: 'unknown', moving: 1, error: expect.stringContaining('no key was compared') };
  expect(await verify(a.at)).toMatchObject(unknown);
  expect(await verify(b.at)).toMatchObject(unknown);
  await pull(b);
  await b.put('other', 'there');
  expect(await verify(a.at)).toMatchObject({ status: 0, result: 'equal', moving: 1 });
});

/** Two replicas that hold different writes under the same stamps, since two machines issued them. */
async function diverged(writes, others) {
  const taken = await Promise.all(
    [writes, others].map(async (entries, at) => {
      const origin = await replica('a');
      const taker = await replica(`taker-${at}`);
      await link(origin, taker);
      for (const [key, text] of entries)
        await (text === null ? origin.write(key, { kind: 'delete' }) : origin.put(key, text));
      await pull(taker);
      await promised((done) => taker.driver.unlink({ peer: 'a' }, done));
      await origin.end();
      return taker;
    }),
  );
  return taken;
}

test('the first key that differs is named, with both stamps', async () => {
  const entries = Array.from({ length: 6_000 }, (_, i) => [`key ${`${i}`.padStart(5, '0')}`, `value ${i}`]);
  const others = entries.map(([key, value], i) => [key, i === 4_567 || i === 5_000 ? 'other' : value]);
  const [one, two] = await diverged(entries, others);
  const stamp = { time: 4_568, id: 'a', incarnation: 1 };
  expect(await verify(one.at, two.at)).toMatchObject({
    status: 1,
    result: 'different',
    different: {
      key: 'key 04567',
      shown: [
        { replica: 'taker-0#1', stamp },
        { replica: 'taker-1#1', stamp },
      ],
    },
  });
  const { status, out } = await run(['verify', '--at', two.at, '--at', one.at]);
  expect(status).toBe(1);
  expect(out).toMatch(/\ndifferent "key 04567"\nshown taker-1#1 4568@a#1\nshown taker-0#1 4568@a#1\n$/);
  expect(Number(/^traffic (\d+)$/m.exec(out)[1])).toBeLessThan(20_000);
});

test.each([
  [
    'the first',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
    [
      ['b', '2'],
      ['b', '2'],
      ['c', '3'],
    ],
    'a',
  ],
  [
    'one in between',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
    [
      ['a', '1'],
      ['a', '1'],
      ['c', '3'],
    ],
    'b',
  ],
  [
    'the last',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
    [
      ['a', '1'],
      ['b', '2'],
      ['b', '2'],
    ],
    'c',
  ],
  [
    'a deleted one',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
    [
      ['a', '1'],
      ['b', null],
      ['c', '3'],
    ],
    'b',
  ],
])('a key that only one replica has is found: %s', async (_, writes, others, key) => {
  const replicas = await diverged(writes, others);
  for (const [one, two] of [replicas, replicas.toReversed()]) {
    expect(await verify(one.at, two.at)).toMatchObject({ status: 1, different: { key } });
  }
});

test('an inconclusive verification gives the reason', async () => {
  const a = await replica('a');
  expect(await verify(a.at)).toMatchObject({ status: 2, error: expect.stringContaining('only one replica') });
  const b = await replica('b');
  await link(a, b);
  const c = await replica('c');
  await link(a, c);
  await c.end();
  expect(await verify(a.at)).toMatchObject({
    status: 2,
    result: 'unknown',
    replicas: ['a#1', 'b#1'],
    error: expect.stringMatching(/skipped replica c: ERR_CONN/),
  });
});
