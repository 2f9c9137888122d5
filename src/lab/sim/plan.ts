import type { TieBreak } from '../../kv/core/model/write.js';
import type { Guarantee } from '../../kv/core/sessions/session.js';
import type { Action } from './actions.js';

/*
 * A complete description of a simulation: the world, and the timed actions on it. A plan and its seed determine
 * everything that happens, so a failing run can be shrunk by removing actions, and kept as a script.
 */

export interface PlannedAction {
  /** Virtual milliseconds since the world began. */
  readonly at: number;
  readonly action: Action;
}

/** The leader election protocols (src/group/raft/election-policy.ts), as plans and options name them. */
export const GROUP_ORDERS = ['raft', 'vr', 'paxos'] as const;
export type GroupOrder = (typeof GROUP_ORDERS)[number];

export interface PlannedClient {
  readonly id: string;
  readonly guarantees: readonly Guarantee[];
  /** The most replicas that the client asks, one after the other, its own first; absent: all. */
  readonly tries?: number;
}

export interface Plan {
  /** The seed for the random choices of the network, the disks and the timers. */
  readonly seed: number;
  /** The replicas that are there from the beginning; others join. */
  readonly replicas: readonly string[];
  readonly clients: readonly PlannedClient[];
  /** The IDs of the devices; absent: none. */
  readonly devices?: readonly string[];
  /** The links between replicas, including replicas that join later; absent: a full mesh. */
  readonly links?: readonly (readonly [string, string])[];
  readonly tieBreak: TieBreak;
  readonly clock: 'logical' | 'hybrid';
  readonly retryWindowMs: number;
  /** `whole`: nothing is pruned, so that merges may read other keys. */
  readonly history: 'pruned' | 'whole';
  readonly antiEntropyMs: number;
  readonly compactMs: number;
  /** As `--max-drift`; null: off. */
  readonly maxDriftMs: number | null | 'default';
  /** `small`: behaviour that takes thousands of writes in production happens after a few (small-limits.ts). */
  readonly limits: 'usual' | 'small';
  /** Lowers the steps of transfers to those of a log of about this many bytes; absent: as in a server. */
  readonly transferBytes?: number;
  /** The leader election protocol of the replicas' group; `none`: they form no group. */
  readonly group: 'none' | GroupOrder;
  /** `on`: the group keeps an SQL database, which clients use. */
  readonly sql: 'off' | 'on';
  /** The time from which the replicas must make progress despite the faults (progress/check.ts); absent: they need not. */
  readonly progressFromMs?: number;
  /**
   * Virtual milliseconds during which clients act and faults occur. Then all faults end, and the replicas must
   * converge.
   */
  readonly durationMs: number;
  /** The actions, sorted by time. */
  readonly actions: readonly PlannedAction[];
}
