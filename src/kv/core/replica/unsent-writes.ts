import { isSameReplica, type Origin } from '../../../base/ids.js';
import { stampsOf } from '../keys/summary.js';
import type { WriteLog } from '../log/write-log.js';
import type { Delivery } from '../membership/delivery.js';
import type { VersionVector } from '../model/version-vector.js';

/** How many keys are searched for compacted writes that no peer has. */
const SEARCHED_KEYS_MAX = 20_000;

export interface UnsentCount {
  readonly writes: number;
  /** True if some of them are compacted. Each key then counts once, and only the first keys are searched. */
  readonly isLowerBound: boolean;
  /** For each incarnation that has such writes, the last of them. */
  readonly upTo: VersionVector;
  /** Covers the own writes that a peer has. */
  readonly delivered: VersionVector;
}

interface UnsentParts<Op, Value> {
  readonly self: Origin;
  readonly log: WriteLog<Op, Value>;
  readonly delivery: Delivery;
}

/** Counts the writes of a replica, and of its retired peers, that would be lost with its disk. */
export class UnsentWrites<Op, Value> {
  readonly #parts: UnsentParts<Op, Value>;
  /** The last count of the compacted ones, with a name for the vectors on which it depends. */
  #compacted = { name: '', keys: 0 };

  constructor(parts: UnsentParts<Op, Value>) {
    this.#parts = parts;
  }

  /** `held` are the vectors of peers. Only they show what became of an incarnation that was restored from a backup. */
  count(held: readonly VersionVector[]): UnsentCount {
    const { self, log, delivery } = this.#parts;
    const delivered = delivery.held;
    const own = log.seen.filtered((it) => delivered.has(it) || (held.length > 0 && isSameReplica(it, self)));
    for (const [origin] of own.entries()) for (const vector of held) delivered.raise(origin, vector.get(origin));
    const upTo = own.filtered((origin) => own.get(origin) > delivered.get(origin));

    let logged = 0;
    for (const [origin, last] of upTo.entries()) logged += log.storage.count(origin, delivered.get(origin), last);
    const compacted = log.baseVector.filtered((it) => upTo.has(it) && log.baseVector.get(it) > delivered.get(it));
    const keys = compacted.size === 0 ? 0 : this.#compactedKeys(compacted, delivered);
    return { writes: logged + keys, isLowerBound: keys > 0, upTo, delivered };
  }

  /** After the horizon, a replica compacts writes that no peer has. At least one is counted: a delete leaves no key. */
  #compactedKeys(compacted: VersionVector, delivered: VersionVector): number {
    const name = `${compacted} ${delivered}`;
    if (name === this.#compacted.name) return this.#compacted.keys;
    let searched = 0;
    let keys = 0;
    this.#parts.log.archive.walk(null, false, (_key, { base }) => {
      const stamps = base === null ? [] : stampsOf(base);
      if (stamps.some((stamp) => compacted.includes(stamp) && !delivered.includes(stamp))) keys += 1;
      return ++searched < SEARCHED_KEYS_MAX;
    });
    this.#compacted = { name, keys: Math.max(keys, 1) };
    return this.#compacted.keys;
  }
}
