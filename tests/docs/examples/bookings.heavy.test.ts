import { binary, json, utf8 } from 'barista';
import { createCluster } from 'barista/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { decideRequests, foundPrimary, request, stateOf, takeOver } from '../../../examples/bookings/bookings.js';
import { searchLength } from '../../support/length.js';
import { below, disturb, pick, seedsOf } from './disturb.js';

const SEATS = ['A1', 'A2', 'A3', 'A4', 'A5', 'A6'];

const storeOf = (node) => node.session?.() ?? node;
const rowsOf = (node, prefix, codec = json()) => storeOf(node).collection(prefix, codec).query({ partial: true });

/** Every replica runs two deciders, as a careless program might. Only those of the primary act. */
function serve(replica, errors) {
  for (const _ of [1, 2]) decideRequests(replica, (error) => errors.push(error));
  return replica;
}

/** Checks the decisions that a node shows, also against those that any node has shown before. */
async function check(node, shown) {
  const decisions = await rowsOf(node, 'booking/');
  const taken = decisions.filter(({ value }) => value.isAccepted && !value.endedBy).flatMap(({ value }) => value.seats);
  expect(taken, 'no seat is booked twice').toEqual([...new Set(taken)]);
  for (const { key, value } of decisions) {
    const { endedBy: _, ...decision } = value;
    expect(decision, `the decision on ${key} is final`).toEqual(shown.get(key) ?? decision);
    shown.set(key, decision);
  }
  return decisions;
}

async function play(seed) {
  const cluster = createCluster({ seed });
  const errors = [];
  const nodes = [];
  for (const id of ['office', 'till-1', 'till-2']) nodes.push(serve(await cluster.openReplica({ id }), errors));
  await foundPrimary(nodes[0]);
  await cluster.converge();
  for (const user of ['ana', 'bo']) {
    const servers = user === 'ana' ? ['till-1', 'office'] : ['till-2', 'till-1'];
    nodes.push(await cluster.openDevice({ user, servers, follow: ['request/', 'booking/'] }));
  }
  const shown = new Map();
  /** The requests that must be decided in the end. */
  let ids = [];
  let lastId = 0;
  const hasChanges = seed % 2 === 1;
  const book = (node) => {
    if (hasChanges && ids.length > 0 && below(cluster, 2) === 0) {
      const change = { seats: SEATS.filter(() => below(cluster, 6) === 0), guest: 'Kim', replaces: pick(cluster, ids) };
      ids.push(`${++lastId}`);
      return request(storeOf(node), ids.at(-1), change);
    }
    ids.push(`${++lastId}`);
    const seats = Array.from({ length: 1 + below(cluster, 2) }, () => pick(cluster, SEATS));
    return request(storeOf(node), ids.at(-1), { seats, guest: 'Kim' });
  };
  const steps = async (count) => {
    for (let step = 0; step < count; step++) {
      const [at, kind] = [below(cluster, nodes.length), below(cluster, 10)];
      if (kind < 3) await book(nodes[at]);
      else if (kind < 4) nodes[at] = await cluster.restart(nodes[at]);
      else await disturb(cluster, nodes);
      if (kind === 3 && at < 3) serve(nodes[at], errors);
      await check(pick(cluster, nodes), shown);
    }
  };
  await steps(30);

  if (seed % 4 === 0) {
    // The primary loses its disk. What it had not replicated is lost with it, and only that may be decided again.
    nodes[0] = serve(await cluster.restart(nodes[0], { erase: true }), errors);
    // This device may have seen such decisions. It would keep its state until the cluster gives up on the old disk.
    nodes[3] = await cluster.restart(nodes[3], { erase: true });
    const survivors = (await Promise.all([1, 2].map((at) => rowsOf(nodes[at], 'booking/')))).flat();
    for (const id of [...shown.keys()]) if (!survivors.some(({ key }) => key === id)) shown.delete(id);
    ids = [];
    cluster.heal();
    const takeover = takeOver(nodes[1 + below(cluster, 2)]);
    await cluster.advance(2_000);
    await takeover;
    await steps(10);
  }

  cluster.heal();
  await cluster.converge();
  const decisions = await check(nodes[0], shown);
  expect(decisions.length, 'no decision is lost').toBe(shown.size);
  const owners = new Map((await rowsOf(nodes[0], 'seat/', utf8)).map(({ key, value }) => [key, value]));
  const accepted = decisions.filter(({ value }) => value.isAccepted);
  const replaced = accepted.flatMap(({ value }) => value.replaces ?? []);
  expect(replaced, 'a booking is changed once').toEqual([...new Set(replaced)]);
  const held = accepted.flatMap(({ key, value }) =>
    replaced.includes(key) ? [] : value.seats.map((seat) => [seat, key]),
  );
  expect(owners, 'exactly the seats of current bookings are taken').toEqual(new Map(held));
  for (const { key, value } of decisions) {
    if (!value.isAccepted && !hasChanges)
      expect(
        value.seats.some((seat) => owners.has(seat)),
        `${key} is refused for a reason`,
      ).toBe(true);
  }
  for (const node of nodes) {
    expect(await rowsOf(node, 'booking/')).toEqual(decisions);
    expect([...(await rowsOf(node, 'request/'))]).toEqual([]);
  }
  for (const id of ids) expect(await stateOf(nodes[4], id)).toMatch(/accepted|refused|changed|cancelled/);
  expect(errors).toEqual([]);
  await cluster.close();
}

test.each(seedsOf(searchLength('BARISTA_RECIPE_RUNS', 8, 1_000)))(
  'decisions are final, and no seat is booked twice: seed %i',
  play,
);

