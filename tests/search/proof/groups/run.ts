import { formatCount, printable } from '../../../../src/base/printable.js';
import type { SimScreen } from '../../../../src/cli/lab/sim-screen.js';
import type { GroupOrder } from '../../../../src/lab/sim/plan.js';
import { exploreGroup } from './small-world.js';
import { SEARCHED_ORDERS, SMALL_WORLDS } from './small-worlds.js';

/** The request for an exhaustive search of small groups. */
export interface SmallGroupsRequest {
  readonly order: GroupOrder;
  /** The maximum number of events per run; null uses each world's default. */
  readonly eventsMax: number | null;
  readonly statesMax: number;
  /** The time limit for all worlds together. */
  readonly minutesMax: number;
}

const EVENT_WIDTH = 16;

/** Explores each world, and prints its results. Returns the exit status. */
export async function runSmallGroups(request: SmallGroupsRequest, screen: SimScreen): Promise<number> {
  let status = 0;
  const until = performance.now() + request.minutesMax * 60_000;
  const isTimeUp = (): boolean => performance.now() > until;
  for (const { name, ...world } of SMALL_WORLDS) {
    const eventsMax = request.eventsMax ?? world.eventsMax;
    const order = SEARCHED_ORDERS[request.order];
    const result = exploreGroup({ ...world, order, eventsMax, statesMax: request.statesMax, isTimeUp });
    const { states, transitions, depth, complete, led, agreed, replaced, replacing, violation } = result;
    screen.print(`world 3 members; ${name}`);
    screen.print(
      `states ${formatCount(states)}, transitions ${formatCount(transitions)}, all runs of up to ${depth} events${complete ? '' : ', not complete'}; with a leader ${formatCount(led)}, with an agreed command ${formatCount(agreed)}, with a replaced entry ${formatCount(replaced)}`,
    );
    if (replacing !== null) {
      screen.print(`replaced after ${replacing.length} events`);
      for (const { event, members } of replacing) screen.print(`  ${event.padEnd(EVENT_WIDTH)}${members.join('  ')}`);
    }
    screen.print(printable(`violation ${violation?.what ?? 'none'}`));
    if (violation === null) continue;
    screen.print(`path ${violation.path.join(' ')}`);
    status = 1;
  }
  await screen.end();
  return status;
}
