import type { Origin } from '../../base/ids.js';
import type { Comparisons } from './anti-entropy/comparison.js';
import type { Gaps } from './anti-entropy/gaps.js';
import type { Transfers } from './anti-entropy/transfers.js';
import type { AcceptClock } from './clock.js';
import type { Retention } from './compaction/retention.js';
import type { DriftLimit } from './drift-limit.js';
import type { WriteLog } from './log/write-log.js';
import type { Corrections } from './membership/corrections.js';
import type { Delivery } from './membership/delivery.js';
import type { Membership } from './membership/membership.js';
import type { Skips } from './membership/skips.js';
import type { RestrictedPeers } from './restricted/restricted-peers.js';
import type { Trust } from './restricted/trust.js';
import type { TimeOfDay } from './time-of-day.js';

/** The state of a replica that its components share. */
export interface CoreParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly clock: AcceptClock;
  readonly members: Membership;
  readonly day: TimeOfDay;
  readonly drift: DriftLimit;
  readonly delivery: Delivery;
  readonly corrections: Corrections<Op, Value>;
  readonly skips: Skips<Op, Value>;
  readonly gaps: Gaps;
  readonly transfers: Transfers;
  readonly retention: Retention;
  readonly comparisons: Comparisons<Op, Value>;
  readonly restricted: RestrictedPeers<Op>;
  /** Null if every replica is fully trusted. */
  readonly trust: Trust<Op> | null;
  /** Stores the replica's metadata. */
  readonly save: () => void;
}
