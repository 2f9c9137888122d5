import { deviceOfClient, MARK_KEYS } from '../../../base/device-id.js';
import type { Origin } from '../../../base/ids.js';
import { countBefore } from '../../../base/maps.js';
import { iterable } from '../compaction/archive.js';
import { stampsOf } from '../compaction/summary.js';
import { replayOf } from '../compaction/trail.js';
import type { DeviceKnowledge } from '../messages/messages.js';
import type { KeyEntry } from '../ports.js';
import type { VersionVector } from '../version-vector.js';
import { hasSameStamp, nameStamp, stampOf, type Write, withCausality } from '../write.js';
import { sparedBy } from './causality.js';
import { yieldsTo } from './effects.js';
import { positionOf } from './key-history.js';
import { isOverruledByBase, madeOf, overruled, overrules } from './overruling.js';
import { causalityOf, type Knowledge } from './recording.js';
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
): void {
  // Servers estimate the time differently, and a write must not be overruled by an earlier one of its device.
  const earlier = writes.flatMap(({ key }) => lastEarlierOn(log, key, saw) ?? []);
  const after = Math.max(made, ...earlier.map(madeOf));
  const placed = writes.map((write) => place(log, withCausality(write, { after }), saw));
  log.append(placed);
  for (const write of placed) {
    const base = log.storage.base(write.key);
    if (base !== null) log.ledger.arrived(write, base, { isClaimed: true, isKnown: false });
  }
}

function lastEarlierOn<Op, Value>(log: WriteLog<Op, Value>, key: string, saw: DeviceKnowledge): Write<Op> | undefined {
  if (key.startsWith(MARK_KEYS)) return undefined;
  const base = log.storage.base(key) ?? log.archive.tombstone(key);
  return log.storage.history(key).findLast(saw.isEarlier) ?? (base !== null && saw.isEarlier(base) ? base : undefined);
}

/** Decides whether a write is overruled, and otherwise names the writes that its device knowingly overwrites. */
function place<Op, Value>(log: WriteLog<Op, Value>, write: Write<Op>, knowledge: DeviceKnowledge): Write<Op> {
  const { key, client, operation, after = 0 } = write;
  const { isBlind, isPatch } = log.rules.machine;
  if (key.startsWith(MARK_KEYS) || !(isBlind(operation) || isPatch(operation))) return write;
  const entry = { base: log.storage.base(key) ?? log.archive.tombstone(key), history: log.storage.history(key) };
  let placed = withCausality(write, causalityOf(log, knownTo(log, write, entry, knowledge), write, after));
  if (!isBlind(operation)) return placed;
  const takesEffect = (position: number): boolean => log.histories.takesEffect(key, position);
  const spared = sparedBy(placed, log.order);
  const isOwn = (it: Write<Op> | undefined): boolean =>
    it !== undefined && (it.client === client || knowledge.isEarlier(it));
  // A write replaces only those of its own writer. It names one from before the device was reopened, also if that was overruled.
  const previous = entry.history.findLast(isOwn);
  const isReopened = previous !== undefined && previous.client !== client && isBlind(previous.operation);
  if (isReopened && previous.acceptTime > spared && (placed.over === undefined || log.order(placed.over, previous) < 0))
    placed = withCausality(placed, { over: stampOf(previous) });
  const last = entry.history.findLast((it, at) => isBlind(it.operation) && takesEffect(at)) ?? entry.base;
  if (isOverruledNow(log, write, entry, knowledge.times.get(key) ?? 0)) {
    // It overwrites nothing, so it must spare the put that the value begins with, and the input of any operation.
    const isSpared = (it: Write<Op>): boolean => !isBlind(it.operation) || (it === last && it.client === client);
    const spares = Math.max(spared, entry.history.findLast(isSpared)?.acceptTime ?? 0);
    // Its own earlier write is no conflict if that is all that the device saw.
    const { over } = placed;
    const isOverOwn = over !== undefined && isOwn(log.get({ ...over, key }));
    return overruled(withCausality(write, { ...(spares > 0 && { spares }), ...(isOverOwn && { over }) }));
  }
  const isDeleted = last !== null && last.client !== client && log.rules.machine.isDelete(last.operation);
  const isAbsent = log.read(key) === null;
  if (!isDeleted && !isAbsent) return placed;
  // Overwriting a delete, or an absent key, loses nothing. So the write names them, even if the device has not seen them.
  const all = { ...entry, includes: (it: Write<Op>): boolean => log.seen.includes(it), takesEffect, spared };
  const named = isAbsent
    ? withCausality(write, causalityOf(log, all, write, after))
    : withCausality(placed, { over: stampOf(last as Write<Op>) });
  // Its names no longer show whether the device had seen a winner, so it says what it spares even if that is nothing.
  return named.over === undefined ? named : withCausality(named, { spares: Math.max(spared, 1) });
}

