import type { ClientId } from '../../../base/ids.js';
import { firstIn } from '../keys/base-rivals.js';
import { foldHistory, startOf, type ValueUnder, writeAt } from '../keys/key-history.js';
import { outcomesOf } from '../keys/outcomes.js';
import { madeOf } from '../keys/overruling.js';
import { droppedAt, mergeWrites, unfold } from '../keys/trail.js';
import { madeAtOf } from '../log/device-writes.js';
import { followsForgottenDelete, startMadeAfter } from '../log/late-operations.js';
import type { WriteLog } from '../log/write-log.js';
import type { BatchRequest, DeviceKnowledge } from '../messages/messages.js';
import { countEarlier, countUpTo, findLast, type History, withoutRange } from '../model/history.js';
import { listOf } from '../model/sequences.js';
import type { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, dateOf, hasSameStamp, nameStamp, type Write, withOperation } from '../model/write.js';
import type { AcceptClock } from '../time/clock.js';
import { MadeOrder } from './made-order.js';
import { type AbsentFrom, NEVER_ABSENT, unappliedAmong } from './unapplied-patches.js';

/** A write is stamped shortly after it is judged, and a value may expire in between. */
const STAMPING_MS = 10;
/** Of the device's own writes at the end of a history, this many are examined. All would make a backlog take quadratic time. */
const OWN_WRITES_MAX = 64;

export type DeviceBatch<Op> = BatchRequest<Op> & { readonly saw: DeviceKnowledge };

/** A write that the state of a device did not include. */
export interface UnseenChange<Op> {
  /** A put, delete, total, patch or set change. Any other operation is replaced by the total that it left. */
  readonly operation: Op;
  /** Null for a delete that is forgotten. */
  readonly write: Write<Op> | null;
  readonly isOwn: boolean;
  /** The accept time at which it was made. */
  readonly made: number;
  /** True if compaction has dropped an earlier unseen write. */
  readonly followsGap: boolean;
}

/** The writes that a call of `UnseenChanges.of` has examined: those that `seen` covers, up to the accept time `last`. */
export interface UnseenCursor {
  readonly seen: VersionVector;
  readonly last: number;
  /** The state in which they have left the key. */
  readonly absentFrom: AbsentFrom;
}

export interface UnseenPage<Op> {
  readonly changes: readonly UnseenChange<Op>[];
  /** True if the changes follow those up to the given cursor. Otherwise they replace them. */
  readonly isContinued: boolean;
  readonly cursor: UnseenCursor | null;
}

