import { describe, expect, test } from 'vitest';
import { AT_ONCE, cutMidway, MINUTE, newCluster, openOffice, receipt } from './tills.js';

/** The first sync of a till has stopped for six minutes. Devices can still reach both replicas. */
async function stoppedTill() {
  const cluster = newCluster();
  const { office } = await openOffice(cluster, 'snapshot');
  const till = await cluster.openReplica({ id: 'till', peers: ['office'] });
  await cutMidway(cluster, till, 'office');
  cluster.setLink([till, office], { cut: 'in' });
  cluster.heal();
  for (let i = 0; i < 6; i++) await cluster.advance(MINUTE);
  return { cluster, office, till };
}

describe('a replica whose first sync has stopped', () => {
  test('refuses a complete scan, and serves any other', async () => {
    const { office, till } = await stoppedTill();
    const scanAt = (replica, complete) =>
      replica
        .session()
        .collection('paid/')
        .scan({ complete, ...AT_ONCE })
        .toArray();
    await expect(scanAt(till, true)).rejects.toMatchObject({ code: 'ERR_PARTIAL' });
    expect([(await scanAt(till, false)).length, (await scanAt(office, true)).length]).toEqual([0, 200]);
  });

  test('is passed over by a device that also has a whole one', async () => {
    const { cluster } = await stoppedTill();
    for (const servers of [
      ['till', 'office'],
      ['office', 'till'],
    ]) {
      const pad = await cluster.openDevice({ id: servers.join('-'), servers, follow: ['paid/'] });
      await cluster.advance(5_000);
      expect([pad.status.caughtUp, await pad.collection('paid/').get('299')]).toEqual([true, receipt(299)]);
    }
  });

  test('serves a device that reaches no other, without passing for whole', async () => {
    const { cluster, office, till } = await stoppedTill();
    cluster.partition(office);
    const pad = await cluster.openDevice({ id: 'pad', servers: ['till', 'office'], follow: ['paid/', 'sale/'] });
    await pad.collection('sale/').put('1', 'tea');
    await cluster.advance(MINUTE);
    expect(await till.session().collection('sale/').get('1')).toBe('tea');
    expect(pad.status).toMatchObject({ link: 'online', pending: 0, caughtUp: false, error: { code: 'ERR_PARTIAL' } });

    cluster.heal();
    cluster.setLink([till, office], {});
    for (let i = 0; i < 2; i++) await cluster.advance(MINUTE);
    expect(pad.status).toMatchObject({ caughtUp: true, error: null });
    expect(await pad.collection('paid/').get('299')).toBe(receipt(299));
  });
});

test('a first sync still waits while one large value takes longer than five minutes', async () => {
  const cluster = newCluster();
  const { office } = await openOffice(cluster);
  await office.session().put('plan', 'x'.repeat(1_000_000));
  await office.session().put('last', 'yes');
  const till = await cluster.openReplica({ id: 'till', peers: ['office'] });
  cluster.setLink(till, { bytesPerSecond: 2_000 });
  const notices = async () => (await till.status()).notices.join();
  for (let i = 0; i < 9; i++) await cluster.advance(MINUTE);
  expect(await notices()).toContain('refuses checks, devices');
});
