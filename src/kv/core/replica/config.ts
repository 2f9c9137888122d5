import type { Origin } from '../../../base/ids.js';
import type { StateMachine } from '../../../base/state-machine.js';
import type { FirstSyncMode } from '../anti-entropy/first-sync.js';
import type { ClusterTerms } from '../messages/messages.js';
import type { CoreLimits } from '../model/limits.js';
import type { ReplicaStorage } from '../ports/storage.js';
import type { Trust } from '../restricted/trust.js';

export interface ReplicaConfig<Op, Value> {
  readonly origin: Origin;
  readonly terms: ClusterTerms;
  readonly machine: StateMachine<Op, Value>;
  readonly storage: ReplicaStorage<Op>;
  /**
   * How far the hybrid accept times of peers and sessions may be ahead of the time of day; null: any distance. Absent: 26
   * hours for restricted peers and for sessions, and no limit for other peers.
   */
  readonly maxDriftMs?: number | null | undefined;
  /** A wall clock before this time, in milliseconds, is taken for one that was never set. Default: 0. */
  readonly earliestMs?: number;
  /** False to record no starts, where the data is never copied. Default: true. */
  readonly hasCopies?: boolean;
  /** What a new replica does until it is whole. Default: `auto`. */
  readonly firstSync?: FirstSyncMode | undefined;
  /** False makes a new replica count as whole. A first sync would multiply the states of an exhaustive search by seven. */
  readonly hasFirstSync?: boolean;
  /** A monotonic clock in milliseconds. Without one, a hybrid clock stops while it is ahead of the time of day. */
  readonly steady?: () => number;
  /** The replica's run number, which grows with each start. */
  readonly life?: number;
  /** A random number that no other run has, also none on a copy of this storage. Default: `life`. */
  readonly runId?: number;
  /** The peers that the replica is linked with: by id, or by address while the id is not known. */
  readonly peers?: Iterable<string>;
  /** The trust policy. Absent: every replica is fully trusted. */
  readonly trust?: Trust<Op> | undefined;
  /** Replaces some of `CORE_LIMITS`. */
  readonly limits?: Partial<CoreLimits>;
}
