import { isDeviceClient } from '../../../base/device-id.js';
import { droppedPutOf, hasRecordedPredecessor, knows, replaces } from '../keys/causality.js';
import { isExpired, startOf, writeAt } from '../keys/key-history.js';
import { isOverruled } from '../keys/overruling.js';
import { anchored, commutes, isIncluded, join, latestOf, stampsOf, summaryOf } from '../keys/summary.js';
import { floorUnder, mergeWrites, needsReplay, type Unfolded, unfold } from '../keys/trail.js';
import type { Conflict } from '../messages/conflict.js';
import type { KeyRules } from '../model/key-rules.js';
import type { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, dateOf, hasSameStamp, nameOperation, type Write } from '../model/write.js';
import type { ReplicaStorage } from '../ports/storage.js';
import { beyondListed, findLosers } from './losers.js';

/** The part of the write log against which an arriving write is judged. */
export interface ArrivalLog<Op, Value> {
  readonly storage: Pick<ReplicaStorage<Op>, 'history'>;
  readonly rules: KeyRules<Op, Value>;
  readonly seen: VersionVector;
  readonly baseTime: number;
}

/** The circumstances in which a write arrives on a key that has a base. */
export interface Arrival {
  /**
   * True if some replica has claimed the base without the write. Then the writer of the base had not seen the write.
   */
  readonly isClaimed: boolean;
  /**
   * True if the base must not be listed as losing to the write: its writer may have seen it, or that was judged before.
   */
  readonly mayHaveSeenBase: boolean;
}

/** Receives the losses that are found. */
interface LossRecorder<Op> {
  overwritten(loser: Write<Op>, winner: Write<Op>): void;
  lost(loser: Write<Op>, winner: Write<Op>, rule: Conflict<Op>['rule']): void;
  /** The write has arrived too late for its position in the base. */
  misplaced(write: Write<Op>, base: Write<Op>, rule: Conflict<Op>['rule']): void;
}

/** Finds the losers when a write arrives on a key that has a base. The log cannot show them, since the base is compacted. */
export class ArrivalLosses<Op, Value> {
  readonly #log: ArrivalLog<Op, Value>;
  readonly #record: LossRecorder<Op>;

  constructor(log: ArrivalLog<Op, Value>, record: LossRecorder<Op>) {
    this.#log = log;
    this.#record = record;
  }

  judge(write: Write<Op>, compacted: Write<Op>, arrival: Arrival): void {
    const { rules } = this.#log;
    const { machine, order } = rules;
    // The replay shows the conflicts with the operations of a trail.
    const base = needsReplay(compacted, write, rules) ? floorUnder(compacted, write, rules) : compacted;
    if (base === null) return;
    if (isOverruled(write, machine)) {
      // After the base, the log shows this loss itself.
      if (order(write, base) < 0) this.#record.overwritten(write, base);
    } else if (order(write, latestOf(base, order)) <= 0) this.#arrivedLate(write, base, arrival);
    else if (!arrival.mayHaveSeenBase) this.#arrivedAfter(write, base);
  }

