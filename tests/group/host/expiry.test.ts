import { expect, test } from 'vitest';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { encodeCommand } from '../../../src/group/machine/group-codec.js';
import { encodeMessages } from '../../../src/group/raft/message-codec.js';
import { Hosts } from './hosts.js';
import { IDS, SimMembers } from './sim-members.js';

const value = new Uint8Array([1]);
const expiring = (path, ttlMs) => ({ kind: 'put', path, value, version: null, ttlMs });
const read = (members, id, path) =>
  members.ask(id, 'readNode', { space: 'keys', path, at: 'current', budgetMs: 5_000 });

function put(members, id, ...changes) {
  const clientTime = ++members.clientTime;
  const action = { kind: 'change', space: 'keys', changes };
  return members.ask(id, 'agree', { client: 'ann', clientTime, answered: clientTime, action, budgetMs: 5_000 });
}

test('a key expires after its time to live, not before, and a watch sees it', () => {
  const members = new SimMembers();
  const { index } = put(members, 'b', expiring('lease', 3_000), expiring('renewed', 3_000), expiring('kept', 3_000));
  members.world.sleep(2_000);
  expect(read(members, 'c', 'lease').node.ttlMs).toBeLessThanOrEqual(1_100);
  put(members, 'a', expiring('renewed', 3_000));
  members.put('a', 'kept');
  members.world.sleep(800);
  expect(members.keys('a')).toEqual(['k', 'kept', 'lease', 'renewed']);
  const watch = { space: 'keys', path: 'lease', isDeep: false, after: index, budgetMs: 500 };
  expect(members.ask('c', 'watchNodes', watch).events).toMatchObject([{ path: 'lease', version: 0 }]);
  expect(members.keys('a')).toEqual(['k', 'kept', 'renewed']);
  members.world.sleep(2_200);
  expect(members.keys('a')).toEqual(['k', 'kept']);
});

test('leader changes, and a stream of other expiring keys, neither restart nor shorten the countdown', () => {
  const members = new SimMembers();
  const deadline = members.world.network.scheduler.now + 20_000;
  put(members, 'a', expiring('lease', 20_000));
  for (let i = 0; members.world.network.scheduler.now < deadline - 1_000; i++) {
    if (i % 20 === 0) {
      const leader = members.leader();
      members.try(leader, 'handOver', ((IDS.indexOf(leader) + 1) % 3) + 1);
    }
    put(members, 'a', expiring('other', 1_000));
    members.world.sleep(100);
  }
  expect(members.keys('a')).toContain('lease');
  members.world.sleep(2_000);
  expect(members.keys('a')).toEqual(['k']);
});

test('the countdown survives snapshots, restarts of all members, and the loss of the members that saw the put', () => {
  const members = new SimMembers({ ...GROUP_LIMITS, entriesKept: 5 });
  put(members, 'a', expiring('lease', 60_000));
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < 10; i++) members.put('a');
    members.world.sleep(11_000);
    for (const id of IDS) members.kill(id);
    for (const id of IDS) members.start(id);
  }
  members.put('a');
  const leader = members.leader();
  members.ask(leader, 'handOver', members.add('d', leader));
  members.world.sleep(1_000);
  expect(members.stateOf('d')).toMatchObject({ leader: 4, requiredVersion: 2 });
  const { ttlMs } = read(members, 'd', 'lease').node;
  expect(ttlMs).toBeGreaterThan(10_000);
  expect(ttlMs).toBeLessThan(30_000);
  members.world.sleep(ttlMs + 200);
  expect(members.keys('d')).toEqual(['k']);
});

test('thousands of keys that expire together are all removed', () => {
  const members = new SimMembers();
  for (let i = 0; i < 30; i++)
    put(members, 'a', ...Array.from({ length: 128 }, (_, j) => expiring(`${i}/${j}`, 1_000)));
  members.world.sleep(2_000);
  expect(members.keys('b')).toEqual(['k']);
});

test('an expiring key enters the log only after every member has reported version 2', () => {
  const hosts = new Hosts(1);
  hosts.pass(2_000);
  const leader = hosts.up().find(({ isLeader }) => isLeader);
  hosts.versions = new Map([[(leader.self % 3) + 1, 1]]);
  const action = { kind: 'change', space: 'keys', changes: [expiring('lease', 1_000)] };
  const agree = () =>
    hosts.wait((done) =>
      leader.propose(encodeCommand({ client: 'a', clientTime: 1, answered: 0, action }), 1_000, done),
    );
  const message = `this write waits until m${(leader.self % 3) + 1} can read it`;
  expect(agree()).toMatchObject({ error: { code: 'ERR_GROUP', message } });
  expect(leader.requiredVersion).toBe(1);
  hosts.versions.clear();
  expect(agree().ok).toBe(true);
  hosts.pass(100);
  expect(hosts.up().map(({ requiredVersion }) => requiredVersion)).toEqual([2, 2, 2]);
});

test.each([
  [{ version: 3, order: 'raft' }, 'a later version'],
  [{ version: 2, order: 'vr' }, 'another order'],
])('a member rejects messages with the header %j, of %s', (header) => {
  const messages = encodeMessages([{ kind: 'wait', epoch: 99 }], header);
  const outcome = new SimMembers().try('a', 'tell', { id: 'x', sender: 2, receiver: 1, messages });
  expect(outcome).toMatchObject({ error: { code: 'ERR_GROUP' } });
});
