import { deviceOfClient, MARK_KEYS } from '../../../base/device-id.js';
import { firstIn, isOverruledByBase } from '../keys/base-rivals.js';
import { yieldsTo } from '../keys/effects.js';
import { madeOf, overruled } from '../keys/overruling.js';
import { unfold } from '../keys/trail.js';
import type { DeviceKnowledge } from '../messages/messages.js';
import { iterable } from '../model/sequences.js';
import { type Write, withBound, withCausality } from '../model/write.js';
import { listBeside, overAbsorbed } from './absorbing.js';
import { withBirth } from './births.js';
import { place } from './device-placement.js';
import { listRevival, startMadeAfter } from './late-operations.js';
import type { WriteLog } from './write-log.js';

/*
 * Each write of a device is a batch that includes the mark of its writer. A replica accepts only numbers above the mark, so
 * a second copy comes from a replica that lacked the first. Copies yield to the first without a time limit, and all of
 * them have arrived when the first is stable. If the first was compacted earlier, the compacted mark identifies them.
 */

/** Appends a device's batch. `made` is the time at which it was made. */
export function acceptOfDevice<Op, Value>(
  log: WriteLog<Op, Value>,
  writes: readonly Write<Op>[],
  made: number,
  saw: DeviceKnowledge,
  mayTime: () => boolean,
): void {
  const madeAt = madeAtOf(log, writes, made, saw);
  const placed = writes.map((given) => {
    const write = overAbsorbed(log, place(log, withBound(given, madeAt), saw), saw.absorbed?.get(given.key));
    return withBirth(log, saw.ageMs === undefined ? write : withPlace(log, write, mayTime), mayTime);
  });
  log.append(placed);
  for (const write of placed) {
    const base = log.storage.base(write.key);
    if (base !== null) log.ledger.arrived(write, base, { isClaimed: true, mayHaveSeenBase: false });
    const removal = saw.revived?.get(write.key);
    const absorbed = saw.absorbed?.get(write.key);
    if (saw.isTimed === true && removal !== undefined) listRevival(log, write, removal);
    if (absorbed !== undefined) listBeside(log, write, absorbed, saw);
  }
}

/**
 * Gives a write its `placedAt`, so that it also loses to the later puts and deletes that this replica lacks. It has been
 * judged against the others. Of those that are compacted here, another replica may still have the logged writes.
 */
function withPlace<Op, Value>(log: WriteLog<Op, Value>, write: Write<Op>, mayTime: () => boolean): Write<Op> {
  const { machine } = log.rules;
  const { key, operation, acceptTime } = write;
  const isIdle = machine.dismissed(operation) !== null || machine.outdatedOf(operation)?.isVoid === true;
  if (key.startsWith(MARK_KEYS) || write.overruled === true || isIdle || !mayTime()) return write;

  const made = madeOf(write);
  if (machine.isBlind(operation)) return withCausality(write, { placedAt: made });
  const later = startMadeAfter(log, key, made);
  const compacted = firstIn(log.baseOrTombstone(key), log.rules)?.acceptTime ?? 0;
  const placedAt = Math.min(Math.max(later === null ? made : madeOf(later), compacted), acceptTime);
  return log.againstBase(withCausality(write, { placedAt }));
}

type Unstamped = Pick<Write<never>, 'key' | 'client' | 'clientTime'>;

/** Servers estimate the time `made` differently, and a write must not be overruled by an earlier one of its device. */
export function madeAtOf<Op, Value>(
  log: WriteLog<Op, Value>,
  writes: readonly Unstamped[],
  made: number,
  saw: DeviceKnowledge,
): number {
  const earlier = writes.flatMap((write) => lastEarlierOn(log, write, saw) ?? []);
  return Math.max(made, ...earlier.map(madeOf));
}

/** The last write of the same device on the key. */
function lastEarlierOn<Op, Value>(
  log: WriteLog<Op, Value>,
  { key, client, clientTime }: Unstamped,
  saw: DeviceKnowledge,
): Write<Op> | undefined {
  if (key.startsWith(MARK_KEYS)) return undefined;
  const base = log.baseOrTombstone(key);
  // Its own writer counts too. Under a logical clock, a write is placed after what the device had seen, and a device
  // whose storage is erased has seen less than before. Its delete would lose to a write that its earlier put has beaten.
  const isEarlier = (other: Write<Op>): boolean =>
    (other.client === client && other.clientTime < clientTime) || saw.isEarlier(other);
  const logged = log.histories.lastOfDevice(key, deviceOfClient(client), isEarlier);
  if (logged !== undefined || base === null || !isEarlier(base)) return logged;
  // A total has only the time at which its last write arrived. The rest of an interrupted push was made long before that.
  return unfold(base, log.rules).writes.findLast(isEarlier) ?? base;
}

