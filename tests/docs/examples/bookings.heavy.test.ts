import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openReplica } from 'barista';
import { createCluster } from 'barista/testing';
import { expect, onTestFinished, test } from 'vitest';
import { bookings } from '../../../examples/bookings/bookings.js';
import { openCommands, permissionsOf } from '../../../examples/bookings/commands.js';
import { decideCommands, foundPrimary, takeOver } from '../../../examples/bookings/primary.js';
import { eventually, scratch } from '../../server/web/site.js';
import { searchLength } from '../../support/length.js';
import { below, disturb, pick, seedsOf } from './disturb.js';

const SEATS = ['A1', 'A2', 'A3', 'A4', 'A5', 'A6'];
const REPLICAS = ['office', 'till', 'van'];

function decide(replica, options = {}, handlers = bookings) {
  const primary = decideCommands(replica, handlers, { onStatus: () => {}, ...options });
  onTestFinished(() => primary.stop());
  return primary;
}

async function boxOffice(seed) {
  const cluster = createCluster({ seed });
  onTestFinished(() => cluster.close());
  const web = {
    authorize: ({ user }) => permissionsOf(user),
    validate: ({ changes }) => !changes[0].value?.text?.includes('VIP') || 'not for sale',
  };
  const nodes = {};
  for (const id of REPLICAS) nodes[id] = await cluster.openReplica({ id, web });
  for (const [user, ...servers] of [
    ['kim', 'office', 'till'],
    ['lee', 'till', 'van', 'office'],
  ])
    nodes[user] = await cluster.openDevice({ user, servers, follow: permissionsOf(user).read });
  await foundPrimary(nodes.office);
  await cluster.converge();
  const as = (user, handlers = bookings) => openCommands(nodes[user].session?.() ?? nodes[user], user, handlers);
  const ask = async (user, name, args, handlers) => {
    const id = await as(user, handlers).submit(name, args);
    await cluster.advance(5_000);
    return { id, ...(await as(user).outcome(id)) };
  };
  return { cluster, nodes, as, ask };
}

/** The rules of a box office, without the recipe. Returns the state of each command, and the taken seats after each. */
function model(commands) {
  let held = [];
  return commands.map(({ id, user, name, args: { booking, seats } }) => {
    const others = held.filter((it) => name === 'book' || it.user !== user || it.id !== booking);
    const wanted = name === 'cancel' ? [] : [{ id: name === 'book' ? id : booking, user, seats }];
    const clashes = wanted.length > 0 && others.some((it) => it.seats.some((seat) => seats.includes(seat)));
    const isAccepted = !clashes && (name === 'book' || others.length < held.length);
    if (isAccepted) held = [...others, ...wanted];
    return {
      state: isAccepted ? 'accepted' : 'refused',
      taken: [...new Set(held.flatMap((it) => it.seats))].sort().join(),
    };
  });
}

const takenIn = (view) => SEATS.filter((seat) => view.has(`shared/seat/${seat}`)).join();

async function play(seed) {
  const { cluster, nodes, as } = await boxOffice(seed);
  // Every replica runs two deciders, as a careless program might.
  const serve = (id) => [decide(nodes[id]), decide(nodes[id])];
  const deciders = Object.fromEntries(REPLICAS.map((id) => [id, serve(id)]));
  const restart = async (id, options) => {
    nodes[id] = await cluster.restart(nodes[id], options);
    if (REPLICAS.includes(id)) deciders[id] = serve(id);
  };
  const [commands, shownSeats] = [[], new Set()];
  const observe = async () => {
    for (const command of commands) {
      const outcome = await as(command.user).outcome(command.id);
      if (outcome.number === undefined) continue;
      command.final ??= outcome;
      expect(outcome, 'a decision never changes').toEqual(command.final);
    }
    shownSeats.add(takenIn((await as('kim').views()).committed));
  };
  const submit = async (user) => {
    const name = pick(cluster, ['book', 'book', 'change', 'cancel']);
    const booking = pick(
      cluster,
      commands.filter((it) => it.user === user || below(cluster, 5) === 0),
    )?.id;
    const args = { booking, seats: [pick(cluster, SEATS), pick(cluster, SEATS)] };
    commands.push({ user, name, args, id: await as(user).submit(name, args) });
  };
  const steps = async (count) => {
    for (let step = 0; step < count; step++) {
      const kind = below(cluster, 20);
      if (kind < 8) await submit(pick(cluster, ['kim', 'kim', 'lee', 'till', 'van']));
      else if (kind < 10) await restart(pick(cluster, ['office', ...Object.keys(nodes)]));
      else if (kind < 11 && seed % 2 === 1) await takeOver(nodes[pick(cluster, REPLICAS)]);
      else await disturb(cluster, Object.values(nodes));
      await cluster.advance(pick(cluster, [1, 20, 500]));
      await observe();
    }
  };
  await steps(30);

  if (seed % 2 === 0) {
    // The primary is cut off in the middle of a decision, with one device.
    await submit('kim');
    await cluster.advance(below(cluster, 40));
    cluster.partition([nodes.office, nodes.kim]);
    await cluster.advance(500);
    await observe();
    await restart('office', { erase: true });
    await takeOver(nodes[pick(cluster, ['till', 'van'])]);
    await steps(10);
  }

  cluster.heal();
  await eventually(async () => {
    await cluster.advance(60_000);
    await cluster.converge();
    const statuses = JSON.stringify(Object.values(deciders).map(([{ status }]) => status));
    for (const { user, id } of commands) expect(await as(user).outcome(id), statuses).toHaveProperty('number');
  });
  await observe();
  const decided = commands.toSorted((a, b) => a.final.number - b.final.number);
  const expected = model(decided);
  expect(decided.map(({ final }) => [final.number, final.state])).toEqual(
    expected.map(({ state }, at) => [at + 1, state]),
  );
  expect(['', ...expected.map(({ taken }) => taken)]).toEqual(expect.arrayContaining([...shownSeats]));
  for (const user of Object.keys(nodes)) {
    const { committed, tentative } = await as(user).views();
    expect([takenIn(committed), tentative]).toEqual([expected.at(-1).taken, committed]);
    const isOwn = (command) => command.user === user;
    expect(decided.filter(isOwn), 'the commands of a user keep their order').toEqual(commands.filter(isOwn));
  }
}

