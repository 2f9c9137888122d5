import { deviceOfClient, isDeviceClient, MARK_KEYS } from '../../../base/device-id.js';
import type { StateMachine } from '../../../base/state-machine.js';
import type { History } from '../model/history.js';
import {
  boundOf,
  hasSameStamp,
  MADE_MIN,
  plainOf,
  type Write,
  withBound,
  withCausality,
  withDate,
} from '../model/write.js';
import { AHEAD_RATE } from '../time/clock.js';

/*
 * The rule for later writes: of two clients' writes on a key, the one that was made later wins, whichever arrives first.
 *
 * A replica stamps a write when it is made, so the stamp order decides. A device's write is stamped when it arrives, perhaps days
 * later, and would overwrite all that happened meanwhile. It cannot get an earlier stamp, since that part of the log may be
 * compacted. It keeps its position, and records when it was made (`madeOf`).
 *
 *     9:00    an offline device puts A
 *     10:00   a replica puts B           stamped 10:00
 *     11:00   A arrives                  stamped 11:00, made at 9:00; B stands, and A is a conflict
 *
 * A write that loses this way is *overruled*: it is in the log, and takes no effect. A put or delete is overruled by an
 * earlier-stamped write of another client that was made later. Any other operation is overruled only by a put or delete, or
 * by the opposite change of its set member. No replica may have both writes at first, so the rule is applied three times:
 *
 * 1. On arrival. The accepting server compares the write with all that it holds on the key (log/device-placement.ts). It may
 *    log the write in another form instead: with the later operations applied after it (device/service/replaying.ts), or
 *    without its outdated fields (device/service/outdating.ts). This is decided once, and no other replica repeats it.
 * 2. In the log. The winner may have been on its way to that server. So every replica compares the write with the puts and
 *    deletes that precede it. For another operation, its `placedAt` counts (`Rivals`).
 * 3. At compaction. If the winner leaves the log first, the loser records the result in its own metadata, so that a replica
 *    which no longer has the winner computes the same value.
 */

type Machine<Op> = Pick<StateMachine<Op, unknown>, 'isBlind'>;
type BaseMachine<Op> = Pick<StateMachine<Op, unknown>, 'isBlind' | 'isTotal'>;
type MemberMachine<Op> = Pick<StateMachine<Op, unknown>, 'isBlind' | 'isPatch' | 'slotsOf'>;

/** The accept time at which a write was made. */
export function madeOf<Op>(write: Write<Op>): number {
  // The `after` of a session says what that had seen, not when it wrote.
  return write.after === undefined ? (boundOf(write) ?? write.acceptTime) : write.acceptTime;
}

/** Returns a tombstone without its metadata. That of a device keeps the time at which it was made. */
export function tombstoneOf<Op>(base: Write<Op>): Write<Op> {
  const plain = plainOf(base);
  return isDeviceClient(base.client) ? withBound(plain, madeOf(base)) : plain;
}

/** The time of day at which a write was made. */
export function dateMadeOf<Op>(write: Write<Op>): number {
  const { date, acceptTime } = write;
  // An overruled write has recorded it in its date. A server that knew no time has given a write the least one.
  if (madeOf(write) <= MADE_MIN) return date ?? acceptTime;
  return date === undefined ? madeOf(write) : date - (acceptTime - madeOf(write)) / AHEAD_RATE;
}

/**
 * Corrects the `estimate` of the accept time at `date`, so that it follows the writes that were made by then, and
 * precedes the others. The estimate is wrong if accept times have jumped since, or were ahead and no longer are. Only
 * plausible dates count, since one from a wrong clock would be worse than the estimate.
 */
export function placedByDate<Op>(
  estimate: number,
  date: number,
  entries: readonly { readonly base: Write<Op> | null; readonly history: History<Op> }[],
  isPlausible: (write: Write<Op>) => boolean,
): number {
  let least = 0;
  let most = estimate;
  const from = Math.min(estimate, date);
  for (const { base, history } of entries) {
    // Writes with earlier stamps are on the right side already.
    for (let at = history.length - 1; at >= -1; at--) {
      const other = at < 0 ? base : (history.at(at) as Write<Op>);
      if (other === null || other.acceptTime <= from) break;
      if (madeOf(other) <= MADE_MIN || !isPlausible(other)) continue;
      if (dateMadeOf(other) <= date) least = Math.max(least, madeOf(other));
      else most = Math.min(most, madeOf(other) - 1);
    }
  }
  return Math.max(least, most);
}

