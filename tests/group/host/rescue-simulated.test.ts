import { expect, test } from 'vitest';
import { PowerLoss } from '../../../src/lab/sim/disk/faulty-directory.js';
import { SimMembers } from './sim-members.js';

/* A rescue on virtual time: with power loss at every step, and with members that return after it. */

/** Returns a group whose third member is alone, and knows it. */
function aloneGroup() {
  const members = new SimMembers();
  members.put('c', 'kept');
  members.kill('a');
  members.kill('b');
  members.world.sleep(3_000);
  expect(members.stateOf('c').leader).toBeNull();
  return members;
}

/** Runs a step, which ends early if a machine loses power in it. */
function untilDown(run) {
  try {
    run();
  } catch (thrown) {
    if (!(thrown instanceof PowerLoss)) throw thrown;
  }
}

test('a rescue interrupted by power loss can be repeated, and loses nothing', () => {
  let cuts = 0;
  for (let nth = 1; ; nth++) {
    const members = aloneGroup();
    const disk = members.disks.get('c');
    disk.crashAt(nth);
    untilDown(() => {
      members.try('c', 'rescue', { id: 'x', newId: 'y' });
      members.world.sleep(1_000);
    });
    const isCut = disk.isDown;
    disk.crashAt(Number.POSITIVE_INFINITY);
    if (isCut) {
      cuts += 1;
      members.kill('c');
      members.start('c');
      members.world.sleep(3_000);
      const { id, leader } = members.stateOf('c');
      if (id === 'x') expect(leader).toBeNull();
      if (id === 'x') members.ask('c', 'rescue', { id: 'x', newId: 'y' });
    }
    members.put('c', 'later');
    expect(members.keys('c')).toEqual(['k', 'kept', 'later']);
    expect(members.stateOf('c')).toMatchObject({ id: 'y', leader: 3 });
    expect(members.stateOf('c').applied).toBeGreaterThan(2 ** 32);
    if (!isCut) break;
  }
  expect(cuts).toBeGreaterThan(5);
});

test('members that return after a rescue never outvote the rescued member', () => {
  const members = aloneGroup();
  members.ask('c', 'rescue', { id: 'x', newId: 'y' });
  members.put('c', 'later');
  members.start('a');
  members.start('b');
  members.world.sleep(3_000);
  for (const id of ['a', 'b']) expect(members.stateOf(id)).toMatchObject({ id: null, leader: null });
  expect(members.stateOf('c')).toMatchObject({ id: 'y', leader: 3 });
  expect(members.keys('c')).toEqual(['k', 'kept', 'later']);
});

test('a rescue is refused if the group has a leader, or is a different group', () => {
  const members = new SimMembers();
  const refusal = (request) => members.try('a', 'rescue', request).error?.message;
  expect(refusal({ id: 'x', newId: 'y' })).toContain('has a leader');
  expect(refusal({ id: 'other', newId: 'y' })).toContain('belongs to another group');
  members.put('a');
});
