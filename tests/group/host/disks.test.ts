import { expect, test } from 'vitest';
import { IDS, SimMembers } from './sim-members.js';

/* A leader whose disk is full, or hangs, must not keep the others waiting. */

test('a leader whose disk is full steps down, reports it, and rejoins once there is space', () => {
  const members = new SimMembers();
  const full = members.leader();
  const other = IDS.find((id) => id !== full);
  const disk = members.disks.get(full);
  disk.capacityBytes = disk.usedBytes;
  members.put(other);
  expect(members.stateOf(full)).toMatchObject({ fault: 'ERR_STORAGE', leader: null });
  expect(IDS[members.stateOf(other).leader - 1]).not.toBe(full);
  expect(() => members.put(full)).toThrow(/out of service: .*ENOSPC/);

  disk.heal();
  members.world.sleep(5_000);
  const { fault, applied } = members.stateOf(full);
  expect(fault).toBeUndefined();
  expect(applied).toBe(members.stateOf(other).applied);
  members.put(full);
});

test('a leader whose disk hangs steps down, and reports how long it waited', () => {
  const members = new SimMembers();
  const hung = members.leader();
  const other = IDS.find((id) => id !== hung);
  const waiting = [];
  members.hangs.set(hung, waiting);
  members.put(other);
  expect(IDS[members.stateOf(other).leader - 1]).not.toBe(hung);
  expect(members.stateOf(hung).flushMs).toBeGreaterThan(500);

  members.hangs.delete(hung);
  for (const answer of waiting) answer();
  members.world.sleep(2_000);
  expect(members.stateOf(hung).applied).toBe(members.stateOf(other).applied);
});