test.each(seedsOf(searchLength('BARISTA_RECIPE_RUNS', 8, 1_000)))(
  'decisions are final, and match a model: seed %i',
  play,
);

test('views are live and private, and a command that the hook refuses blocks no other', async () => {
  const { cluster, nodes, as, ask } = await boxOffice();
  decide(nodes.office);
  await cluster.advance(5_000);
  const shown = [];
  onTestFinished(
    as('kim').live(
      ({ committed, tentative }) => shown.push([takenIn(committed), takenIn(tentative)]),
      () => {},
    ),
  );
  cluster.partition(nodes.van, nodes.kim);
  const ids = await Promise.all([['VIP'], ['A1'], ['A2']].map((seats) => as('kim').submit('book', { seats })));
  await ask('lee', 'book', { seats: ['A2', 'A3'] });
  await eventually(() => expect(shown.at(-1)).toEqual(['', 'A1,A2']));

  cluster.partition(nodes.van);
  await cluster.advance(60_000);
  expect(await Promise.all(ids.map(as('kim').outcome))).toMatchObject([
    { state: 'rejected', reason: expect.stringContaining('not for sale') },
    { state: 'accepted', result: ['A1'] },
    { state: 'refused', reason: 'A2 is taken' },
  ]);
  await eventually(() => expect(shown.at(-1)).toEqual(['A1,A2,A3', 'A1,A2,A3']));

  const foreign = ['command/kim/', 'outcome/kim/', 'private/', 'state/user/kim/'];
  for (const prefix of foreign) await nodes.lee.follow(prefix);
  await cluster.converge();
  expect(nodes.lee.status.denied.toSorted()).toEqual(foreign);
  expect(JSON.stringify(await nodes.lee.collection('').scan({ partial: true }).toArray())).not.toContain('kim');
});

test('a command that the primary lacks waits for its upgrade', async () => {
  const { cluster, nodes, as, ask } = await boxOffice();
  const [old, newer] = [decide(nodes.office), { greet: () => 'hello', ...bookings }];
  const waiting = [await ask('kim', 'greet', {}, newer), await ask('kim', 'book', { seats: ['A1'] })];
  expect([...waiting, await ask('lee', 'book', { seats: ['A2'] })].map(({ state }) => state)).toEqual([
    'tentative',
    'tentative',
    'accepted',
  ]);
  expect(old.status).toEqual({ state: 'waiting', reason: expect.stringContaining('greet') });
  old.stop();
  decide(nodes.office, {}, newer);
  await cluster.advance(5_000);
  expect(await Promise.all(waiting.map(({ id }) => as('kim').outcome(id)))).toMatchObject([
    { result: 'hello' },
    { result: ['A1'] },
  ]);
});

test('malformed, faulty and oversized commands are refused, and a backlog is decided', async () => {
  const { cluster, nodes, as, ask } = await boxOffice();
  const handlers = { fill: (tx, [keys, size]) => keys.map((key) => tx.put(key, 'x'.repeat(size))).length };
  const [till, bugs, ids] = [as('till', handlers), [], ['00000000000001-a']];
  await nodes.till.session().put(`command/till/${ids[0]}`, '{');
  const keys = (length) => Array.from({ length }, (_, at) => `k${at}`);
  const bad = [null, [[''], 1], [['\ud800'], 1], [keys(121), 1], [['k'], 600_000]];
  const good = [[keys(120), 1], ...keys(3).map((key) => [[key], 490_000]), ...keys(100).map((key) => [[key], 1])];
  for (const args of [...bad, ...good]) ids.push(await till.submit('fill', args));
  await cluster.converge();
  decide(nodes.office, { onBug: (bug) => bugs.push(bug.name) }, handlers);
  expect(await ask('till', 'fill', [[], 0], handlers)).toMatchObject({ state: 'accepted' });
  const states = (await Promise.all(ids.map(till.outcome))).map(({ state }) => state);
  expect([states, bugs]).toEqual([[...Array(6).fill('refused'), ...good.map(() => 'accepted')], ['TypeError']]);
});

