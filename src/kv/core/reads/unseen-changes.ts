import type { ClientId } from '../../../base/ids.js';
import { foldHistory, positionOf, startOf, writeAt } from '../keys/key-history.js';
import { outcomesOf } from '../keys/outcomes.js';
import { madeOf } from '../keys/overruling.js';
import { mergeWrites, unfold } from '../keys/trail.js';
import { madeAtOf } from '../log/device-writes.js';
import { followsForgottenDelete } from '../log/late-operations.js';
import type { WriteLog } from '../log/write-log.js';
import type { BatchRequest, DeviceKnowledge } from '../messages/messages.js';
import { countEarlier, type History, withoutRange } from '../model/history.js';
import { listOf } from '../model/sequences.js';
import { type Write, withOperation } from '../model/write.js';
import type { AcceptClock } from '../time/clock.js';

/** A write is stamped shortly after it is judged, and a value may expire in between. */
const STAMPING_MS = 10;
/** Of the device's own writes at the end of a history, this many are examined. All would make a backlog take quadratic time. */
const OWN_WRITES_MAX = 64;

export type DeviceBatch<Op> = BatchRequest<Op> & { readonly saw: DeviceKnowledge };

/** A write that the state of a device did not include. */
export interface UnseenChange<Op> {
  /** A put, delete, total, patch or set change. Any other operation is replaced by the total that it left. */
  readonly operation: Op;
  /** `earlier` and `later` are writes of others, by when they were made. */
  readonly kind: 'own' | 'earlier' | 'later';
  /** True if compaction has dropped an earlier unseen write. */
  readonly followsGap: boolean;
}

/** Finds what has happened to a key while a write on it waited at its device. */
export class UnseenChanges<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  readonly #clock: AcceptClock;

  constructor(log: WriteLog<Op, Value>, clock: AcceptClock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** True if the key's value has expired after the time of day `madeMs`. */
  hasExpiredSince(key: string, madeMs: number, now: number): boolean {
    const log = this.#log;
    const clock = this.#clock;
    const dropped = log.droppedExpiry(key);
    if (dropped > 0) return madeMs < (clock.utcOf(dropped) ?? 0);

    // Computing a large set for each of its additions would take quadratic time.
    const base = log.storage.base(key);
    const hasTtl =
      log.histories.indexOf(key)?.hasTtl ??
      log.storage.history(key).some((it) => log.rules.machine.hasTtl(it.operation));
    if (!hasTtl && (base === null || startOf(base, log.rules).expires === null)) return false;

    const value = log.read(key);
    if (value?.kind !== 'value' || value.expires === null) return false;
    const expiresAt = clock.utcOf(value.expires) ?? 0;
    return madeMs < expiresAt && expiresAt <= (clock.utcOf(clock.dateOf(clock.reading(now), now)) ?? 0) + STAMPING_MS;
  }

  /** The key's value as a total, as it was at the accept time `saw`; undefined if the replica no longer knows it. */
  valueAt(key: string, saw: number): Op | undefined {
    const { rules, storage } = this.#log;
    const { floor, writes } = unfold(storage.base(key), rules);
    const all = mergeWrites(storage.history(key), writes, rules.order);
    const had = all.slice(0, countEarlier(all, saw + 1));
    const start = had.findLast((it) => rules.machine.isBlind(it.operation)) ?? floor;
    const value = start?.valueDropped === true ? null : foldHistory(floor, had, rules);
    return value?.kind === 'value' && value.last.acceptTime === saw
      ? rules.machine.total(value.value, null)
      : undefined;
  }

  /** The unseen writes on a key whose operations `matter`, in order. Empty if none of them was made after the batch. */
  of(batch: DeviceBatch<Op>, key: string, matter: (operation: Op) => boolean): readonly UnseenChange<Op>[] {
    const log = this.#log;
    const { machine, order } = log.rules;
    const saw = batch.saw.times.get(key) ?? 0;
    const made = madeAtOf(log, [{ key, ...batch }], batch.after, batch.saw);
    const isOwn = (it: Write<Op>): boolean => it.client === batch.client || batch.saw.isEarlier(it);
    const isLater = (it: Write<Op>): boolean => madeOf(it) > made && !isOwn(it) && matter(it.operation);

    const { floor, writes: trail } = unfold(log.baseOrTombstone(key), log.rules);
    const isForgotten = followsForgottenDelete(log, key, saw);
    const hasLater = (writes: History<Op>, end = writes.length): boolean =>
      end > 0 && writes.slice(countEarlier(writes, made), end).some(isLater);
    const end = log.histories.endOfLaterMade({ key, client: batch.client }, made);
    if (!isForgotten && !hasLater(listOf(floor)) && !hasLater(trail) && !hasLater(log.storage.view(key), end))
      return [];

    const history = this.withoutBacklog(key, batch.client).slice();
    const takesEffect = (it: Write<Op>): boolean =>
      log.histories.takesEffect(key, positionOf(log.storage.view(key), it, order));
    const effective = history.filter(
      (it) => it.acceptTime > saw && matter(it.operation) && log.seen.includes(it) && takesEffect(it),
    );
    const all = mergeWrites(history, trail, order);
    const unseen = [...listOf(floor), ...mergeWrites(effective, trail, order)].filter(
      (it) => it.acceptTime > saw && it.valueDropped !== true && matter(it.operation),
    );
    const changes = this.#withResults(unseen, floor, all).map((write): UnseenChange<Op> => {
      const { operation, overToo = [] } = write;
      if (!isLater(write)) return { operation, kind: isOwn(write) ? 'own' : 'earlier', followsGap: false };
      const from = Math.max(saw, floor?.acceptTime ?? 0);
      const followsGap = overToo.some((it) => it.acceptTime > from && writeAt(all, it, order) === undefined);
      return { operation, kind: 'later', followsGap: followsGap && machine.isPatch(operation) };
    });
    if (isForgotten) changes.unshift({ operation: machine.total(undefined, null), kind: 'later', followsGap: false });
    return changes;
  }

  /**
   * The history of a key, without the older part of the client's last run of writes. The writes before that run are
   * omitted too if no other client has made one after the time `made`.
   */
  withoutBacklog(key: string, client: ClientId, made = 0): History<Op> {
    const history = this.#log.storage.view(key);
    const end = this.#log.histories.endOfLaterMade({ key, client }, made);
    return withoutRange(history, end, history.length - OWN_WRITES_MAX);
  }

  /**
   * Only a replay shows what a put-if-absent or a merge procedure has done. The last one with an effect becomes the total
   * that it left, and the others are omitted. `floor` and `all` are the whole history.
   */
  #withResults(writes: readonly Write<Op>[], floor: Write<Op> | null, all: readonly Write<Op>[]): readonly Write<Op>[] {
    const { rules } = this.#log;
    const { isBlind, editOf, total } = rules.machine;
    const opaque = new Set(writes.filter(({ operation }) => !isBlind(operation) && editOf(operation) === undefined));
    if (opaque.size === 0) return writes;

    const replayed = all.slice(0, all.findLastIndex((it) => opaque.has(it)) + 1);
    const fates = outcomesOf(floor, replayed, rules).writes;
    const last = replayed.findLastIndex((it, at) => opaque.has(it) && fates[at]?.kind !== 'no-effect');
    const result = foldHistory(floor, replayed, rules, last + 1);
    return writes.flatMap((it) => {
      if (!opaque.has(it)) return it;
      return it === replayed[last] && result?.kind === 'value' ? withOperation(it, total(result.value, null)) : [];
    });
  }
}