/** True if a write that was made later overrules a device's put or delete. `saw` is the accept time of the value that it had. */
function isOverruledNow<Op, Value>(
  log: WriteLog<Op, Value>,
  write: Write<Op>,
  { base, history }: KeyEntry<Op>,
  saw: number,
): boolean {
  const { key, after = 0 } = write;
  // The key was deleted, and its tombstone is gone.
  const isForgotten = base === null && history.length === 0 && saw > 0 && saw < log.archive.forgotten.highestTime();
  if (isForgotten || (base !== null && overrules(base, write))) return true;
  const value = log.read(key);
  const changedAt = value?.kind === 'value' ? value.last.acceptTime : 0;
  for (let at = history.length - 1; (history[at]?.acceptTime ?? 0) > after; at--) {
    const other = history[at] as Write<Op>;
    if (!overrules(other, write)) continue;
    const isChange = log.rules.machine.isBlind(other.operation) || other.acceptTime <= changedAt;
    if (isChange && log.seen.includes(other) && log.histories.takesEffect(key, at)) return true;
  }
  return false;
}

/** The writes on a key that a device had when it made a put, delete or patch. */
function knownTo<Op, Value>(
  log: WriteLog<Op, Value>,
  { key, client, operation, acceptTime }: Write<Op>,
  entry: KeyEntry<Op>,
  { times, seen, isEarlier }: DeviceKnowledge,
): Knowledge<Op> {
  const { isBlind } = log.rules.machine;
  const saw = times.get(key) ?? 0;
  // A write that arrived after the device's state may still precede `saw`, so the vector decides.
  const had = (it: Write<Op> | null): boolean =>
    it === null || hasSeenBase(it, it.client === client || isEarlier(it), saw, seen);
  // A patch conflicts with single patches, which the trail of the base still has.
  const isUnfolded = !isBlind(operation) && !had(entry.base);
  const { base, history } = isUnfolded ? replayOf(entry.base, entry.history, log.rules) : entry;
  const hadBase = had(base);
  const hasSeenCopy = (other: Write<Op>): boolean =>
    log.histories.named(key, other.client, other.clientTime).writes.some((copy) => seen.includes(copy));
  // Naming a later change would imply that the device had the earlier ones of that origin, which may be in the base.
  const impliesBase = (other: Write<Op>): boolean =>
    !hadBase && !isBlind(other.operation) && (isBlind(operation) || other.origin === base?.origin);
  const isInState = (other: Write<Op>): boolean =>
    other.acceptTime <= saw && (seen.includes(other) || hasSeenCopy(other));
  // A put or delete must name the device's own writes that it spares, also if no state has had them yet.
  const isOwn = (other: Write<Op>): boolean => isEarlier(other) || (other.client === client && isBlind(operation));
  const count = Math.max(
    countBefore(history.length, (at) => (history[at] as Write<Op>).acceptTime <= saw),
    history.findLastIndex(isOwn) + 1,
  );
  const earlier = history.slice(0, count);
  const own = nameableOf(earlier, isOwn, (other) => other.client === client || isInState(other), isBlind);
  // The device may be far behind the replicas. Its write must not retract the conflicts that they have, except those of its own
  // writes that it replaces without having seen the winner.
  const lost = new Set<string>();
  /** By origin, the first of these losers that is a change. Naming a later change would name it too. */
  const firstLost = new Map<Origin, number>();
  let spared = 0;
  for (const { lost: loser, winner, rule } of isBlind(operation) ? log.conflicts.on(key) : []) {
    const hasSeenWinner = winner === null || seen.includes(winner.stamp);
    if (!hasSeenWinner && deviceOfClient(loser.client) === deviceOfClient(client)) continue;
    if (rule === 'inapplicable' || hasSeenWinner) spared = Math.max(spared, loser.stamp.acceptTime);
    if (winner?.client === client) spared = Math.max(spared, winner.stamp.acceptTime);
    if (!hasSeenWinner) lost.add(nameStamp(loser.stamp));
  }
  for (const it of lost.size === 0 ? [] : earlier.toReversed())
    if (!isBlind(it.operation) && lost.has(nameStamp(it))) firstLost.set(it.origin, it.acceptTime);
  const isLost = (it: Write<Op>): boolean =>
    isBlind(it.operation)
      ? lost.has(nameStamp(it))
      : it.acceptTime >= (firstLost.get(it.origin) ?? Number.POSITIVE_INFINITY);
  return {
    base: hadBase ? base : null,
    history: earlier,
    includes: (other) =>
      log.seen.includes(other) && (own.has(other) || isInState(other)) && !impliesBase(other) && !isLost(other),
    takesEffect: (at) => log.histories.takesEffect(key, positionOf(entry.history, history[at] as Write<Op>, log.order)),
    spared: Math.min(spared, acceptTime - 1),
  };
}

