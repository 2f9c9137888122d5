import { expect, test } from 'vitest';
import { json } from '../../../src/server/library.js';
import { cutMidway, MINUTE, newCluster, receipt } from './tills.js';

/** The office is retired during a till's first sync. Each order was written in a batch. */
async function abandonedSnapshot() {
  const cluster = newCluster();
  const office = await cluster.openReplica({ id: 'office', peers: [] });
  const old = await cluster.openReplica({ id: 'till', peers: ['office'] });
  const clerk = office.session();
  for (let order = 100; order < 300; order++) {
    const counted = { kind: 'increment', key: 'total', by: 1 };
    await clerk.batch([{ kind: 'put', key: `order/${order}`, value: receipt(order) }, counted]);
  }
  for (let i = 0; i < 3; i++) await cluster.advance(30 * MINUTE);
  const till = await cluster.restart(old, { erase: true });
  await cutMidway(cluster, till, 'office');
  await cluster.retire(office);
  await cluster.advance(2 * MINUTE);
  cluster.heal();
  return { cluster, till };
}

test('the parts of batches in an abandoned snapshot stay listed while their sender is lost', async () => {
  const { cluster, till } = await abandonedSnapshot();
  const listed = await till.conflicts().count();
  expect(listed).toBeGreaterThan(0);
  const other = await cluster.openReplica({ id: 'other', peers: ['till'] });
  await other.session().put('float', '50');
  await cluster.advance(30 * MINUTE);
  expect(await (await cluster.restart(till)).conflicts().count()).toBe(listed);
});

test.each(['as they were', 'overwritten', 'deleted'])(
  'they are withdrawn once it returns with them %s',
  async (how) => {
    const story = await abandonedSnapshot();
    const { cluster } = story;
    const other = await cluster.openReplica({ id: 'other', peers: ['till'] });
    await cluster.converge();
    const till = await cluster.restart(story.till);
    cluster.partition([till, other]);
    const office = await cluster.openReplica({ id: 'office' });
    if (how === 'overwritten') await office.session().put('order/100', 'paid');
    if (how === 'deleted') await office.session().delete('order/100');
    cluster.heal();
    await cluster.advance(MINUTE);
    await cluster.converge();

    for (const replica of [till, other, office]) {
      expect(await replica.conflicts().toArray()).toEqual([]);
      const expected = { 'as they were': receipt(100), overwritten: 'paid', deleted: undefined }[how];
      expect(await replica.session().collection('order/').get('100')).toBe(expected);
    }
  },
);

test('the conflict of a patch that found no record is not withdrawn', async () => {
  const cluster = newCluster();
  const office = await cluster.openReplica({ id: 'office' });
  const till = await cluster.openReplica({ id: 'till' });
  await till.session().collection('order/', json()).merge('1', { paid: true }, { create: false });
  for (let i = 0; i < 3; i++) await cluster.advance(30 * MINUTE);
  await office.session().put('closed', 'yes');
  await cluster.converge();
  expect((await till.status()).writes).toBe(1);
  for (const replica of [office, till]) expect(await replica.conflicts().toArray()).toMatchObject([{ key: 'order/1' }]);
});
