import { expect, test } from 'vitest';
import { SimMembers } from './sim-members.js';

const kindsAt = (members, id) => (members.stateOf(id).symptoms ?? []).map(({ kind }) => kind);

test('a member without a quorum reports that, and then its waiting writes, until the group commits again', () => {
  const members = new SimMembers();
  for (const id of ['a', 'b']) members.kill(id);
  members.world.sleep(10_000);
  expect(kindsAt(members, 'c')).toEqual([]);
  members.world.sleep(10_000);
  expect(kindsAt(members, 'c')).toEqual(['no-leader']);

  const changes = [{ kind: 'put', path: 'k', value: new Uint8Array(), version: null }];
  const request = { client: 'ben', clientTime: 1, answered: 1, action: { kind: 'change', space: 'keys', changes } };
  for (let attempts = 0; attempts < 4; attempts++) {
    expect(members.try('c', 'agree', { ...request, budgetMs: 2_000 }).ok).toBe(false);
    members.world.sleep(3_000);
  }
  expect(kindsAt(members, 'c')).toEqual(['no-leader', 'writes-wait']);

  members.start('a');
  members.world.sleep(5_000);
  expect(kindsAt(members, 'c')).toEqual([]);
});

test('a failover under load is no symptom', () => {
  const members = new SimMembers();
  const leader = members.leader();
  const survivor = leader === 'a' ? 'b' : 'a';
  members.kill(leader);
  for (let seconds = 0; seconds < 40; seconds++) {
    members.put(survivor);
    members.world.sleep(1_000);
    expect(kindsAt(members, survivor)).toEqual([]);
  }
});