/** Finds what has happened to a key while a write on it waited at its device. */
export class UnseenChanges<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  readonly #clock: AcceptClock;
  /** By the index of a long history, the order of a part of it. */
  readonly #orders = new WeakMap<object, { start: number; end: number; last: AcceptStamp; order: MadeOrder<Op> }>();

  constructor(log: WriteLog<Op, Value>, clock: AcceptClock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** True if the value on which a write was made has expired. `made` is the accept time at the time of day `madeMs`. */
  hasExpiredSince(
    key: string,
    { made, madeMs }: { readonly made: number; readonly madeMs: number },
    now: number,
  ): boolean {
    const log = this.#log;
    const clock = this.#clock;
    const dropped = log.droppedExpiry(key);
    if (dropped > 0) return madeMs < (clock.utcOf(dropped) ?? 0);

    // Computing a large set for each of its additions would take quadratic time.
    if (!this.#mayExpire(key)) return false;

    const today = (clock.utcOf(clock.dateOf(clock.reading(now), now)) ?? 0) + STAMPING_MS;
    const hasEnded = (value: ValueUnder<Op, Value>): boolean => {
      const expiresAt = value?.kind === 'value' && value.expires !== null ? (clock.utcOf(value.expires) ?? 0) : 0;
      return madeMs < expiresAt && expiresAt <= today;
    };
    if (hasEnded(log.read(key))) return true;
    // An operation may have started the key again. A put or delete that did so is judged as such.
    return (
      startMadeAfter(log, key, made) === null && this.#startedUpTo(key, made) && hasEnded(this.#valueUpTo(key, made))
    );
  }

  /** False if a put or delete that was made by the accept time `made` has arrived after it, so that the stamps mislead. */
  #startedUpTo(key: string, made: number): boolean {
    const log = this.#log;
    const last = log.histories.indexOf(key)?.lastBlind;
    const isStart = (it: Write<Op>): boolean => log.rules.machine.isBlind(it.operation) && it.overruled !== true;
    const start = last === 0 ? undefined : findLast(log.storage.view(key), isStart, last);
    return ((start ?? firstIn(log.storage.base(key), log.rules))?.acceptTime ?? 0) <= made;
  }

  /** Like `#foldedUpTo`, without a replay of the log, and also for a value that was dropped. */
  #valueUpTo(key: string, time: number): ValueUnder<Op, Value> {
    const { rules, storage, histories } = this.#log;
    const base = storage.base(key);
    if (base === null || base.acceptTime <= time) return histories.readBefore(key, countUpTo(storage.view(key), time));
    const { floor, writes } = unfold(base, rules);
    return foldHistory(floor, writes.slice(0, countUpTo(writes, time)), rules);
  }

  #mayExpire(key: string): boolean {
    const { histories, storage, rules } = this.#log;
    const base = storage.base(key);
    const hasTtl =
      histories.indexOf(key)?.hasTtl ?? storage.history(key).some((it) => rules.machine.hasTtl(it.operation));
    if (hasTtl || base === null) return hasTtl;
    const { floor, writes } = unfold(base, rules);
    const expires = (it: Write<Op>): boolean => startOf(it, rules).expires !== null;
    return (
      expires(base) || (floor !== null && expires(floor)) || writes.some((it) => rules.machine.hasTtl(it.operation))
    );
  }

  /** The key's value as a total, as it was at the accept time `saw`; undefined if the replica no longer knows it. */
  valueAt(key: string, saw: number): Op | undefined {
    const value = this.#foldedUpTo(key, saw);
    return value?.kind === 'value' && value.last.acceptTime === saw
      ? this.#log.rules.machine.total(value.value, null)
      : undefined;
  }

  /** Null also if the value was dropped. */
  #foldedUpTo(key: string, saw: number): ValueUnder<Op, Value> {
    const { rules, storage } = this.#log;
    const { floor, writes } = unfold(storage.base(key), rules);
    const all = mergeWrites(storage.history(key), writes, rules.order);
    const had = all.slice(0, countEarlier(all, saw + 1));
    const start = had.findLast((it) => rules.machine.isBlind(it.operation)) ?? floor;
    return start?.valueDropped === true ? null : foldHistory(floor, had, rules);
  }

  /** When the value that a device saw has ended, if that may have been before one of the `unseen` patches. */
  #endOfSeen(key: string, saw: number, unseen: readonly Write<Op>[]): AbsentFrom {
    if (saw === 0) return 0;
    const log = this.#log;
    const patch = unseen.findLast((it) => log.rules.machine.isPatch(it.operation));
    if (patch === undefined) return NEVER_ABSENT;
    const base = log.baseOrTombstone(key);
    const dropped = base !== null && base.acceptTime >= saw ? droppedAt(base) : null;
    if (dropped !== null || !this.#mayExpire(key)) return dropped ?? NEVER_ABSENT;

    // The history of a busy key must not be replayed for each write.
    const current = log.read(key);
    if (current?.kind === 'value' && (current.expires ?? 0) > dateOf(patch)) return NEVER_ABSENT;
    const seen = this.#foldedUpTo(key, saw);
    return (seen?.kind === 'value' ? seen.expires : null) ?? NEVER_ABSENT;
  }

  /** The accept time at which a batch counts as made on a key. */
  madeAt(batch: DeviceBatch<Op>, key: string): number {
    return madeAtOf(this.#log, [{ key, ...batch }], batch.after, batch.saw);
  }

  /**
   * The unseen writes on a key that may have changed it, in order. Empty if all are of the batch's writer. Each write of a
   * backlog passes the cursor of the one before it, so that the history is read once.
   */
  of(batch: DeviceBatch<Op>, key: string, from: UnseenCursor | null): UnseenPage<Op> {
    const log = this.#log;
    const { machine, order } = log.rules;
    const saw = batch.saw.times.get(key) ?? 0;
    const view = log.storage.view(key);
    const index = log.histories.indexOf(key);
    const base = log.baseOrTombstone(key);
    const isOwn = (it: Write<Op>): boolean => it.client === batch.client || batch.saw.isEarlier(it);
    const matters = ({ operation, valueDropped }: Write<Op>): boolean =>
      valueDropped !== true && machine.dismissed(operation) === null && machine.outdatedOf(operation)?.isVoid !== true;
    const loggedAfter = (time: number): readonly Write<Op>[] => {
      const start = countUpTo(view, time);
      return view
        .slice(start)
        .filter((it, at) => matters(it) && log.seen.includes(it) && log.histories.takesEffect(key, start + at));
    };
    // A patch that found no record has changed nothing, so no edit may lose to it.
    const applied = (writes: readonly Write<Op>[], before: AbsentFrom): [readonly Write<Op>[], UnseenCursor] => {
      const { unapplied, after } = unappliedAmong(writes, before, machine);
      const last = Math.max(view.at(-1)?.acceptTime ?? 0, saw);
      return [
        writes.filter((it) => !unapplied.has(it) || isOwn(it)),
        { seen: log.seen.clone(), last, absentFrom: after },
      ];
    };

    if (
      from !== null &&
      index !== null &&
      (base?.acceptTime ?? 0) <= from.last &&
      this.#continues(from, index.latest)
    ) {
      const [added, cursor] = applied(loggedAfter(from.last), from.absentFrom);
      const changes = added.map((write) => changeOf(write, isOwn(write), false));
      if (!added.some((it) => this.#isOpaque(it))) return { changes, isContinued: true, cursor };
    }

    const { floor, absorbed = [], writes: trail } = unfold(base, log.rules);
    const isForgotten = followsForgottenDelete(log, key, saw);
    const compacted = [...absorbed, ...listOf(floor), ...trail].filter((it) => it.acceptTime > saw && matters(it));
    const lastOfOthers =
      index?.authors.lastOfOthers(batch.client) ?? findLast(view, (it) => it.client !== batch.client)?.acceptTime ?? 0;
    if (!isForgotten && lastOfOthers <= saw && compacted.every(isOwn))
      return { changes: [], isContinued: false, cursor: null };

    const since = mergeWrites(loggedAfter(saw), compacted, order);
    const [unseen, cursor] = applied(since, isForgotten ? 0 : this.#endOfSeen(key, saw, since));
    const has = (stamp: AcceptStamp): boolean =>
      log.get({ key, ...stamp }) !== undefined || writeAt(trail, stamp, order) !== undefined;
    const isGap = (it: AcceptStamp): boolean =>
      it.acceptTime > Math.max(saw, floor?.acceptTime ?? 0) && it.acceptTime <= log.baseTime && !has(it);
    const changes = this.#withResults(unseen, floor, () => mergeWrites(view.slice(), trail, order)).map((write) =>
      changeOf(write, isOwn(write), machine.isPatch(write.operation) && write.overToo?.some(isGap) === true),
    );
    if (isForgotten) {
      const operation = machine.total(undefined, null);
      changes.unshift({ operation, write: null, isOwn: false, made: Number.POSITIVE_INFINITY, followsGap: false });
    }
    return { changes, isContinued: false, cursor };
  }

  /** True if each write on a key that was claimed since the cursor follows it. `latest` covers the key's writes. */
  #continues({ seen, last }: UnseenCursor, latest: VersionVector): boolean {
    return [...latest.entries()].every(
      ([origin, time]) => Math.min(time, this.#log.seen.get(origin)) <= seen.get(origin) || seen.get(origin) >= last,
    );
  }

  #isOpaque({ operation }: Write<Op>): boolean {
    const { isBlind, editOf } = this.#log.rules.machine;
    return !isBlind(operation) && editOf(operation) === undefined;
  }

  /**
   * The writes on a key that may decide where a client's write of this `date` stands, in order. Those up to the accept time
   * `from` do not, and neither does the older part of the client's last run.
   */
  deciding(
    key: string,
    client: ClientId,
    { date, from, isPlausible }: { date: number; from: number; isPlausible: (write: Write<Op>) => boolean },
  ): History<Op> {
    const { storage, histories, order } = this.#log;
    const history = storage.view(key);
    const end = histories.endOfLaterMade({ key, client }, from);
    const start = countUpTo(history, from);
    const index = histories.indexOf(key);
    if (index === null || end - start <= OWN_WRITES_MAX)
      return withoutRange(history, end, history.length - OWN_WRITES_MAX);

    // Another client has a backlog too.
    const last = history.at(end - 1) as Write<Op>;
    let known = this.#orders.get(index);
    if (known === undefined || known.end !== end || known.start > start || !hasSameStamp(known.last, last)) {
      known = { start, end, last, order: new MadeOrder(history.slice(start, end).filter(isPlausible)) };
      this.#orders.set(index, known);
    }
    return [
      ...known.order.around(date).toSorted(order),
      ...history.slice(Math.max(end, history.length - OWN_WRITES_MAX)),
    ];
  }

  /**
   * Only a replay shows what a put-if-absent or a merge procedure has done. The last one with an effect becomes the total
   * that it left, and the others are omitted. `floor` and `history` are the whole history.
   */
  #withResults(
    writes: readonly Write<Op>[],
    floor: Write<Op> | null,
    history: () => readonly Write<Op>[],
  ): readonly Write<Op>[] {
    const { rules } = this.#log;
    const { total } = rules.machine;
    const opaque = new Set(writes.filter((it) => this.#isOpaque(it)).map(nameStamp));
    if (opaque.size === 0) return writes;

    const all = history();
    const replayed = all.slice(0, all.findLastIndex((it) => opaque.has(nameStamp(it))) + 1);
    const fates = outcomesOf(floor, replayed, rules).writes;
    const last = replayed.findLastIndex((it, at) => opaque.has(nameStamp(it)) && fates[at]?.kind !== 'no-effect');
    const result = foldHistory(floor, replayed, rules, last + 1);
    return writes.flatMap((it) => {
      if (!opaque.has(nameStamp(it))) return it;
      const isLast = last >= 0 && hasSameStamp(it, replayed[last] as Write<Op>);
      return isLast && result?.kind === 'value' ? withOperation(it, total(result.value, null)) : [];
    });
  }
}

function changeOf<Op>(write: Write<Op>, isOwn: boolean, followsGap: boolean): UnseenChange<Op> {
  return { operation: write.operation, write, isOwn, made: madeOf(write), followsGap };
}
