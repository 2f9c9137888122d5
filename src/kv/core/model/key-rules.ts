import type { Origin } from '../../../base/ids.js';
import type { Reading, StateMachine } from '../../../base/state-machine.js';
import type { CoreLimits } from './limits.js';
import type { VersionVector } from './version-vector.js';
import type { StampOrder, Write } from './write.js';

/** The rules for evaluating the writes on a key. */
export interface KeyRules<Op, Value> {
  readonly machine: StateMachine<Op, Value>;
  readonly order: StampOrder;
  /** A retry takes no effect within this difference of accept times after the first copy. */
  readonly retryWindow: number;
  /** True for a hybrid clock. It may jump between two copies of an operation, so a retry yields at any distance. */
  readonly mayJump?: boolean;
  /** Set if operations may read other keys. Then nothing is pruned, since a late operation may read any value. */
  readonly readings?: { of(write: Write<Op>): readonly KeyReading<Value>[] };
  /** True if the origin restarted between two of its writes. Absent: it never did. */
  readonly hasRestarted?: (origin: Origin, last: number, next: number) => boolean;
  /** Absent: `CORE_LIMITS`. */
  readonly limits?: CoreLimits;
}

/*
 * Operations may read other keys (Terry et al., SOSP 1995, section 4.2), and see the result of all earlier writes
 * there. So a late write may change the results of later writes on other keys. Only those are executed again.
 */

/** The value that an operation reads under another key, and the writes that it depends on. */
export interface KeyReading<Value> extends Reading<Value> {
  /** For each origin, the last write that the value or its absence depends on; null if there is none. */
  readonly basis: VersionVector | null;
}

/** True if two copies of an operation may be this far apart in accept time. */
export function isWithinRetries(
  distance: number,
  rules: Pick<KeyRules<never, never>, 'retryWindow' | 'mayJump'>,
): boolean {
  return rules.mayJump === true || distance < rules.retryWindow;
}
