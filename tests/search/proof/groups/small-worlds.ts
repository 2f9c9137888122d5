import { type ElectionPolicy, MULTI_PAXOS, RAFT, VIEWSTAMPED } from '../../../../src/group/raft/election-policy.js';
import type { GroupOrder } from '../../../../src/lab/sim/plan.js';
import type { SmallWorldOptions, SmallWorldStart } from './small-world.js';

/** The election policies for the search. Pre-vote is off: it changes no state, and would double the events. */
export const SEARCHED_ORDERS: Readonly<Record<GroupOrder, ElectionPolicy>> = {
  raft: { ...RAFT, hasPreVote: false },
  vr: { ...VIEWSTAMPED, hasPreVote: false },
  paxos: MULTI_PAXOS,
};

export interface NamedWorld extends Omit<SmallWorldOptions, 'order' | 'statesMax'> {
  readonly name: string;
}

const most = (timeOuts: number, propose: number, crash: number) => ({ 'time-out': timeOuts, propose, crash });
const start = (log: readonly number[], epoch: number, votedFor: number | null): SmallWorldStart => {
  return { log, epoch, votedFor };
};

/** Small groups, each with enough events to expose the bugs that are planted for it. */
export const SMALL_WORLDS: readonly NamedWorld[] = [
  { name: 'two members campaign', most: most(2, 0, 0), eventsMax: 9 },
  { name: 'two members campaign, and one loses power', most: most(2, 0, 1), eventsMax: 8 },
  { name: 'a leader gets a command', most: most(1, 1, 0), eventsMax: 10 },
  {
    name: 'one has an entry that a later leader replaces at another (Figure 8 of the Raft paper)',
    most: most(2, 0, 0),
    eventsMax: 10,
    starts: [start([1, 2], 3, null), start([1], 3, 3), start([1, 3], 4, 3)],
  },
  {
    name: 'two logs diverge at their last entry',
    most: most(2, 0, 0),
    eventsMax: 9,
    starts: [start([1, 1], 1, 1), start([1, 2], 2, 2), start([1], 2, 2)],
  },
];