/**
 * Drops the batches that repeat the compacted operations of the device with this mark. `justCompacted` is the highest
 * client time among the marks that the caller has compacted.
 *
 * The base of the mark normally tells that time. But a repair may have brought the mark of the second copy from a peer
 * that compacted it without the first. That base outlasts the first copy's, and does not count as compacted here. The
 * second copy would stay in the log with nothing to yield to, and an increment would count twice.
 */
export function dropCopies<Op, Value>(log: WriteLog<Op, Value>, markKey: string, justCompacted = 0): void {
  const isCopy = (mark: Write<Op>): boolean => mark.clientTime <= justCompacted || log.isCompactedCopy(mark);
  for (const mark of log.storage.history(markKey).filter(isCopy)) {
    for (const part of batchOf(log, mark)) if (!log.precedesCopy(part)) log.drop(part);
  }
}

/** The parts of the batch that has this mark. */
function batchOf<Op, Value>(log: WriteLog<Op, Value>, { origin, acceptTime }: Write<Op>): readonly Write<Op>[] {
  return [...iterable(log.storage.run(origin, acceptTime - 1, acceptTime))];
}

/**
 * Finds collisions: writes that follow a mark with their number or a higher one, but repeat no operation. Two copies
 * of a device have continued one writer, or one replica has accepted what another refused.
 * Once that mark is compacted they would be dropped as repeats, so they are compacted with it.
 */
export class Collisions<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  /** By the key of a mark, the marks of its collisions in stamp order. */
  readonly #found = new Map<string, readonly Write<Op>[]>();

  constructor(log: WriteLog<Op, Value>) {
    this.#log = log;
  }

  /** The accept time of the last collision that compacting this write would drop; 0 if there is none. */
  lastOf({ key, clientTime }: Write<Op>): number {
    if (!key.startsWith(MARK_KEYS)) return 0;
    const collisions = this.#found.get(key) ?? this.#find(key);
    return collisions.findLast((collision) => collision.clientTime <= clientTime)?.acceptTime ?? 0;
  }

  #find(markKey: string): readonly Write<Op>[] {
    const earlier = new Map<number, Write<Op>[]>();
    // A mark on its own records a refusal. If another replica has accepted that write, its batch repeats nothing.
    const hasOperations = (mark: Write<Op>): boolean => batchOf(this.#log, mark).length > 1;
    let highest = 0;
    const collisions = this.#log.storage.history(markKey).filter((mark) => {
      const copies = earlier.get(mark.clientTime) ?? [];
      const isCollision = mark.clientTime <= highest && !copies.some(hasOperations) && !this.#yields(mark);
      earlier.set(mark.clientTime, [...copies, mark]);
      highest = Math.max(highest, mark.clientTime);
      return isCollision;
    });
    this.#found.set(markKey, collisions);
    return collisions;
  }

  /** True if each part of the batch yields to an earlier write, as in a repeat whose first copy was pruned. */
  #yields(mark: Write<Op>): boolean {
    const { client } = mark;
    const { storage, order, rules } = this.#log;
    return batchOf(this.#log, mark).every((part) =>
      storage.history(part.key).some((it) => it.client === client && order(it, part) < 0 && yieldsTo(part, it, rules)),
    );
  }
}

/** Like `dropCopies`, for all devices. */
export function dropAllCopies<Op, Value>(log: WriteLog<Op, Value>): void {
  const keys: string[] = [];
  log.archive.walk(MARK_KEYS, false, (key, { base, history }) => {
    if (!key.startsWith(MARK_KEYS)) return false;
    if (base !== null && history.length > 0) keys.push(key);
    return true;
  });
  for (const key of keys) dropCopies(log, key);
}

/** Records in the writes on a key that its base overrules them. */
export function recordOverruled<Op, Value>(log: WriteLog<Op, Value>, base: Write<Op>): void {
  for (const [position, write] of [...log.storage.history(base.key)].entries()) {
    if (isOverruledByBase(base, write, log.rules)) log.exchange(overruled(write), position);
  }
}