/**
 * The earlier writes of a device that its next write may name. Naming a change also names those that its origin accepted
 * before it, so a change after an unknown one is left out. It may then be listed as a conflict, but nothing is hidden.
 */
function nameableOf<Op>(
  history: readonly Write<Op>[],
  isEarlier: (write: Write<Op>) => boolean,
  isKnown: (write: Write<Op>) => boolean,
  isBlind: (operation: Op) => boolean,
): ReadonlySet<Write<Op>> {
  const nameable = new Set<Write<Op>>();
  const withUnknown = new Set<Origin>();
  for (const write of history.some(isEarlier) ? history : []) {
    const isChange = !isBlind(write.operation);
    if (!isEarlier(write)) {
      if (isChange && !isKnown(write)) withUnknown.add(write.origin);
    } else if (!(isChange && withUnknown.has(write.origin))) nameable.add(write);
  }
  return nameable;
}

/** True if a device had all writes of a base. It knows its own write before any state includes it. */
function hasSeenBase<Op>(base: Write<Op>, isOwn: boolean, saw: number, seen: VersionVector): boolean {
  if (base.acceptTime > saw) return isOwn;
  return stampsOf(base).every((stamp) => seen.includes(stamp) || (isOwn && hasSameStamp(stamp, base)));
}

/** Drops the batches that repeat the compacted operations of the device with this mark. */
export function dropCopies<Op, Value>(log: WriteLog<Op, Value>, markKey: string): void {
  for (const mark of log.storage.history(markKey).filter((it) => log.isCompactedCopy(it))) {
    for (const part of batchOf(log, mark)) if (!log.precedesCopy(part)) log.drop(part);
  }
}

/** The parts of the batch that has this mark. */
function batchOf<Op, Value>(log: WriteLog<Op, Value>, { origin, acceptTime }: Write<Op>): readonly Write<Op>[] {
  return [...iterable(log.storage.run(origin, acceptTime - 1, acceptTime))];
}

/**
 * Finds forks: writes that follow a mark with their number or a higher one, but repeat no operation. A copy of a
 * running device, or of one of an earlier release, has made them, or one replica has accepted what another refused.
 * Once that mark is compacted they would be dropped as repeats, so they are compacted with it.
 */
export class Forks<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  /** By the key of a mark, the marks of its forks in stamp order. */
  readonly #found = new Map<string, readonly Write<Op>[]>();

  constructor(log: WriteLog<Op, Value>) {
    this.#log = log;
  }

  /** The accept time of the last fork that compacting this write would drop; 0 if there is none. */
  lastOf({ key, clientTime }: Write<Op>): number {
    if (!key.startsWith(MARK_KEYS)) return 0;
    const forks = this.#found.get(key) ?? this.#find(key);
    return forks.findLast((fork) => fork.clientTime <= clientTime)?.acceptTime ?? 0;
  }

  #find(markKey: string): readonly Write<Op>[] {
    const earlier = new Map<number, Write<Op>[]>();
    // A mark on its own records a refusal. If another replica has accepted that write, its batch repeats nothing.
    const hasOperations = (mark: Write<Op>): boolean => batchOf(this.#log, mark).length > 1;
    let highest = 0;
    const forks = this.#log.storage.history(markKey).filter((mark) => {
      const copies = earlier.get(mark.clientTime) ?? [];
      const isFork = mark.clientTime <= highest && !copies.some(hasOperations) && !this.#yields(mark);
      earlier.set(mark.clientTime, [...copies, mark]);
      highest = Math.max(highest, mark.clientTime);
      return isFork;
    });
    this.#found.set(markKey, forks);
    return forks;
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
  const { machine } = log.rules;
  for (const [position, write] of [...log.storage.history(base.key)].entries()) {
    if (isOverruledByBase(base, write, machine)) log.exchange(overruled(write), position);
  }
}
