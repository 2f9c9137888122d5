import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { exploreGroup } from '../../search/proof/groups/small-world.js';
import { SEARCHED_ORDERS, SMALL_WORLDS } from '../../search/proof/groups/small-worlds.js';
import { isLong, searchLength } from '../../support/length.js';

/** The events that are searched beyond those that the short run needs to see each planted bug. */
const MORE = searchLength('BARISTA_GROUP_EVENTS', 0, 2);
/** Multi-Paxos takes as long as the others together. */
const ORDERS = Object.entries(SEARCHED_ORDERS).filter(([name]) => isLong || name !== 'paxos');
test.each(ORDERS)(
  'no order of events breaks a group of three with the elections of %s',
  { timeout: 600_000 },
  (_, order) => {
    let [led, agreed, replaced] = [0, 0, 0];
    for (const { name, ...world } of SMALL_WORLDS) {
      const eventsMax = world.eventsMax + MORE;
      const result = exploreGroup({ order, ...world, eventsMax, statesMax: 5_000_000 });
      expect(result.violation, name).toBeNull();
      expect(result.complete, name).toBe(true);
      led += result.led;
      agreed += result.agreed;
      replaced += result.replaced;
    }
    // The search was not vacuous.
    expect(led).toBeGreaterThan(1_000);
    expect(agreed).toBeGreaterThan(100);
    expect(replaced).toBeGreaterThan(100);
  },
);

test('a search names a shortest run in which a leader loses its entry to the next one', () => {
  const search = { order: SEARCHED_ORDERS.raft, eventsMax: 7, statesMax: 100_000 };
  const most = { 'time-out': 2, propose: 0, crash: 0 };
  const { replacing } = exploreGroup({ ...search, most });
  const run = replacing.map(({ event, members }) => `  ${event.padEnd(16)}${members.join('  ')}\n`);
  const page = readFileSync(new URL('../../../docs/internals/testing/exhaustive-search.md', import.meta.url), 'utf8');
  expect(page).toContain(`replaced after ${run.length} events\n${run.join('')}\`\`\``);
  expect(replacing.at(-1).members).toEqual(['1 [2]', '2 leads [2]', '3 []']);
  expect(exploreGroup({ ...search, most: { ...most, 'time-out': 1 } })).toMatchObject({ replaced: 0, replacing: null });
});
