import { isDeviceClient } from '../../../base/device-id.js';
import type { ClientId } from '../../../base/ids.js';
import type { KeyRules } from '../model/key-rules.js';
import { listOf } from '../model/sequences.js';
import { boundOf, newWrite, type Write } from '../model/write.js';
import { AHEAD_RATE } from '../time/clock.js';
import { isOverrulable, isOverruled, isPlacedOperation, isPutOrDelete, overrules, Rivals } from './overruling.js';
import { unfold } from './trail.js';

/* The compacted writes that overrule a device's write (overruling.ts). */

/** Stands for the client of a write that only a total remembers. */
const NOBODY = 'unknown' as ClientId;

/** A backlog is compared with one base. */
const RIVALS = new WeakMap<object, Rivals<unknown>>();

/** The put or delete that a base began with; null if there is none. A total keeps only its stamp and its time. */
export function firstIn<Op, Value>(base: Write<Op> | null, rules: KeyRules<Op, Value>): Write<Op> | null {
  const { floor } = unfold(base, rules);
  if (floor === null || isPutOrDelete(floor, rules.machine)) return floor;
  const anchor = floor.summary?.anchor;
  if (!anchor || anchor.written !== undefined) return null;
  const { origin, acceptTime } = anchor;
  const first = newWrite(origin, acceptTime, NOBODY, 0, floor.key, floor.operation);
  if (floor.placedAt !== undefined) first.madeAt = Math.min(floor.placedAt, acceptTime);
  if (floor.date !== undefined) first.date = Math.max(floor.date - (floor.acceptTime - acceptTime) / AHEAD_RATE, 1);
  if (floor.bornAt !== undefined) first.bornAt = floor.bornAt;
  return first;
}

/** The write of a base that overrules a placed operation; null if there is none. */
export function overrulerIn<Op, Value>(
  base: Write<Op> | null,
  write: Write<Op>,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  if (base === null) return null;
  let rivals = RIVALS.get(base) as Rivals<Op> | undefined;
  if (rivals === undefined) {
    rivals = new Rivals(rules.machine);
    for (const it of [...listOf(firstIn(base, rules)), ...unfold(base, rules).writes]) rivals.add(it);
    RIVALS.set(base, rivals as Rivals<unknown>);
  }
  const rival = rivals.overrulerOf(write);
  return rival !== null && rules.order(rival, write) < 0 ? rival : null;
}

/** True if a base overrules the write, by the same rule as a log. Otherwise the replicas would differ. */
export function isOverruledByBase<Op, Value>(base: Write<Op>, write: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  const { machine } = rules;
  if (!isOverrulable(write, machine) || isOverruled(write, machine)) return false;
  if (isPlacedOperation(write, machine)) return overrulerIn(base, write, rules) !== null;
  // A stored tombstone may lack the time at which a device made its put. The stamp is later, and would overrule too
  // much.
  if (!isPutOrDelete(base, machine) || (isDeviceClient(base.client) && boundOf(base) === undefined)) return false;
  return base.acceptTime < write.acceptTime && overrules(base, write);
}
