import type { Random } from '../../base/random.js';
import { type MemberNumber, type Members, partOf } from './entry.js';

/**
 * A way to change the leader. While a leader lives, all ways are the same: it appends, a majority stores, all apply.
 * They differ in who may stand for an epoch, and in how the log of the new leader comes to hold all agreed entries.
 */
export interface Order {
  /** True if a member first hears whether others would support it, before anybody changes its epoch. */
  readonly hasTrial: boolean;
  /**
   * True if nobody supports a member whose log may lack entries of its own: then the log of the new leader is never cut.
   * False if the new leader takes over the best log among its supporters.
   */
  readonly refusesBehind: boolean;
  /** The epoch for which the member may stand after `silences` time-outs in a row without a leader; null if it may not. */
  epochFor(self: MemberNumber, epoch: number, silences: number, members: Members): number | null;
  /** Milliseconds until the member stands again, of which the last `silences` attempts failed. */
  pauseMs(electionMs: number, silences: number, random: Random): number;
}

/** As in Raft: anyone stands, and the voters refuse whoever is behind them. */
export const RAFT: Order = {
  hasTrial: true,
  refusesBehind: true,
  epochFor: (_self, epoch) => epoch + 1,
  pauseMs: (electionMs, _silences, random) => electionMs + random.below(electionMs),
};

/**
 * As in Viewstamped Replication: the voters follow each other in a ring, and each epoch belongs to one of them. Two dead
 * neighbours cost two time-outs.
 */
export const VIEWSTAMPED: Order = {
  hasTrial: true,
  refusesBehind: false,
  epochFor: (self, epoch, silences, members) => {
    const ring = [...members.keys()].filter((number) => partOf(members, number) === 'voter').sort((a, b) => a - b);
    const next = epoch + Math.max(1, silences);
    return ring[next % ring.length] === self ? next : null;
  },
  pauseMs: (electionMs, _silences, random) => electionMs + random.below(Math.ceil(electionMs / 4)),
};

/** As in Multi-Paxos: anyone stands with a higher ballot at any time, and longer pauses end their duels. */
export const MULTI_PAXOS: Order = {
  hasTrial: false,
  refusesBehind: false,
  epochFor: (_self, epoch) => epoch + 1,
  pauseMs: (electionMs, silences, random) => electionMs + random.below(electionMs * 2 ** Math.min(silences, 5)),
};

/** The values of `--order`. Messages encode an order as its position in this list. */
export const ORDER_NAMES = ['raft', 'vr', 'paxos'] as const;

/** The leader election protocol of a group: Raft, Viewstamped Replication or Multi-Paxos. */
export type OrderName = (typeof ORDER_NAMES)[number];

export const ORDERS: Readonly<Record<OrderName, Order>> = { raft: RAFT, vr: VIEWSTAMPED, paxos: MULTI_PAXOS };
