import { json } from 'barista';
import { createCluster } from 'barista/testing';
import { expect, test } from 'vitest';
import { openTill } from '../../../examples/tickets/tickets.js';
import { onlyLong, searchLength } from '../../support/length.js';
import { below, disturb, seedsOf } from './disturb.js';

const IDS = ['door', 'bar', 'kiosk'];
const TICKETS = 12;

const sum = (counts) => counts.reduce((total, count) => total + count, 0);

async function play(seed) {
  const cluster = createCluster({ seed });
  const replicas = await Promise.all(IDS.map((id) => cluster.openReplica({ id })));
  const tills = replicas.map(openTill);
  await tills[0].issue('gala', TICKETS);
  /** The tickets that guests were given. */
  let sold = 0;
  let lastId = 0;
  // A quarter of the runs also lose disks.
  const erases = seed % 4 === 0;
  // A till that has lost its disk may be cut off during its first sync. It has no quota, so its refusal loses no sale.
  const unlessBehind = (call) =>
    call.catch((error) => (erases && error.code === 'ERR_BEHIND' ? false : Promise.reject(error)));
  const sell = async (till, count) => {
    const isSold = await unlessBehind(till.sell('gala', `${++lastId}`, count));
    if (isSold) sold += count;
    expect(sold, 'no ticket is sold twice').toBeLessThanOrEqual(TICKETS);
    return isSold;
  };

  for (let step = 0; step < 60; step++) {
    const [at, kind] = [below(cluster, IDS.length), below(cluster, 10)];
    const act = (till) => {
      const action = below(cluster, 10);
      if (action < 2) return sell(till, 1 + below(cluster, 2));
      return unlessBehind(action < 5 ? till.ask('gala', 1 + below(cluster, 4)) : till.share('gala', below(cluster, 3)));
    };
    // Two clerks use one till at the same time.
    if (kind < 4) await Promise.all([tills[at], openTill(replicas[at])].map(act));
    else if (kind < 5) {
      replicas[at] = await cluster.restart(replicas[at], { erase: erases && cluster.random() < 0.3 });
      tills[at] = openTill(replicas[at]);
    } else await disturb(cluster, replicas);
  }

  // Each till sells all that it can, first on its own, and then with all the quota that was on its way.
  for (const till of tills) while (await sell(till, 1));
  cluster.heal();
  await cluster.converge();
  for (const till of tills) while (await sell(till, 1));
  await cluster.converge();
  for (const replica of replicas) {
    const session = replica.session();
    const quotas = (await session.counters('quota/gala/').query()).map(({ value }) => value);
    const sales = (await session.collection('sale/gala/', json()).query()).map(({ value }) => value.count);
    expect(Math.min(0, ...quotas), 'no quota is overdrawn').toBe(0);
    expect(sum(quotas) + sum(sales), 'no ticket appears or vanishes').toBe(
      await session.counters('event/').get('gala'),
    );
    if (!erases) expect([sold, sum(sales)], 'every ticket can be sold').toEqual([TICKETS, TICKETS]);
  }
  await cluster.close();
}

test.each(seedsOf(searchLength('BARISTA_RECIPE_RUNS', 8, 1_000)))('no ticket is sold twice: seed %i', play);

test('a till that is catching up shares nothing', () => play(1013782212));

for (const seed of [581880964, 104112188])
  onlyLong(`a till that is catching up may refuse a call: seed ${seed}`, () => play(seed));

test('repeated and invalid calls change nothing', async () => {
  const cluster = createCluster();
  const till = openTill(await cluster.openReplica({ id: 'door' }));
  expect(await Promise.all([till.issue('gala', 3), till.issue('gala', 3)])).toEqual([true, false]);
  expect(await Promise.all([till.sell('gala', 'x', 2), till.sell('gala', 'x', 2)])).toEqual([true, true]);
  await expect(till.sell('gala', 'x', 1)).rejects.toThrow('another sale');
  await till.ask('gala', 1);
  expect(await till.share('gala')).toBe(0);
  await expect(till.sell('gala', 'y', -1)).rejects.toThrow(RangeError);
  expect(await till.left('gala')).toBe(1);
  await cluster.close();
});

test('a till that has lost its disk does not issue an event again', async () => {
  const cluster = createCluster();
  const [door, bar] = await Promise.all(['door', 'bar'].map((id) => cluster.openReplica({ id })));
  await openTill(door).issue('gala', 1);
  await cluster.converge();
  cluster.partition(bar);
  const till = openTill(await cluster.restart(door, { erase: true }));
  await expect(till.issue('gala', 1, { timeoutMs: 50 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  cluster.heal();
  expect([await till.issue('gala', 1), await till.left('gala')]).toEqual([false, 0]);
  await cluster.close();
});

test('an issue that fails says so, and works when it is repeated as advised', async () => {
  const cluster = createCluster();
  const [door, bar] = await Promise.all(['door', 'bar'].map((id) => cluster.openReplica({ id })));
  await cluster.converge();
  cluster.partition(bar);
  const till = openTill(door);
  const { code, message, advice } = await till.issue('gala', 100, { timeoutMs: 50 }).catch((error) => error);
  expect([code, message, advice]).toEqual([
    'ERR_TIMEOUT',
    expect.stringMatching(/^no ticket was issued/),
    expect.stringMatching(/^Call issue again/),
  ]);
  cluster.heal();
  await cluster.converge();
  expect([await till.left('gala'), await till.issue('gala', 100), await till.left('gala')]).toEqual([0, true, 100]);
  await cluster.close();
});
