import { expect, onTestFinished, test } from 'vitest';
import type { ReplicaId } from '../../../src/base/ids.js';
import { promised } from '../../../src/base/outcome.js';
import { connect } from '../../../src/client/library.js';
import { run } from '../../cli/running.js';
import { EmbeddedWorld } from './world.js';

/** Longer than the timeout of a test, so that a call that waits fails the test. */
const FOR_EVER = { timeoutMs: 3_600_000, waitMs: 3_600_000 };

test('every call of a session whose writes were lost says so, without waiting', async () => {
  const world = new EmbeddedWorld();
  onTestFinished(() => world.close());
  const [office, till] = [await world.start('office'), await world.start('till')];
  await world.link(office, till);
  await world.sync(office, till);
  await world.sync(till, office);
  const writer = till.sessions.session({ guarantees: ['causal'] });
  const { stamp } = await writer.collection('').put('basket', 'tea');
  await promised<void>((done) => world.admin(office).retire({ id: till.id as ReplicaId }, 10_000, done));

  const at = `${office.address.host}:${office.address.port}`;
  await using client = await connect({ endpoints: [at] });
  const error = { code: 'ERR_DEP', reason: 'writes-lost', advice: expect.stringContaining('Waiting does not help') };
  for (const sessions of [office.sessions, client]) {
    const session = sessions.session({ token: writer.token(), ...FOR_EVER });
    const results = [
      await session.get('basket'),
      await session.getMany(['basket', 'other']),
      await session.scan(),
      await session.history('basket'),
      await session.increment('sold'),
      await session.batch([{ kind: 'delete', key: 'basket' }]),
      await session.dismiss('basket', stamp),
    ];
    for (const result of results) expect(result).toMatchObject({ kind: 'missing', missing: [stamp], lost: true });
    const all = session.collection('');
    const calls = [
      () => all.get('basket'),
      () => all.put('basket', 'soup'),
      () => all.scan().toArray(),
      () => session.conflicts().toArray(),
      () => session.watch('', FOR_EVER)[Symbol.asyncIterator]().next(),
      async () => (await session.increment('sold')).replicated(1),
    ];
    for (const call of calls) await expect(call()).rejects.toMatchObject(error);
  }
  const restored = await run(['restore', 'basket', `${stamp.acceptTime}@${stamp.origin}`, '--at', at]);
  expect(restored).toMatchObject({ status: 1, error: expect.stringContaining('Waiting does not help') });
});
