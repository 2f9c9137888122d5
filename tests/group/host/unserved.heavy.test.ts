import { expect, test } from 'vitest';
import { IDS, SimMembers } from './sim-members.js';

/** A group whose members report these numbers of unserved databases. A leader with any tries to yield each second. */
function troubled() {
  const members = new SimMembers();
  const [unserved, hosts] = [new Map(), new Map()];
  for (const id of IDS) {
    const databases = {
      ...{ restore() {}, apply() {}, lead() {}, copying: [], unflushed: [], symptoms: [] },
      flush: (_index, _epoch, done) => done(),
      close: (done) => done(),
      serve: (host) => hosts.set(id, host),
      get unserved() {
        return unserved.get(id) ?? 0;
      },
    };
    members.kill(id);
    members.start(id, { databases });
  }
  members.world.sleep(5_000);
  const leader = members.leader();
  /** Returns the successive leaders of 30 seconds, in which the keys take a write each second. */
  const play = (counts, through = leader) => {
    for (const [id, count] of Object.entries(counts)) unserved.set(id, count);
    const leaders = [leader];
    for (let second = 0; second < 33; second++) {
      members.put(through);
      members.world.sleep(1_000);
      const now = IDS[members.stateOf(through).leader - 1];
      if (now !== leaders.at(-1)) leaders.push(now);
      if (second >= 3 && unserved.get(now) > 0) hosts.get(now).transferLeadership();
    }
    return leaders;
  };
  return [{ members, play }, leader, ...IDS.filter((id) => id !== leader)];
}

test('the leader stays if no member can serve more databases', () => {
  const [{ play }, leader, one, other] = troubled();
  expect(play({ [leader]: 1, [one]: 1, [other]: 2 })).toEqual([leader]);
});

test.for([0, 1])('leadership goes straight to the one member that can serve, and stays there (%i)', (at) => {
  const [{ play }, leader, ...others] = troubled();
  expect(play({ [leader]: 2, [others[1 - at]]: 1 })).toEqual([leader, others[at]]);
});

test('leadership is not offered to a member that is down', () => {
  const [{ members, play }, leader, one, other] = troubled();
  members.kill(other);
  expect(play({ [leader]: 2, [one]: 1 })).toEqual([leader, one]);
});