  /**
   * The write follows the base, which loses to the first put or delete after it, if that had not seen it. The log shows
   * its loss to a patch.
   */
  #arrivedAfter(write: Write<Op>, base: Write<Op>): void {
    const { rules } = this.#log;
    if (!rules.machine.isBlind(write.operation)) return;
    const trail = isDeviceClient(write.client) ? unfold(base, rules) : null;
    if (trail !== null && trail.writes.length > 0) {
      if (this.#isFirstAfter(base, write)) this.#arrivedAfterTrail(write, trail);
      return;
    }
    // Most writes have seen the base, and need no scan of the key's history.
    if (this.#hasSeenBase(write, base)) return;
    // Overwriting a deleted or expired value loses nothing.
    if (rules.machine.isDelete(base.operation) || isExpired(startOf(base, rules), dateOf(write))) return;
    if (this.#isFirstAfter(base, write)) this.#record.overwritten(base, write);
  }

  /**
   * Compaction does not wait for devices, so other replicas may still have the writes of a trail in their logs. They
   * list each one that loses to the device's put, and retract it if a later write shows that it was overwritten
   * knowingly. A total could not be retracted, so the trail is judged by the same rule as a log.
   */
  #arrivedAfterTrail(put: Write<Op>, { floor, writes }: Unfolded<Op>): void {
    const { rules, storage, seen } = this.#log;
    const { machine, order } = rules;
    const total = floor !== null && machine.isTotal(floor.operation) ? floor : null;
    if (total !== null) this.#arrivedAfter(put, total);
    const compacted = floor === null || total !== null ? writes : [floor, ...writes];
    const between = storage.history(put.key).filter((it) => order(it, put) < 0 && seen.includes(it));
    const logged = [...between, put];
    const losers = findLosers(total, mergeWrites(compacted, logged, order), rules);
    const isCompacted = new Set(compacted);
    for (const { write, winner } of beyondListed(losers, { base: total, history: compacted }, logged, rules)) {
      const losesToPut = winner !== null && hasSameStamp(winner.stamp, put);
      if (losesToPut && isCompacted.has(write)) this.#record.lost(write, put, 'overwritten');
    }
  }

  /** The write of a replica that was away precedes compacted ones, and cannot be replayed among them (invariant 6). */
  #arrivedLate(write: Write<Op>, base: Write<Op>, { isClaimed }: Arrival): void {
    const { rules } = this.#log;
    const { machine, order } = rules;
    if (write.valueDropped === true || machine.dismissed(write.operation) !== null) return;
    const summary = summaryOf(base, rules);
    if (summary.anchor !== null && order(write, summary.anchor) < 0) {
      // A compacted put or delete overwrites it. If that is unclaimed, one transfer may still be delivering both, and
      // it may be an ordinary update. It is then a conflict only if the predecessors of the base show that it was not
      // seen.
      const isUnseen = base.over !== undefined && order(base.over, write) < 0 && !knows(base, write);
      if (isClaimed || isUnseen) this.#record.overwritten(write, base);
      return;
    }
    if (isIncluded(base, write, rules)) return;
    if (machine.isBlind(write.operation)) {
      // A put falls among folded operations. Unless the later ones can be told apart and applied to it, one side is
      // lost.
      const late = anchored(write, rules);
      const { loser, isInexact } = join(base, late, rules);
      if (loser === late) this.#record.misplaced(write, base, 'overwritten');
      else if (loser !== null && isInexact) this.#record.lost(loser, write, 'overwritten');
    } else if (!commutes(summary, write.operation, machine) || isExpired(startOf(base, rules), dateOf(write))) {
      // It is applied after the operations that it precedes, so the value may differ from that of the sorted log.
      this.#record.misplaced(write, base, machine.effectOf(write.operation) === 'seed' ? 'inapplicable' : 'late');
    }
  }

  /** True if the write is the one that the base must be compared with: no other put or delete has taken that place. */
  #isFirstAfter(base: Write<Op>, write: Write<Op>): boolean {
    const { rules, storage, seen, baseTime } = this.#log;
    const { machine, order } = rules;
    const isBetween = (other: AcceptStamp): boolean => order(base, other) < 0 && order(other, write) < 0;
    const followsDropped = (other: Write<Op>): boolean => {
      const dropped = droppedPutOf(other, base, baseTime, order);
      return dropped !== null && order(dropped, write) < 0;
    };
    // A client puts the key at B, again at B, and then at A. A has pruned the first put and compacted the base when the
    // second arrives. The base was judged against the third, and the second would list what the client itself replaced.
    const standsIn = (other: Write<Op>): boolean =>
      order(write, other) < 0 && replaces(other, write, order) && seen.includes(other) && seen.includes(base);
    // A retry of the base is still in the log while both are being compacted.
    const takesEffect = (other: Write<Op>): boolean =>
      !isOverruled(other, machine) && nameOperation(other) !== nameOperation(base);
    const overwrites = (other: Write<Op>): boolean =>
      (isBetween(other) || standsIn(other)) && machine.isBlind(other.operation) && takesEffect(other);
    return !storage.history(write.key).some((other) => overwrites(other) || followsDropped(other));
  }

  /**
   * True if the writer of a put or delete had the base. A device may have had its own later operations, but not the
   * others.
   */
  #hasSeenBase(write: Write<Op>, base: Write<Op>): boolean {
    const { rules, storage } = this.#log;
    const { over } = write;
    // A reopened device's predecessor is its own earlier put. If that was overruled, it says nothing about the base.
    const earlier = over && isDeviceClient(write.client) && writeAt(storage.history(write.key), over, rules.order);
    if (earlier && isOverruled(earlier, rules.machine))
      return stampsOf(base).every((it) => hasRecordedPredecessor(write, it));
    // It overwrote a later put, so the base has not lost to this write. That put may have the accept time of the base.
    if (over !== undefined && rules.order(over, base) > 0) return true;
    if (!isDeviceClient(write.client)) return knows(write, base);
    const { anchor, shares } = summaryOf(base, rules);
    const isPut = anchor !== null && anchor.written === undefined;
    const hadPut =
      !isPut || hasRecordedPredecessor(write, anchor) || (over !== undefined && rules.order(over, anchor) > 0);
    return hadPut && shares.every((share) => knows(write, share));
  }
}
