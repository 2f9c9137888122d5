import { describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { EmbeddedWorld, eventually } from './world.js';

const REPORT = { onMissing: 'report' } as const;

/** The office has deleted an order that the till still has. */
async function shop() {
  const world = new EmbeddedWorld();
  onTestFinished(() => world.close());
  const [office, till] = [await world.start('office'), await world.start('till')];
  await office.sessions.session().put('order/1', '7');
  await world.link(office, till);
  await world.sync(office, till);
  const { stamp } = await office.sessions.session().delete('order/1');
  const client = await connect({ endpoints: [`${office.address.host}:${office.address.port}`] });
  onTestFinished(() => client.close());
  return { client, till, stamp };
}

describe('a session that has found a key deleted is not served by a replica that lacks the delete', () => {
  test.each([
    ['get', (session) => session.get('order/1')],
    ['getMany', (session) => session.getMany(['order/1', 'order/2'])],
    ['scan', (session) => session.collection('order/').scan().toArray()],
    ['a counter', (session) => session.counters('order/').get('1')],
    ['a set', (session) => session.sets('order/').get('1')],
    ['history', (session) => session.history('order/1', { limit: 1 })],
    [
      'a watch',
      async (session) => {
        for await (const { value } of session.watch('order/', { from: 'start' })) if (value === undefined) break;
      },
    ],
    [
      'the effect of a conditional write',
      async (session) => {
        const write = await session.merge('order/1', '{"paid":true}', 'json-merge-patch@1', { create: false });
        expect(await write.effect()).toMatchObject({ kind: 'no-effect' });
      },
    ],
  ])('%s', async (_, read) => {
    const { client, till, stamp } = await shop();
    const session = client.session({ guarantees: ['monotonic-reads', 'writes-follow-reads'] });
    await read(session);
    const moved = till.sessions.session({ token: session.token(), ...REPORT });
    const results = [await moved.get('order/1'), await moved.scan({ prefix: 'order/' }), await moved.put('note', 'x')];
    for (const result of results)
      expect(result).toMatchObject({ kind: 'missing', missing: [{ origin: stamp.origin }] });
    expect([await moved.get('order/2'), await till.sessions.session().get('order/1')]).toMatchObject([
      { kind: 'absent' },
      { value: '7' },
    ]);
  });
});

test('a delete that is compacted on disk reaches the session through every reply', async () => {
  const world = new EmbeddedWorld();
  onTestFinished(() => world.close());
  const start = (id: string) => world.start(id, { retryWindowMs: 0 });
  const [office, depot, empty] = [await start('office'), await start('depot'), await start('empty')];
  await world.link(office, depot);
  await depot.sessions.session().put('order/2', 'tea');
  const { stamp } = await office.sessions.session().delete('order/1');
  await eventually('the delete is compacted', async () => {
    await world.sync(office, depot, true);
    await world.sync(depot, office, true);
    return (await office.sessions.session().history('order/1')).writes.length === 0;
  });
  await using client = await connect({ endpoints: [`${office.address.host}:${office.address.port}`] });
  const reads = [
    (session) => session.get('order/1'),
    (session) => session.getMany(['order/1', 'order/3']),
    (session) => session.collection('order/').scan().toArray(),
    (session) => session.collection('').scan({ reverse: true }).toArray(),
    (session) => session.history('order/1'),
    async (session) => {
      for await (const { key } of session.watch('order/', { from: 'start' })) if (key === 'order/2') break;
    },
  ];
  for (const read of reads) {
    const session = client.session();
    await read(session);
    const moved = empty.sessions.session({ token: session.token(), ...REPORT });
    const results = [await moved.get('order/1'), await moved.get('order/3')];
    expect(results, `${read}`).toMatchObject([{ missing: [stamp] }, { kind: 'absent' }]);
  }
});
