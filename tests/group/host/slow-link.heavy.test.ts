import { expect, test } from 'vitest';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { IDS, SimMembers } from './sim-members.js';

const KEYS = 30;
const BYTES = 10_000;

/** Limits the bandwidth of the links between two replicas. */
function slowDown({ world: { network } }, a, b, bytesPerSecond, delayMs = 50) {
  const [one, other] = [a, b].map((id) => network.host(id));
  for (const wire of [network.wire(one, other), network.wire(other, one)]) wire.pace = { bytesPerSecond, delayMs };
}

test.each([
  ['its snapshot', 10],
  ['its log', 10_000],
])('a new member behind a slow link gets %s as fast as the link allows', (_, entriesKept) => {
  const members = new SimMembers({
    ...GROUP_LIMITS,
    entriesKept,
    bytesKept: 1e9,
    messageBytes: 50_000,
    chunkBytes: 50_000,
  });
  const leader = members.leader();
  for (let i = 0; i < KEYS; i++) members.put(leader, `k${i}`, BYTES);
  const { scheduler } = members.world;
  // Each chunk takes five seconds, ten times as long as an election.
  const bytesPerSecond = 10_000;
  slowDown(members, 'd', leader, bytesPerSecond);
  members.addLearner('d', leader);
  const begun = scheduler.now;
  const { applied } = members.stateOf(leader);
  const isBehind = () => members.stateOf('d').applied < applied;
  const neededMs = (1_000 * KEYS * BYTES) / bytesPerSecond;
  while (isBehind() && scheduler.now - begun < 10 * neededMs) members.world.sleep(1_000);
  expect((scheduler.now - begun) / neededMs).toBeLessThan(1.5);
});

test('a member behind a slow link receives new entries under heavy read load', () => {
  const members = new SimMembers();
  const leader = members.leader();
  const far = IDS.find((id) => id !== leader);
  slowDown(members, far, leader, 5_000);
  // The check is repeated, since a connection that times out drops its backlog.
  for (let round = 0; round < 10; round++) {
    for (let i = 0; i < 300; i++) members.ask(leader, 'confirm', undefined);
    members.put(leader);
    members.world.sleep(1_000);
    expect(members.stateOf(far).applied).toBe(members.stateOf(leader).applied);
  }
});

test.each([300, 1_000])('members %i ms apart elect a new leader, and keep it', (delayMs) => {
  const members = new SimMembers();
  const dead = members.leader();
  const others = IDS.filter((id) => id !== dead);
  slowDown(members, ...others, 1_000_000, delayMs);
  members.kill(dead);
  members.world.sleep(30_000);
  const leader = members.stateOf(others[0]).leader;
  expect(others).toContain(IDS[leader - 1]);
  for (let i = 0; i < 20; i++) {
    members.world.sleep(1_000);
    for (const id of others) expect(members.stateOf(id).leader).toBe(leader);
  }
});