test('a malformed request is refused, and blocks no other', async () => {
  const cluster = createCluster();
  const office = await cluster.openReplica({ id: 'office' });
  const session = office.session();
  await foundPrimary(office);
  decideRequests(office);
  await session.collection('request/', binary).put('1', Uint8Array.of(0xff));
  await request(session, '2', { seats: Array.from({ length: 200 }, (_, i) => `B${i}`), guest: 'Kim' });
  await request(session, '3', { seats: ['A1', 'A1'], guest: 'Kim' });
  await cluster.converge();
  const states = await Promise.all(['1', '2', '3', '4'].map((id) => stateOf(session, id)));
  expect(states).toEqual(['refused', 'refused', 'accepted', undefined]);
  await cluster.close();
});

test('no replica takes over while a member that may have decisions is away', async () => {
  const cluster = createCluster();
  const [office, near, far] = await Promise.all(['office', 'near', 'far'].map((id) => cluster.openReplica({ id })));
  await foundPrimary(office);
  await cluster.converge();
  for (const replica of [office, near]) decideRequests(replica);
  cluster.partition(near);
  await request(far.session(), 'first', { seats: ['A1'], guest: 'Kim' });
  await request(near.session(), 'second', { seats: ['A1'], guest: 'Lee' });
  await cluster.converge();

  await cluster.retire(office);
  cluster.partition(far);
  await expect(takeOver(near, { timeoutMs: 100 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  cluster.heal();
  await takeOver(near);
  await cluster.converge();
  expect([await stateOf(far.session(), 'first'), await stateOf(far.session(), 'second')]).toEqual([
    'accepted',
    'refused',
  ]);
  await cluster.close();
});

test('a takeover that fails leaves the primary in office', async () => {
  const cluster = createCluster();
  const [office, till] = await Promise.all(['office', 'till'].map((id) => cluster.openReplica({ id })));
  await foundPrimary(office);
  decideRequests(office);
  await cluster.converge();
  cluster.partition(till);
  await takeOver(office);
  await expect(takeOver(till, { timeoutMs: 50 })).rejects.toMatchObject({
    code: 'ERR_TIMEOUT',
    advice: expect.stringMatching(/^Call takeOver again/),
  });
  await expect(foundPrimary(till)).rejects.toThrow('has a primary');
  await expect(takeOver(await cluster.openReplica({ id: 'empty', peers: [] }))).rejects.toThrow('has not synced');
  await request(till.session(), '1', { seats: ['A1'], guest: 'Kim' });
  cluster.heal();
  await cluster.converge();
  expect(await stateOf(till.session(), '1')).toBe('accepted');
  await cluster.close();
});

describe('a change', () => {
  async function boxOffice() {
    const cluster = createCluster();
    onTestFinished(() => cluster.close());
    const office = await cluster.openReplica({ id: 'office' });
    const phone = await cluster.openDevice({ follow: ['request/', 'booking/'] });
    await foundPrimary(office);
    decideRequests(office);
    const ask = async (id, guest, seats, replaces) => {
      await request(phone, id, { seats, guest, ...(replaces !== undefined && { replaces }) });
      await cluster.converge();
      return stateOf(phone, id);
    };
    const owners = async () => (await rowsOf(office, 'seat/', utf8)).map(({ key, value }) => `${key}:${value}`);
    return { ask, owners, state: (id) => stateOf(phone, id) };
  }

  test('keeps, adds and frees seats, and a cancellation frees all', async () => {
    const { ask, owners, state } = await boxOffice();
    await ask('1', 'Kim', ['A1', 'A3']);
    expect([await ask('2', 'Kim', ['A1', 'A2'], '1'), await state('1')]).toEqual(['accepted', 'changed']);
    expect(await owners()).toEqual(['A1:2', 'A2:2']);
    expect([await ask('3', 'Kim', [], '2'), await state('2'), await owners()]).toEqual(['accepted', 'cancelled', []]);
    expect(await ask('4', 'Lee', ['A1'])).toBe('accepted');
  });

  test('that is refused leaves all bookings as they were', async () => {
    const { ask, owners, state } = await boxOffice();
    await ask('1', 'Kim', ['A1']);
    await ask('2', 'Lee', ['A2']);
    await ask('3', 'Lee', ['A3'], '2');
    for (const [id, ...more] of [
      ['taken', 'Kim', ['A3'], '1'],
      ['of another guest', 'Lee', [], '1'],
      ['of a changed booking', 'Lee', ['A4'], '2'],
      ['of a refused one', 'Kim', ['A4'], 'taken'],
      ['itself', 'Kim', ['A4'], 'itself'],
      ['of no booking', 'Kim', []],
      ['malformed', 'Kim', [], 1],
    ])
      expect(await ask(id, ...more), id).toBe('refused');
    expect([await state('1'), await owners()]).toEqual(['accepted', ['A1:1', 'A3:3']]);
  });

  test('waits for a booking that it has overtaken', async () => {
    const { ask, owners, state } = await boxOffice();
    expect(await ask('1', 'Kim', [], '2')).toBe('tentative');
    expect([await ask('2', 'Kim', ['A1']), await state('1'), await owners()]).toEqual(['cancelled', 'accepted', []]);
  });

  test('that exceeds a batch is refused, and blocks no other', async () => {
    const { ask, owners } = await boxOffice();
    const row = (name, length) => Array.from({ length }, (_, i) => `${name}${i}`);
    await ask('1', 'Kim', row('A', 100));
    expect([await ask('2', 'Kim', row('B', 26), '1'), await ask('3', 'Kim', row('B', 25), '1')]).toEqual([
      'refused',
      'accepted',
    ]);
    expect(await owners()).toHaveLength(25);
  });
});
