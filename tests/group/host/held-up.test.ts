import { expect, test } from 'vitest';
import { IDS, SimMembers } from './sim-members.js';

test('a group keeps its leader when its machine stalls', () => {
  const members = new SimMembers();
  const leader = members.leader();
  const { epoch } = members.stateOf(leader);
  for (let i = 0; i < 20; i++) {
    const processes = IDS.map((id) => members.world.network.host(id).process);
    for (const process of processes) process.pause();
    members.world.sleep(3_000);
    for (const process of processes) process.resume();
    members.world.sleep(700 + 10 * i);
    expect(members.leader()).toBe(leader);
    expect(members.stateOf(leader).epoch).toBe(epoch);
  }
});
