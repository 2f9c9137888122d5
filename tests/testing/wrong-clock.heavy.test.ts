import { describe, expect, onTestFinished, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

/*
 * The office and its device have right clocks, and the shop has a wrong one. The office's time of day changes when it yields to
 * the shop's clock, and when that is corrected. Neither may change which write at the office was made later.
 */

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

async function openOffice(errorMs) {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  let office = await cluster.openReplica({ id: 'office' });
  const shop = await cluster.openReplica({ id: 'shop' });
  let pad = await cluster.openDevice({ user: 'pad', servers: ['office'], follow: [''] });
  const atOffice = () => office.session().collection('', json());
  const atPad = () => pad.collection('', json());
  await atPad().put('gate', { state: 'new' });
  await cluster.converge();

  const steps = {
    /** The clock of the replica that has started last is in doubt. */
    yields: async () => {
      cluster.setClock(shop, cluster.now + errorMs);
      await cluster.advance(HOUR);
      office = await cluster.restart(office);
    },
    corrected: () => cluster.setClock(shop, cluster.now),
    padSetBack: () => cluster.setClock(pad, cluster.now - 30 * DAY),
    syncs: () => atPad().put('other', cluster.now),
    leaves: () => cluster.partition(pad),
    put: () => atOffice().put('gate', { state: 'office' }),
    padPut: () => atPad().put('gate', { state: 'pad' }),
    padMerge: () => atPad().merge('gate', { state: 'pad' }),
    padLease: () => atPad().put('gate', { state: 'pad' }, { ttlMs: 2 * DAY }),
    night: async () => {
      pad = await cluster.restart(pad);
      cluster.partition(pad);
      await cluster.advance(12 * HOUR);
    },
  };
  return async (story) => {
    for (const step of story) {
      await steps[step]();
      await cluster.converge();
      await cluster.advance(10 * MINUTE);
    }
    cluster.heal();
    await cluster.converge();
    const value = await atOffice().get('gate');
    expect(await atPad().get('gate')).toEqual(value);
    return value?.state;
  };
}

/** Each way to place the events, in their order, among the steps. */
function interleavings(steps, events) {
  if (steps.length === 0 || events.length === 0) return [[...steps, ...events]];
  return [
    ...interleavings(steps.slice(1), events).map((rest) => [steps[0], ...rest]),
    ...interleavings(steps, events.slice(1)).map((rest) => [events[0], ...rest]),
  ];
}

describe.each([-90 * DAY, 90 * DAY])("the shop's clock is wrong by %d ms", (errorMs) => {
  const stories = ['padPut', 'padMerge', 'padLease']
    .flatMap((write) => [
      { writes: ['put', write], winner: 'pad' },
      { writes: [write, 'put'], winner: 'office' },
    ])
    .flatMap(({ writes, winner }) =>
      [['yields'], ['yields', 'corrected']]
        .flatMap((events) => interleavings(['syncs', 'leaves', ...writes], events))
        .flatMap((story) => [story, story.flatMap((it) => (it === writes[1] ? [it, 'night'] : it))])
        .map((story) => [story.join(' '), winner]),
    );

  test.each(stories)('%s: the write of the %s stands', async (story, winner) => {
    const play = await openOffice(errorMs);
    expect(await play(story.split(' '))).toBe(winner);
  });
});

describe("the offline pad's own clock is set back, and the office's is right", () => {
  const stories = [
    { writes: ['put', 'padPut'], winner: 'pad' },
    { writes: ['padPut', 'put'], winner: 'office' },
  ].flatMap(({ writes, winner }) => interleavings(writes, ['padSetBack']).map((story) => [story.join(' '), winner]));

  test.each(stories)('%s: the write of the %s stands', async (story, winner) => {
    const play = await openOffice(0);
    expect(await play(['syncs', 'leaves', ...story.split(' ')])).toBe(winner);
  });
});

test("a till's offline sale counts after an earlier stock-take, although its server's slow clock is corrected", async () => {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  let shop = await cluster.openReplica({ id: 'shop' });
  cluster.setClock(shop, cluster.now - 90 * DAY);
  shop = await cluster.restart(shop, { erase: true });
  const till = await cluster.openDevice({ user: 'till', servers: ['shop'], follow: [''] });
  await cluster.converge();
  cluster.partition(till);
  cluster.setClock(shop, cluster.now);
  await cluster.advance(MINUTE);
  await shop.session().counters('').put('beans', 100);
  await cluster.advance(MINUTE);
  await till.counters('').increment('beans', -10);
  cluster.heal();
  await cluster.converge();
  expect(await shop.session().counters('').get('beans')).toBe(90);
});

test("an offline put loses to the office's later one, although the office has met a slow clock since", async () => {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const shop = await cluster.openReplica({ id: 'shop', peers: [] });
  cluster.setClock(shop, cluster.now - 90 * DAY);
  await cluster.advance(HOUR);
  const office = await cluster.openReplica({ id: 'office', peers: [] });
  const pad = await cluster.openDevice({ user: 'pad', servers: ['office'], follow: [''] });
  await cluster.converge();
  cluster.partition(pad);
  await pad.counters('').put('beans', 100);
  await cluster.advance(10 * MINUTE);
  await office.session().counters('').put('beans', 200);
  await cluster.advance(12 * HOUR);
  await shop.link('office', `${office.address.host}:${office.address.port}`);
  await cluster.converge();
  await cluster.advance(MINUTE);
  cluster.heal();
  await cluster.converge();
  expect(await office.session().counters('').get('beans')).toBe(200);
});
