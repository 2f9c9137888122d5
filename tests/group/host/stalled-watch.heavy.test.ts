import { describe, expect, test } from 'vitest';
import { unwrap } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { ORDER_NAMES } from '../../../src/group/raft/election-policy.js';
import { MemberCalls } from '../../../src/lab/sim/group/member-calls.js';
import { IDS, SimMembers } from './sim-members.js';

/* Watches at a member that clients can reach, but that no longer applies the group's changes. */

const IDLE_MS = GROUP_LIMITS.idleMs + 2_000;
const WATCHED = { space: 'keys', path: 'watched', isDeep: false, requireLeader: true };

/** Follows a key with the library's retry policy, until the first event or error. The first of `ids` is the nearest. */
function watch(members, ids, timeoutMs = 60_000) {
  const { network } = members.world;
  const machines = ids.map((id) => ({ id, host: network.host(id) }));
  const calls = new MemberCalls(network.host('client'), () => machines, seededRandom(1));
  const result = { outcome: null, refusals: 0 };
  const options = { timeoutMs, waitMs: Math.min(10_000, timeoutMs / 2), onFailure: () => (result.refusals += 1) };
  const poll = (after) =>
    calls.ask('watchNodes', { ...WATCHED, after }, options, (outcome) => {
      if (outcome.ok && outcome.value.events.length === 0) poll(outcome.value.upTo);
      else result.outcome = outcome;
    });
  poll(0);
  return result;
}

function isolate({ world: { network } }, id) {
  for (const other of IDS.filter((one) => one !== id)) {
    network.cut(network.host(id), network.host(other));
    network.cut(network.host(other), network.host(id));
  }
}

function group(role, order = undefined) {
  const members = new SimMembers(GROUP_LIMITS, order);
  members.world.sleep(100);
  const leader = members.leader();
  const id = role === 'leader' ? leader : IDS.find((one) => one !== leader);
  return { members, id, others: IDS.filter((one) => one !== id) };
}

const expectEvent = ({ outcome }) => expect(outcome?.value?.events).toMatchObject([{ path: 'watched' }]);

describe.each(ORDER_NAMES)('with %s', (order) => {
  test.each([
    ['leader', 'an awake', 0, 3_000],
    ['follower', 'an awake', 0, 3_000],
    ['leader', 'a quiet', IDLE_MS, 10_000],
    ['follower', 'a quiet', IDLE_MS, 10_000],
  ])('a watch leaves the partitioned %s of %s group', (role, _, idleMs, withinMs) => {
    const { members, id, others } = group(role, order);
    const watching = watch(members, [id, ...others]);
    members.world.sleep(idleMs);
    isolate(members, id);
    members.world.sleep(withinMs - 100);
    members.put(others[0], 'watched');
    members.world.sleep(100);
    expectEvent(watching);
  });
});

test('a watch leaves a follower whose disk hangs', () => {
  const { members, id, others } = group('follower');
  const watching = watch(members, [id, ...others]);
  members.hangs.set(id, []);
  members.put(others[0], 'watched');
  members.world.sleep(3_000);
  expectEvent(watching);
});

test('a watch leaves a member that was removed', () => {
  const { members, id, others } = group('follower');
  const watching = watch(members, [id, ...others]);
  const rest = members.stateOf(id).members.filter(({ replica }) => replica !== id);
  members.ask(members.leader(), 'changeMembers', rest);
  members.put(others[0], 'watched');
  members.world.sleep(3_000);
  expectEvent(watching);
});

test('a member that has stopped refuses every watch', () => {
  const { members, id } = group('follower');
  members.world.network.host(id).endpoint.service.group.host.stop();
  const request = { ...WATCHED, requireLeader: false, after: 0, budgetMs: 5_000 };
  expect(members.try(id, 'watchNodes', request).error?.code).toBe('ERR_CLOSED');
});

test('a watch that reaches only a partitioned member fails at its timeout, and retries twice a second', () => {
  const { members, id } = group('follower');
  const watching = watch(members, [id]);
  isolate(members, id);
  members.world.sleep(59_000);
  expect(watching.outcome).toBeNull();
  members.world.sleep(1_100);
  expect(watching.outcome?.error.code).toBe('ERR_NO_MAJORITY');
  expect(watching.refusals).toBeLessThanOrEqual(120);
});

test('a watch survives a partition that heals shortly before its timeout', () => {
  const { members, id, others } = group('follower');
  const watching = watch(members, [id]);
  isolate(members, id);
  members.world.sleep(54_000);
  members.world.network.calm();
  members.world.sleep(20_000);
  members.put(others[0], 'watched');
  members.world.sleep(1_000);
  expectEvent(watching);
});

test('a partitioned member returns the events that it has, and holds a request without requireLeader', () => {
  const { members, id } = group('follower');
  isolate(members, id);
  members.world.sleep(5_000);
  const ask = (more) => unwrap(members.try(id, 'watchNodes', { ...WATCHED, after: 0, budgetMs: 5_000, ...more }));
  expect(ask({ path: 'k' }).events).toHaveLength(1);
  expect(ask({ requireLeader: undefined }).events).toEqual([]);
});

test('open watches neither keep a healthy group awake, nor are refused while it is quiet', () => {
  const { members } = group('leader');
  const watches = IDS.map((id) => watch(members, [id]));
  members.world.sleep(IDLE_MS);
  for (let second = 0; second < 130; second++) {
    members.world.sleep(1_000);
    expect(IDS.map((id) => members.stateOf(id).isQuiet)).toEqual([true, true, true]);
  }
  members.put('a', 'watched');
  members.world.sleep(100);
  for (const watching of watches) expectEvent(watching);
  expect(watches.map(({ refusals }) => refusals)).toEqual([0, 0, 0]);
});
