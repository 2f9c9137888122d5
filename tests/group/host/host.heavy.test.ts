import { expect, test } from 'vitest';
import { unwrap } from '../../../src/base/outcome.js';
import { encodeCommand } from '../../../src/group/machine/group-codec.js';
import { searchLength } from '../../support/length.js';
import { Hosts } from './hosts.js';

const bytes = (text) => new TextEncoder().encode(text);
const change = (client, clientTime, ...changes) =>
  encodeCommand({ client, clientTime, answered: clientTime, action: { kind: 'change', space: 'tree', changes } });
const create = (path, more = {}) => ({
  kind: 'create',
  path,
  value: bytes(path),
  isEphemeral: false,
  isNumbered: false,
  ...more,
});

test('any member accepts a command, and shows its effect once it is acknowledged', () => {
  const hosts = new Hosts(1);
  for (const [i, host] of hosts.up().entries()) {
    const answer = unwrap(hosts.wait((done) => host.propose(change('c', i + 1, create(`/n${i}`)), 5_000, done)));
    expect(answer.result).toMatchObject({ kind: 'changed' });
    expect(host.nodes('tree').get(`/n${i}`)?.created).toBe(answer.index);
  }
});

test('without a quorum nothing is acknowledged, and local reads continue', () => {
  const hosts = new Hosts(2);
  const [host] = hosts.up();
  unwrap(hosts.wait((done) => host.propose(change('c', 1, create('/a')), 5_000, done)));
  hosts.cut.add(1);
  for (const ask of [
    (done) => host.propose(change('c', 2, create('/b')), 2_000, done),
    (done) => host.confirm(2_000, done),
  ]) {
    expect(hosts.wait(ask)).toMatchObject({
      ok: false,
      error: { code: 'ERR_NO_MAJORITY' },
    });
  }
  expect(host.nodes('tree').get('/a')).not.toBeNull();
});

test('a session without heartbeats expires with its nodes, and a watch at another member sees it', () => {
  const hosts = new Hosts(3);
  const [one, two] = hosts.up();
  const open = encodeCommand({ client: 'c', clientTime: 1, answered: 1, action: { kind: 'open', timeoutMs: 500 } });
  unwrap(hosts.wait((done) => one.propose(open, 5_000, done)));
  unwrap(hosts.wait((done) => one.propose(change('c', 2, create('/lock', { isEphemeral: true })), 5_000, done)));
  unwrap(hosts.wait((done) => two.confirm(5_000, done)));
  const from = two.applied;
  for (let i = 0; i < 20; i++) {
    hosts.pass(100);
    unwrap(hosts.wait((done) => two.keepSession('c', 1_000, done)));
  }
  expect(two.nodes('tree').get('/lock')).not.toBeNull();
  const events = unwrap(hosts.wait((done) => two.watch(from, { space: 'tree', path: '/', isDeep: true }, done)));
  expect(events).toMatchObject({ kind: 'events', events: [{ path: '/lock', version: 0 }] });
});

test('a reopened session gets its full new timeout', () => {
  const hosts = new Hosts(4);
  const [host] = hosts.up();
  const open = (clientTime, timeoutMs) =>
    encodeCommand({ client: 'c', clientTime, answered: clientTime, action: { kind: 'open', timeoutMs } });
  unwrap(hosts.wait((done) => host.propose(open(1, 10_000), 5_000, done)));
  hosts.pass(5_000);
  unwrap(hosts.wait((done) => host.propose(open(2, 1_000), 5_000, done)));
  hosts.pass(500);
  unwrap(hosts.wait((done) => host.keepSession('c', 1_000, done)));
  hosts.pass(2_000);
  expect(hosts.wait((done) => host.keepSession('c', 1_000, done))).toMatchObject({ error: { code: 'ERR_SESSION' } });
});

test('a removed member fails calls that wait for entries it will never get', () => {
  const hosts = new Hosts(5);
  const [one] = hosts.up();
  unwrap(hosts.wait((done) => one.propose(change('c', 1, create('/a')), 5_000, done)));
  const leader = hosts.up().find(({ isLeader }) => isLeader);
  const removed = hosts.up().find((host) => host !== leader);
  expect(
    leader.proposeMembers(new Map([...leader.members].filter(([number]) => number !== removed.self))),
  ).not.toBeNull();
  hosts.pass(1_000);
  expect(hosts.wait((done) => removed.propose(change('c', 2, create('/b')), 2_000, done))).toMatchObject({
    error: { code: 'ERR_NO_MAJORITY' },
  });
});

test('a witness joins a group whose log comes in several messages', () => {
  const hosts = new Hosts(8);
  for (let i = 1; i <= 15; i++) {
    unwrap(hosts.wait((done) => hosts.up()[0].propose(change('c', i, create(`/a${i}`)), 5_000, done)));
  }
  const leader = hosts.up().find(({ isLeader }) => isLeader);
  hosts.add(4, leader.members);
  const index = leader.proposeMembers(new Map([...leader.members, [4, { part: 'witness', name: '4' }]]));
  const { host } = hosts.members.get(4);
  for (let passed = 0; passed < 2_000; passed++) {
    hosts.pass(1);
    // From the first entry on, although it learns its role only from the last one.
    expect(host.isWitness).toBe(host.applied > 0);
  }
  expect(host.applied).toBeGreaterThanOrEqual(index);
});

