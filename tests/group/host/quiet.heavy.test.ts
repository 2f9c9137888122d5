import { describe, expect, test } from 'vitest';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { ORDER_NAMES } from '../../../src/group/raft/election-policy.js';
import { IDS, SimMembers } from './sim-members.js';

/* An idle group goes quiet, on virtual time and with the real timeouts. */

const IDLE_MS = GROUP_LIMITS.idleMs + 2_000;
const quietOnes = (members, ids = IDS) => ids.filter((id) => members.stateOf(id).isQuiet === true);
const reasonOf = (members) => members.stateOf(members.leader()).awakeReason;
const epochOf = (members, id) => members.stateOf(id).lastEpoch;

function quietGroup(order = undefined) {
  const members = new SimMembers(GROUP_LIMITS, order);
  members.world.sleep(IDLE_MS);
  expect(quietOnes(members)).toEqual(IDS);
  const leader = members.leader();
  return { members, leader, followers: IDS.filter((id) => id !== leader) };
}

function timeOf({ world }, work) {
  const start = world.scheduler.now;
  work();
  return world.scheduler.now - start;
}

function propose(members, action) {
  members.clientTime += 1;
  const { clientTime } = members;
  members.ask('a', 'agree', { client: 'ann', clientTime, answered: clientTime, action, budgetMs: 5_000 });
}

test('a quiet group makes at most 38 calls a minute, and keeps its leader', () => {
  const { members, leader } = quietGroup();
  const [before, epoch] = [members.world.calls('tell'), epochOf(members, leader)];
  members.world.sleep(120_000);
  expect(members.world.calls('tell') - before).toBeLessThanOrEqual(2 * 38);
  expect(quietOnes(members)).toEqual(IDS);
  expect(epochOf(members, leader)).toBe(epoch);
});

test.each(IDS)('a write or a linearizable read at %s wakes the group without delay', (id) => {
  const { members } = quietGroup();
  for (const request of [() => members.put(id), () => members.keys(id)]) {
    expect(timeOf(members, request)).toBeLessThan(50);
    members.world.sleep(100);
    expect(quietOnes(members)).toEqual([]);
    expect(reasonOf(members)).toBe('activity');
    members.world.sleep(IDLE_MS);
    expect(quietOnes(members)).toEqual(IDS);
    expect(reasonOf(members)).toBeUndefined();
  }
});

describe.each(ORDER_NAMES)('with %s', (order) => {
  test('a dead leader is replaced within 8 seconds without any request', () => {
    const { members, leader, followers } = quietGroup(order);
    members.kill(leader);
    members.world.sleep(8_000);
    for (const id of followers) expect(followers).toContain(IDS[members.stateOf(id).leader - 1]);
  });

  test.each([0, 1])('a request at follower %i replaces a dead leader in the usual time', (i) => {
    const { members, leader, followers } = quietGroup(order);
    members.kill(leader);
    expect(timeOf(members, () => members.put(followers[i]))).toBeLessThan(2_200);
  });

  test('a follower that restarts does not depose the leader', () => {
    const { members, leader, followers } = quietGroup(order);
    const epoch = epochOf(members, leader);
    members.kill(followers[0]);
    members.start(followers[0]);
    members.world.sleep(IDLE_MS + 2_000);
    expect(quietOnes(members)).toEqual(IDS);
    expect(epochOf(members, leader)).toBe(epoch);
  });
});

test('a leader that restarts wakes the others', () => {
  const { members, leader } = quietGroup();
  members.kill(leader);
  members.start(leader);
  expect(timeOf(members, () => members.put(leader))).toBeLessThan(2_200);
});

test('a partitioned leader serves no stale read', () => {
  const { members, leader, followers } = quietGroup();
  const { network } = members.world;
  for (const id of followers) {
    network.cut(network.host(leader), network.host(id));
    network.cut(network.host(id), network.host(leader));
  }
  members.put(followers[0], 'new');
  expect(() => members.keys(leader)).toThrow(/no reachable leader/);
});

test.each([0, 1_700, 3_400, 5_100, 6_800, 8_500])(
  'a leader whose firewall starts to drop connections after %i ms is replaced within 15 seconds',
  (afterMs) => {
    const { members, leader, followers } = quietGroup();
    const { network } = members.world;
    members.world.sleep(afterMs);
    network.hide(network.host(leader));
    members.world.sleep(15_000);
    for (const id of followers) expect(followers).toContain(IDS[members.stateOf(id).leader - 1]);
  },
);

test('a leader notices a dead follower, and steps down without a quorum', () => {
  const { members, leader, followers } = quietGroup();
  for (const id of followers) members.kill(id);
  members.world.sleep(8_000);
  expect(members.stateOf(leader).leader).toBeNull();
});

test('a group stays awake while a member is down', () => {
  const { members, leader, followers } = quietGroup();
  members.kill(followers[0]);
  members.world.sleep(2 * IDLE_MS);
  expect(quietOnes(members, [leader, followers[1]])).toEqual([]);
  expect(members.stateOf(leader).awakeReason).toBe('member');
});

test('a group stays awake while a member is behind', () => {
  const { members, leader, followers } = quietGroup();
  members.hangs.set(followers[0], []);
  members.put(leader);
  members.world.sleep(IDLE_MS);
  expect(reasonOf(members)).toBe('member');
});

test('a group stays awake while a key has a time to live', () => {
  const { members } = quietGroup();
  const put = { kind: 'put', path: 'lease', value: new Uint8Array(), version: null, ttlMs: 2 * IDLE_MS };
  propose(members, { kind: 'change', space: 'keys', changes: [put] });
  members.world.sleep(IDLE_MS);
  expect(reasonOf(members)).toBe('ttl');
});

test('a group stays awake until its last session has expired', () => {
  const { members } = quietGroup();
  propose(members, { kind: 'open', timeoutMs: 2 * IDLE_MS });
  members.world.sleep(2 * IDLE_MS - 1_000);
  expect(quietOnes(members)).toEqual([]);
  expect(reasonOf(members)).toBe('session');
  members.world.sleep(IDLE_MS + 1_000);
  expect(quietOnes(members)).toEqual(IDS);
});

test('a group stays awake if one member runs PostgreSQL', () => {
  const { members, followers } = quietGroup();
  members.kill(followers[0]);
  members.start(followers[0], { controlPostgres: () => undefined });
  members.world.sleep(2 * IDLE_MS);
  expect(quietOnes(members)).toEqual([]);
});

test('a member that moves while the group is quiet is found', () => {
  const { members, followers } = quietGroup();
  members.move(followers[0]);
  members.world.sleep(2 * IDLE_MS);
  expect(quietOnes(members)).toEqual(IDS);
  members.put(followers[0]);
});
