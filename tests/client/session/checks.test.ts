import { once } from 'node:events';
import { createServer, connect as dial } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { connect, json } from '../../../src/client/library.js';
import { deviceAt, eventually, webReplica } from '../../server/web/site.js';

const codeOf = (call) =>
  call.then(
    ({ kind }) => kind,
    ({ code }) => code,
  );
const check = (key, value) => ({ kind: 'check', key, value });
const PAYMENT = [
  check('receipt'),
  { kind: 'put', key: 'receipt', value: '' },
  { kind: 'increment', key: 'takings', by: 500 },
];

async function clientOf(...ports) {
  const client = await connect({ endpoints: ports.map((port) => `127.0.0.1:${port}`) });
  onTestFinished(() => client.close());
  return client;
}

/** Ends the connection in place of the first reply to a batch. */
async function losingProxy(replica) {
  const proxy = createServer((near) => {
    const far = dial(replica.address.port, '127.0.0.1');
    let isDoomed = false;
    near.on('data', (bytes) => {
      isDoomed ||= !proxy.hasLost && bytes.includes('checkedBatch');
      far.write(bytes);
    });
    far.on('data', (bytes) => {
      if (!isDoomed || !bytes.includes('checkedBatch')) return near.write(bytes);
      proxy.hasLost = true;
      near.destroy();
    });
    near.on('error', () => {}).on('close', () => far.destroy());
    far.on('error', () => {}).on('close', () => near.destroy());
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  onTestFinished(() => void proxy.close());
  return proxy;
}

test.each(['embedded', 'Thrift', 'lost reply'])('fifty concurrent copies of a payment count once: %s', async (path) => {
  const replica = await webReplica(null, { listen: 0 });
  const proxy = await losingProxy(replica);
  const ports = path === 'Thrift' ? [replica.address.port] : [proxy.address().port];
  const store = path === 'embedded' ? replica : await clientOf(...ports);
  const codes = await Promise.all(Array.from({ length: 50 }, () => codeOf(store.session().batch(PAYMENT))));
  const refusals = path === 'lost reply' ? ['ERR_NODE', 'ERR_OUTCOME'] : ['ERR_NODE'];
  expect(codes.filter((code) => !refusals.includes(code))).toEqual(['accepted']);
  expect([await replica.stored('takings'), proxy.hasLost === true]).toEqual(['500', path === 'lost reply']);
});

test('a batch whose reply is lost goes to no other replica', async () => {
  const replicas = await Promise.all(['a', 'b'].map((id) => webReplica(null, { id, listen: 0 })));
  const proxies = await Promise.all(replicas.map(losingProxy));
  await (await clientOf(...proxies.map((proxy) => proxy.address().port))).session().batch(PAYMENT);
  expect(proxies.filter(({ hasLost }) => hasLost)).toHaveLength(1);
  expect((await Promise.all(replicas.map(({ stored }) => stored('takings')))).sort()).toEqual(['500', undefined]);
});

test('sessions that read, check and put lose no update, however the value was formatted', async () => {
  const replica = await webReplica(null);
  await replica.session().put('doc', '{ "n": 0.0 }');
  const update = async () => {
    const session = replica.session();
    const docs = session.collection('', json());
    for (let attempt = 0; attempt < 20; attempt++) {
      const doc = await docs.get('doc');
      const parts = [docs.part.check('doc', doc), docs.part.put('doc', { n: doc.n + 1 })];
      if ((await codeOf(session.batch(parts))) !== 'ERR_NODE') return;
    }
  };
  await Promise.all(Array.from({ length: 20 }, update));
  expect(await replica.stored('doc')).toBe('{"n":20}');
});

test('a check sees what a get sees', async () => {
  const replica = await webReplica(null, { listen: 0 });
  const session = (await clientOf(replica.address.port)).session();
  const large = 'x'.repeat(1 << 20);
  await session.put('empty', '');
  await session.put('large', large);
  await session.put('expired', 'x', { ttlMs: 1 });
  await eventually(async () => expect(await replica.stored('expired')).toBeUndefined());
  const cases = [
    ['accepted', check('empty', ''), check('expired'), check('large', large)],
    ['accepted', session.counters('').part.check('none', 0), session.sets('').part.check('none', [])],
    ['ERR_NODE', session.counters('').part.check('none', 1)],
    ['ERR_NODE', session.counters('').part.check('none', 0), check('empty')],
    ['ERR_NODE', check('none', '')],
    ['ERR_NODE', check('expired', 'x')],
    ['ERR_OPTION', { kind: 'check', key: 'none', version: 1 }],
    ['ERR_INVALID_KEY', check('')],
    ['ERR_BATCH', ...Array(129).fill(check('none'))],
    ['ERR_BATCH', check('large', large), check('large', large)],
  ];
  for (const [at, [code, ...checks]] of cases.entries())
    expect(await codeOf(session.batch([...checks, { kind: 'increment', key: 'n', by: 1 }])), `case ${at}`).toBe(code);
  expect([await replica.stored('n'), await codeOf(session.batch([check('none')]))]).toEqual(['2', 'ERR_BATCH']);
});

test('a device refuses a check, with advice', async () => {
  const device = await deviceAt([]);
  await expect(device.batch(PAYMENT)).rejects.toMatchObject({
    code: 'ERR_BATCH',
    advice: expect.stringContaining('final-decisions'),
  });
  expect(device.status.pending).toBe(0);
});

test('the watch of a session takes a codec', async () => {
  const session = (await webReplica(null)).session();
  const watch = session.watch('', { codec: json() });
  await watch.begun();
  await session.put('k', '[1]');
  expect((await watch[Symbol.asyncIterator]().next()).value.value).toEqual([1]);
  watch.close();
});
