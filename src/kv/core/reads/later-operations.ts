import { foldHistory } from '../keys/key-history.js';
import { dateMadeOf, madeOf } from '../keys/overruling.js';
import { latestOf } from '../keys/summary.js';
import { mergeWrites, unfold } from '../keys/trail.js';
import { madeAtOf } from '../log/device-writes.js';
import { followsForgottenDelete, startMadeAfter } from '../log/late-operations.js';
import type { WriteLog } from '../log/write-log.js';
import { countUpTo } from '../model/history.js';
import { nameStamp, type Write } from '../model/write.js';
import type { AcceptClock } from '../time/clock.js';
import type { DeviceBatch } from './unseen-changes.js';

/** The value that the later operations leave, if they are applied after a device's write. */
export interface Replayed<Value> {
  /** Undefined if the key is absent. */
  readonly value: Value | undefined;
  /** False if the value no longer has the time to live of that write. */
  readonly keepsTtl: boolean;
}

/** Gives a device's write the result that it would have had at the time when it was made. */
export class LaterOperations<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  readonly #clock: AcceptClock;

  constructor(log: WriteLog<Op, Value>, clock: AcceptClock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** True if a put or delete has replaced the key's value since the batch was made. */
  isReplacedSince(batch: DeviceBatch<Op>, key: string): boolean {
    const log = this.#log;
    const isForgotten = followsForgottenDelete(log, key, batch.saw.times.get(key) ?? 0);
    return isForgotten || startMadeAfter(log, key, this.#madeAt(batch, key)) !== null;
  }

  /**
   * The operations of others that were made after the batch, and take effect, in order. Empty if a put or delete was made
   * after it too, or if compaction has folded one of them.
   */
  after(batch: DeviceBatch<Op>, key: string): readonly Write<Op>[] {
    const log = this.#log;
    const { machine, order } = log.rules;
    const made = this.#madeAt(batch, key);
    const base = log.baseOrTombstone(key);
    const end = log.histories.endOfLaterMade({ key, client: batch.client }, made);
    if (end === 0 && (base === null || latestOf(base, order).acceptTime <= made)) return [];

    const isOwn = (it: Write<Op>): boolean => it.client === batch.client || batch.saw.isEarlier(it);
    const { floor, absorbed = [], writes: trail } = unfold(base, log.rules);
    const isFolded = floor !== null && machine.isTotal(floor.operation) && floor.acceptTime > made && !isOwn(floor);
    if (isFolded || this.isReplacedSince(batch, key)) return [];

    const isLater = (it: Write<Op>): boolean =>
      madeOf(it) > made &&
      !isOwn(it) &&
      !machine.isBlind(it.operation) &&
      machine.dismissed(it.operation) === null &&
      machine.outdatedOf(it.operation)?.isVoid !== true;
    const view = log.storage.view(key);
    const start = countUpTo(view, made);
    const logged = view
      .slice(start, Math.max(start, end))
      .filter((it, at) => isLater(it) && log.seen.includes(it) && log.histories.takesEffect(key, start + at));
    return mergeWrites(logged, [...absorbed, ...trail].filter(isLater), order);
  }

  /** Applies `later` operations after one that was made at the time of day `madeMs`. Null if one of them fails. */
  replay(operation: Op, madeMs: number, later: readonly Write<Op>[]): Replayed<Value> | null {
    const { machine } = this.#log.rules;
    const folding = machine.begin(undefined);
    folding.apply(
      machine.accepted(operation, (ms) => this.#clock.ticksOf(madeMs + ms)),
      0,
    );
    const { expires } = folding;
    for (const write of later) {
      const date = dateMadeOf(write);
      if (machine.reads(write.operation).length > 0) return null;
      if (!folding.apply(write.operation, date) && !folding.isMet(write.operation, date)) return null;
    }
    if (folding.lacks !== null || (folding.expires !== null && folding.expires !== expires)) return null;
    return { value: folding.value(), keepsTtl: folding.expires !== null };
  }

  /** True if an operation would change the key's value now. */
  wouldApply(key: string, operation: Op): boolean {
    const { machine } = this.#log.rules;
    const current = this.#log.read(key);
    if (current?.kind === 'unknown' || machine.reads(operation).length > 0) return false;
    return machine.begin(current?.value).apply(
      machine.accepted(operation, () => 0),
      0,
    );
  }

  /** True if the key would be absent without these operations. */
  isAbsentWithout(key: string, later: readonly Write<Op>[]): boolean {
    const { rules, storage } = this.#log;
    const { floor, writes } = unfold(storage.base(key), rules);
    const omitted = new Set(later.map(nameStamp));
    const rest = mergeWrites(storage.history(key), writes, rules.order).filter((it) => !omitted.has(nameStamp(it)));
    return foldHistory(floor, rest, rules) === null;
  }

  #madeAt(batch: DeviceBatch<Op>, key: string): number {
    return madeAtOf(this.#log, [{ key, ...batch }], batch.after, batch.saw);
  }
}
