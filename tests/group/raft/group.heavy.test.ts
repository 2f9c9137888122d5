import { expect, test } from 'vitest';
import { MULTI_PAXOS, RAFT, VIEWSTAMPED } from '../../../src/group/raft/election-policy.js';
import { searchLength } from '../../support/length.js';
import { playGroup } from './group.js';

const COUNT = searchLength('BARISTA_GROUPS', 20, 500);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);
/** Seeds that see planted bugs which few others do. */
const TELLING = [103, 107];
const SEEDS = [...TELLING, ...Array.from({ length: COUNT }, (_, i) => FIRST_SEED + i)];

test.each([
  ['Raft', RAFT],
  ['Viewstamped Replication', VIEWSTAMPED],
  ['Multi-Paxos', MULTI_PAXOS],
])('a group commits one log under any faults, with the elections of %s', { timeout: 600_000 }, (_, order) => {
  let [agreed, confirmed, epochs] = [0, 0, 0];
  for (const seed of SEEDS) {
    const { wrong, group } = playGroup(seed, order);
    expect(wrong, `seed ${seed}`).toBeNull();
    agreed += group.log.length;
    confirmed += group.confirmed;
    epochs += group.leaders.size;
  }
  // The search was not vacuous.
  expect(agreed).toBeGreaterThan(SEEDS.length * 20);
  expect(confirmed).toBeGreaterThan(SEEDS.length);
  expect(epochs).toBeGreaterThan(SEEDS.length * 2);
});

test('two members that cannot catch up do not keep the only possible leader from campaigning', () => {
  expect(playGroup(419590289, VIEWSTAMPED).wrong).toBeNull();
});