/** True for a device's put, delete or placed operation, except on its mark, which no other client writes. */
export function isOverrulable<Op>({ client, key, operation, placedAt }: Write<Op>, machine: Machine<Op>): boolean {
  return isDeviceClient(client) && (placedAt !== undefined || machine.isBlind(operation)) && !key.startsWith(MARK_KEYS);
}

/** True for an overrulable write that reads its key. */
export function isPlacedOperation<Op>(write: Write<Op>, machine: Machine<Op>): boolean {
  return write.placedAt !== undefined && !machine.isBlind(write.operation);
}

/** The member that a set change names, and whether it adds it; undefined for any other operation. */
export function memberOf<Op>(
  { operation }: Write<Op>,
  machine: MemberMachine<Op>,
): readonly [string, boolean] | undefined {
  return machine.isPatch(operation) ? undefined : machine.slotsOf(operation)?.[0];
}

/** Finds the write that overrules another, among the earlier writes that take effect. */
export class Rivals<Op> {
  readonly #machine: MemberMachine<Op>;
  /** The put or delete that was made last. */
  #newest: Write<Op> | null = null;
  /** The same for the changes of each member. Most keys have no placed set change, so these are indexed on demand. */
  #newestOn: Map<string, Write<Op>> | null = null;
  readonly #unindexed: Write<Op>[] = [];

  constructor(machine: MemberMachine<Op>) {
    this.#machine = machine;
  }

  add(write: Write<Op>): void {
    if (this.#machine.isBlind(write.operation)) this.#newest = laterMade(this.#newest, write);
    else this.#unindexed.push(write);
  }

  overrulerOf(write: Write<Op>): Write<Op> | null {
    const newest = this.#newest;
    if (!isPlacedOperation(write, this.#machine)) return newest !== null && overrules(newest, write) ? newest : null;

    // Two servers may estimate differently when a device made its writes, so none of them overrules its operation.
    const wins = (it: Write<Op>): boolean =>
      overrules(it, write) && deviceOfClient(it.client) !== deviceOfClient(write.client);
    if (newest !== null && wins(newest)) return newest;
    const [member, isAdded] = memberOf(write, this.#machine) ?? [];
    const rival = member === undefined ? undefined : this.#newestChangeOf(member);
    return rival !== undefined && wins(rival) && memberOf(rival, this.#machine)?.[1] !== isAdded ? rival : null;
  }

  #newestChangeOf(member: string): Write<Op> | undefined {
    this.#newestOn ??= new Map();
    for (const write of this.#unindexed.splice(0)) {
      const [name] = memberOf(write, this.#machine) ?? [];
      if (name !== undefined) this.#newestOn.set(name, laterMade(this.#newestOn.get(name) ?? null, write));
    }
    return this.#newestOn.get(member);
  }
}

function laterMade<Op>(earlier: Write<Op> | null, write: Write<Op>): Write<Op> {
  return earlier !== null && madeOf(earlier) > madeOf(write) ? earlier : write;
}

/** True if the write records that it is overruled. */
export function isOverruled<Op>(write: Write<Op>, machine: Machine<Op>): boolean {
  return write.overruled === true && isOverrulable(write, machine);
}

/**
 * Returns the write with the record that it is overruled. It keeps its predecessors, as it does where the order
 * overrules it.
 */
export function overruled<Op>(write: Write<Op>): Write<Op> {
  const made = Math.max(Math.floor(dateMadeOf(write)), 1);
  return withCausality(made === write.acceptTime ? write : withDate(write, made), { overruled: true });
}

/** True if `earlier` was made after a write of a device that follows it. */
export function overrules<Op>(earlier: Write<Op>, write: Write<Op>): boolean {
  return earlier.client !== write.client && madeOf(earlier) > (write.placedAt ?? madeOf(write));
}

/**
 * True if a base has the stamp of a put or delete. Operations that leave their key absent are compacted to a delete
 * too, but that has the stamp of an operation.
 */
export function isPutOrDelete<Op>(base: Write<Op>, machine: BaseMachine<Op>): boolean {
  const { operation, summary } = base;
  if (!machine.isBlind(operation) || machine.isTotal(operation)) return false;
  return summary === undefined || (summary.anchor !== null && hasSameStamp(summary.anchor, base));
}