test('the primary says whom it waits for, and the wait at its start can be waived', async () => {
  const { cluster, nodes, as, ask } = await boxOffice();
  cluster.partition(nodes.van);
  const primary = decide(nodes.office);
  const { id } = await ask('kim', 'book', { seats: ['A1'] });
  await eventually(() => expect(primary.status.reason).toMatch(/missing: van/));
  expect(await as('kim').outcome(id)).toEqual({ state: 'tentative' });
  primary.waive();
  await eventually(async () => expect((await as('kim').outcome(id)).state).toBe('accepted'));

  cluster.partition([nodes.office, nodes.kim]);
  expect((await ask('kim', 'book', { seats: ['A2'] })).state).toBe('tentative');
  await eventually(() => expect(primary.status.reason).toMatch(/2 copies/));
  await expect(foundPrimary(nodes.till)).rejects.toThrow('has a primary');
  await expect(takeOver(await cluster.openReplica({ id: 'empty', peers: [] }))).rejects.toThrow('has not synced');
});

test('old decisions are removed, and their commands never run again', async () => {
  const { cluster, nodes, as, ask } = await boxOffice();
  let days = 0;
  decide(nodes.office, { now: () => Date.now() + days * 86_400_000 });
  const { id } = await ask('kim', 'book', { seats: ['A1'] });
  await ask('kim', 'cancel', { booking: id });
  days = 31;
  const recent = await ask('kim', 'book', { seats: ['A2'] });
  await nodes.till.session().put(`command/kim/${id}`, '{"name":"book","args":{"seats":["A1"]}}');
  await cluster.advance(5_000);
  const keys = async (prefix) => (await nodes.kim.collection(prefix).scan().toArray()).map(({ key }) => key);
  expect([await keys('outcome/kim/'), await keys('command/kim/')]).toEqual([[recent.id, 'removed'], []]);
  expect([await as('kim').outcome(id), takenIn((await as('kim').views()).committed)]).toEqual([
    { state: 'expired' },
    'A2',
  ]);
});

/** As the snapshot of a volume does, it keeps the identity of the directory and its files. */
function revert(from, to) {
  mkdirSync(to, { recursive: true });
  for (const name of readdirSync(to)) if (!existsSync(join(from, name))) rmSync(join(to, name), { recursive: true });
  for (const name of readdirSync(from)) {
    if (statSync(join(from, name)).isDirectory()) revert(join(from, name), join(to, name));
    else writeFileSync(join(to, name), readFileSync(join(from, name)));
  }
}

test('a primary that goes back to a snapshot sells no seat twice', async () => {
  const [folder, nodes] = [scratch(), {}];
  const start = async (id) => {
    const peers = id === 'office' ? [] : [`127.0.0.1:${nodes.office.address.port}`];
    const replica = await openReplica({ id, dataDir: join(folder, id), listen: nodes[id]?.address.port ?? 0, peers });
    onTestFinished(() => replica.close());
    nodes[id] = replica;
    return replica;
  };
  const as = (user, id) => openCommands(nodes[id].session(), user, bookings);
  const reaches = (state, user, at, id) =>
    eventually(async () => expect((await as(user, at).outcome(id)).state).toBe(state));
  for (const id of REPLICAS) await start(id);
  await foundPrimary(nodes.office);
  await (await nodes.office.session().put('open', 'yes')).replicated(3);
  for (const id of ['van', 'office']) await nodes[id].close();
  cpSync(join(folder, 'office'), join(folder, 'snapshot'), { recursive: true });

  decide(await start('office')).waive();
  const kim = await as('kim', 'till').submit('book', { seats: ['A1'] });
  await reaches('accepted', 'kim', 'till', kim);
  for (const id of ['till', 'office']) await nodes[id].close();

  // The van could give a second copy, but knows nothing of Kim.
  revert(join(folder, 'snapshot'), join(folder, 'office'));
  const primary = decide(await start('office'));
  await start('van');
  const lee = await as('lee', 'van').submit('book', { seats: ['A1'] });
  await reaches('tentative', 'lee', 'office', lee);
  await eventually(() => expect(primary.status.reason).toMatch(/missing: till[^,]*$/));
  await start('till');
  await eventually(() => expect(primary.status.state).not.toBe('waiting'));
  await takeOver(nodes.office);
  for (const at of REPLICAS) {
    await reaches('refused', 'lee', at, lee);
    await reaches('accepted', 'kim', at, kim);
  }
}, 120_000);