test('a member joins under a leader that was added after the log began', () => {
  const hosts = new Hosts(9);
  const all = (done) => hosts.up()[0].propose(change('c', 1, create('/a')), 5_000, done);
  unwrap(hosts.wait(all));
  const leader = () => hosts.up().find(({ isLeader }) => isLeader);
  const join = (number, part) => {
    hosts.add(number, leader().members);
    expect(
      leader().proposeMembers(new Map([...leader().members, [number, { part, name: `${number}` }]])),
    ).not.toBeNull();
    hosts.pass(2_000);
  };
  join(4, 'voter');
  leader().transferLeadership(4);
  hosts.pass(1_000);
  expect(leader().self).toBe(4);
  for (let i = 2; i < 9; i++)
    unwrap(hosts.wait((done) => leader().propose(change('c', i, create(`/a${i}`)), 5_000, done)));
  join(5, 'learner');
  expect(hosts.members.get(5).host.applied).toBe(leader().applied);
});

test('a member replies to a call that waits for an index it never reaches', () => {
  const hosts = new Hosts(6);
  const [host] = hosts.up();
  expect(hosts.wait((done) => host.waitForApplied(1_000, done, 1_000))).toMatchObject({
    error: { code: 'ERR_NO_MAJORITY' },
  });
});

test("a deposed leader never replies with the result of its successor's entry", () => {
  let met = 0;
  for (let seed = 1; seed <= 40; seed++) {
    const hosts = new Hosts(seed);
    unwrap(hosts.wait((done) => hosts.up()[0].propose(change('c', 1, create('/a')), 5_000, done)));
    const old = hosts.up().find(({ isLeader }) => isLeader);
    const other = hosts.up().find((host) => host !== old);
    hosts.cut.add(old.self);
    let mine = null;
    old.propose(change('mine', 1, create('/mine')), 3_000, (outcome) => {
      mine = outcome;
    });
    unwrap(hosts.wait((done) => other.propose(change('theirs', 1, create('/theirs')), 5_000, done)));
    if (old.isLeader) met += 1;
    hosts.cut.clear();
    hosts.pass(4_000);
    if (mine.ok) expect(mine.value.result, `seed ${seed}`).toMatchObject({ nodes: [{ path: '/mine' }] });
  }
  expect(met).toBeGreaterThan(0);
});

test('a re-elected leader gives each session a full timeout', () => {
  const hosts = new Hosts(7);
  const [one] = hosts.up();
  const open = encodeCommand({ client: 'c', clientTime: 1, answered: 1, action: { kind: 'open', timeoutMs: 2_000 } });
  unwrap(hosts.wait((done) => one.propose(open, 5_000, done)));
  const first = hosts.up().find(({ isLeader }) => isLeader);
  const second = hosts.up().find((host) => host !== first);
  for (const [from, to] of [
    [first, second],
    [second, first],
  ]) {
    from.transferLeadership(to.self);
    hosts.pass(1_000);
    expect(to.isLeader).toBe(true);
    for (let i = 0; i < 3; i++) {
      unwrap(hosts.wait((done) => to.keepSession('c', 1_000, done)));
      hosts.pass(1_000);
    }
  }
});

test('clients see one order of all acknowledged commands through crashes and partitions', () => {
  for (let seed = 1; seed <= searchLength('BARISTA_HOSTS', 10, 100); seed++) {
    const hosts = new Hosts(seed, 3 + 2 * (seed % 2));
    const { random } = hosts;
    let answered = 0;
    let created = 0;
    const numbers = [...hosts.members.keys()];
    const pick = (from) => from[random.below(from.length)];
    const clients = [1, 2, 3].map((client) => ({ name: `c${client}`, time: 0, isBusy: false }));
    for (let step = 0; step < 400; step++) {
      hosts.pass(random.below(30));
      const dice = random.below(100);
      if (dice < 3) {
        const number = pick(numbers);
        if (hosts.members.get(number).host !== null) hosts.kill(number);
      } else if (dice < 12) {
        for (const number of numbers) if (hosts.members.get(number).host === null) hosts.start(number);
      } else if (dice < 15) hosts.cut = new Set([pick(numbers)]);
      else if (dice < 20) hosts.cut.clear();
      const client = pick(clients);
      const host = pick(hosts.up());
      if (client.isBusy || host === undefined) continue;
      client.isBusy = true;
      const before = answered;
      if (dice % 2 === 0) {
        host.confirm(3_000, (outcome) => {
          client.isBusy = false;
          if (outcome.ok) expect(outcome.value, `seed ${seed}`).toBeGreaterThanOrEqual(before);
        });
        continue;
      }
      client.time += 1;
      const command = change(client.name, client.time, create('/n', { isNumbered: true }));
      const ask = () => {
        const [to = host] = [pick(hosts.up())];
        to.propose(command, 2_000, (outcome) => {
          // It is sent again until it is answered.
          if (!outcome.ok) return hosts.after(10, ask);
          expect(outcome.value.index, `seed ${seed}`).toBeGreaterThan(before);
          answered = Math.max(answered, outcome.value.index);
          created += 1;
          client.isBusy = false;
        });
      };
      ask();
    }
    hosts.cut.clear();
    for (const number of numbers) if (hosts.members.get(number).host === null) hosts.start(number);
    hosts.pass(20_000);
    for (const host of hosts.up()) unwrap(hosts.wait((done) => host.confirm(5_000, done)));
    expect(
      clients.some(({ isBusy }) => isBusy),
      `seed ${seed}: somebody waits for ever`,
    ).toBe(false);
    for (const host of hosts.up()) expect(host.nodes('tree').list('/').length, `seed ${seed}`).toBe(created);
    expect(created).toBeGreaterThan(10);
  }
});
