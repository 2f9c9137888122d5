import type { Random } from '../../base/random.js';
import { type MemberNumber, type Members, roleOf } from './entry.js';

/**
 * A leader election protocol. Replication under a stable leader is the same for all. They differ in which members may
 * campaign for an epoch, and in how the new leader obtains all committed entries.
 */
export interface ElectionPolicy {
  /** True if a candidate polls the voters before any member changes its epoch. */
  readonly hasPreVote: boolean;
  /**
   * True if voters reject a candidate whose log is less up-to-date than theirs, so a new leader never truncates its
   * log. False if the new leader adopts the most recent log among its voters.
   */
  readonly rejectsStaleLog: boolean;
  /** The epoch to campaign for after `timeouts` consecutive election timeouts; null if it is not this member's turn. */
  epochFor(self: MemberNumber, epoch: number, timeouts: number, members: Members): number | null;
  /** The randomized election timeout in milliseconds, after `timeouts` failed attempts. */
  timeoutMs(electionMs: number, timeouts: number, random: Random): number;
}

/** Raft: any voter may campaign, and voters reject candidates with an older log. */
export const RAFT: ElectionPolicy = {
  hasPreVote: true,
  rejectsStaleLog: true,
  epochFor: (_self, epoch) => epoch + 1,
  timeoutMs: (electionMs, _silences, random) => electionMs + random.below(electionMs),
};

/** Viewstamped Replication: epochs are assigned to the voters round-robin. Two dead neighbours cost two timeouts. */
export const VIEWSTAMPED: ElectionPolicy = {
  hasPreVote: true,
  rejectsStaleLog: false,
  epochFor: (self, epoch, timeouts, members) => {
    const ring = [...members.keys()].filter((number) => roleOf(members, number) === 'voter').sort((a, b) => a - b);
    const next = epoch + Math.max(1, timeouts);
    return ring[next % ring.length] === self ? next : null;
  },
  timeoutMs: (electionMs, _silences, random) => electionMs + random.below(Math.ceil(electionMs / 4)),
};

/** Multi-Paxos: any voter may campaign with a higher ballot, and exponential backoff resolves duelling proposers. */
export const MULTI_PAXOS: ElectionPolicy = {
  hasPreVote: false,
  rejectsStaleLog: false,
  epochFor: (_self, epoch) => epoch + 1,
  timeoutMs: (electionMs, timeouts, random) => electionMs + random.below(electionMs * 2 ** Math.min(timeouts, 5)),
};

/** The values of `--order`. Messages encode one as its index in this list. */
export const ORDER_NAMES = ['raft', 'vr', 'paxos'] as const;

/** The leader election protocol of a group: Raft, Viewstamped Replication or Multi-Paxos. */
export type OrderName = (typeof ORDER_NAMES)[number];

export const ELECTION_POLICIES: Readonly<Record<OrderName, ElectionPolicy>> = {
  raft: RAFT,
  vr: VIEWSTAMPED,
  paxos: MULTI_PAXOS,
};
