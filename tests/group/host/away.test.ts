import { expect, test } from 'vitest';
import { IDS, SimMembers } from './sim-members.js';

test('a member that was offline rejoins, even under a leader that it does not know', () => {
  const members = new SimMembers();
  const leader = members.leader();
  const away = IDS.find((id) => id !== leader);
  members.kill(away);
  const number = members.add('d', leader);
  members.ask(leader, 'handOver', number);
  members.world.sleep(3_000);
  expect(members.stateOf('d').leader).toBe(number);

  members.start(away);
  members.world.sleep(3_000);
  const { applied } = members.stateOf('d');
  expect(members.stateOf(away)).toMatchObject({ leader: number, applied });
});
