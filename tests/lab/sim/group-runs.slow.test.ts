import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { generatePlan } from '../../../src/lab/sim/generate.js';
import { GROUP_ORDERS } from '../../../src/lab/sim/plan.js';
import { checkPlan } from '../../../src/lab/sim/verdict.js';
import { isLong, onlyLong, searchLength } from '../../support/length.js';

const SEEDS = searchLength('BARISTA_GROUP_SEEDS', 1, 20);
/** The seed of the short run also sees a planted bug, and the long run includes it. */
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? (isLong ? 2 : 12));

test.each(isLong ? GROUP_ORDERS : ['raft'])(
  'a group that changes its leader by %s keeps its guarantees beside the stores, whatever fails',
  {
    timeout: 600_000,
  },
  (group) => {
    // With an election timeout of 20 s, a few failed elections leave a run with few operations. Another run is then added.
    let busyRuns = 0;
    for (let seed = FIRST_SEED; busyRuns < SEEDS && seed < FIRST_SEED + 2 * SEEDS; seed++) {
      const plan = generatePlan(seed, { replicas: 5, clients: 4, hours: 0.1, faults: 'all', group });
      const { violations, operations, checked } = checkPlan(plan, { checksum: (bytes) => crc32(bytes) });
      expect(violations, `seed ${seed}`).toEqual([]);
      expect(checked['linearizable'], `seed ${seed}`).toBeGreaterThan(0);
      expect(operations['accepted'], `seed ${seed}`).toBeGreaterThan(0);
      if (checked['linearizable'] > 100) busyRuns += 1;
    }
    expect(busyRuns).toBe(SEEDS);
  },
);

onlyLong.each(['moved-host', 'hidden-host'])(
  'a group stays available and consistent with a %s',
  (fault) => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const group = GROUP_ORDERS[seed % GROUP_ORDERS.length];
      const plan = generatePlan(seed, { replicas: 3, clients: 3, hours: 0.2, faults: [fault, 'crash'], group });
      expect(checkPlan(plan, { checksum: (bytes) => crc32(bytes) }).violations, `seed ${seed}`).toEqual([]);
    }
  },
  600_000,
);

onlyLong('a member whose log has a flipped bit is replaced, and the group loses nothing', () => {
  const plan = generatePlan(1, { replicas: 5, clients: 4, hours: 0.2, faults: ['bit-flip', 'crash'], group: 'raft' });
  expect(plan.actions.some(({ action }) => action.kind === 'disk' && action.fault.kind === 'flip')).toBe(true);
  expect(checkPlan(plan, { checksum: (bytes) => crc32(bytes) }).violations).toEqual([]);
});
