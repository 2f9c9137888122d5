import { nameOf } from '../keys/outcomes.js';
import { madeOf } from '../keys/overruling.js';
import { summaryOf } from '../keys/summary.js';
import { unfold } from '../keys/trail.js';
import type { Conflict } from '../messages/conflict.js';
import { countEarlier } from '../model/history.js';
import { hasSameStamp, nameStamp, type Write } from '../model/write.js';
import type { WriteLog } from './write-log.js';

/*
 * A device's increment counts even after a put or delete that was made later. Nobody can tell whether that put was a
 * stock-take, which includes the increment, or a reset, which does not. So the accepting replica lists the value as in doubt.
 */

/**
 * Lists an accepted operation as late, if it has changed the value after a put or delete that was made later, or revives
 * what the write `removal` had removed. One open conflict stands for all such operations. `saw` is the accept time of the
 * value that the device had.
 */
export function listIfLate<Op, Value>(
  log: WriteLog<Op, Value>,
  write: Write<Op>,
  saw: number,
  removal?: Write<unknown>,
): void {
  const { key, operation } = write;
  const { machine } = log.rules;
  if (machine.isBlind(operation) || (machine.outdatedOf(operation) !== null && removal === undefined)) return;
  const later = startMadeAfter(log, write);
  // A patch conflicts with a put field by field.
  const isByField = machine.isPatch(operation) && later !== null && !machine.isDelete(later.operation);
  if (removal === undefined && (later === null ? !followsForgottenDelete(log, key, saw) : isByField)) return;

  const start = removal ?? later;
  const since = start === null ? 0 : (start.summary?.anchor ?? start).acceptTime;
  const standsForIt = (it: Conflict<Op>): boolean =>
    it.rule === 'late' && it.lost.stamp.acceptTime > since && !isDismissed(log, it);
  if (log.ledger.on(key).some(standsForIt)) return;

  const value = log.read(key);
  if (value?.kind !== 'value' || !hasSameStamp(value.last, write)) return;
  const winner = start && nameOf(start);
  log.ledger.add({ key, lost: nameOf(write), operation, rule: 'late', winner, concurrent: 'yes' });
}

/** True if a device had a value with the accept time `saw`, which ended so long ago that its tombstone is gone. */
export function followsForgottenDelete<Op, Value>(log: WriteLog<Op, Value>, key: string, saw: number): boolean {
  if (saw === 0 || saw >= log.archive.forgotten.highestTime()) return false;
  const { floor, writes } = unfold(log.baseOrTombstone(key), log.rules);
  const { isBlind } = log.rules.machine;
  // A put that takes effect may have replaced the device's value, which is then pruned.
  const isUnrelated = (it: Write<Op>): boolean =>
    it.acceptTime > saw && (!isBlind(it.operation) || it.overruled === true);
  return floor === null && writes.every(isUnrelated) && log.storage.history(key).every(isUnrelated);
}

/** The put or delete that the value began with, or the total that includes it, if that was made after the write. */
function startMadeAfter<Op, Value>(log: WriteLog<Op, Value>, write: Write<Op>): Write<Op> | null {
  const { key } = write;
  const made = madeOf(write);
  const history = log.storage.view(key);
  // A backlog of increments must not be scanned for each of them.
  const lastBlind = log.histories.indexOf(key)?.lastBlind ?? write.acceptTime;
  for (let at = lastBlind > made ? countEarlier(history, lastBlind + 1) - 1 : -1; at >= 0; at--) {
    const other = history.at(at) as Write<Op>;
    if (other.acceptTime <= made) break;
    if (log.rules.machine.isBlind(other.operation) && log.seen.includes(other) && log.histories.takesEffect(key, at))
      return madeOf(other) > made ? other : null;
  }

  const base = log.baseOrTombstone(key);
  const anchor = base && summaryOf(base, log.rules).anchor;
  if (anchor === null || anchor.acceptTime <= made) return null;
  const floor = unfold(base, log.rules).floor ?? (base as Write<Op>);
  return hasSameStamp(anchor, floor) && madeOf(floor) <= made ? null : floor;
}

function isDismissed<Op, Value>(log: WriteLog<Op, Value>, { key, lost: { stamp } }: Conflict<Op>): boolean {
  const history = log.storage.view(key);
  const last = log.histories.indexOf(key)?.lastDismissal;
  const end = last === undefined ? history.length : countEarlier(history, last + 1);
  const name = nameStamp(stamp);
  for (let at = end - 1; at >= 0; at--) {
    const { acceptTime, operation } = history.at(at) as Write<Op>;
    if (acceptTime < stamp.acceptTime) break;
    if (log.rules.machine.dismissed(operation) === name) return true;
  }
  return false;
}
