import { firstIn } from '../keys/base-rivals.js';
import { nameOf } from '../keys/outcomes.js';
import { madeOf } from '../keys/overruling.js';
import { unfold } from '../keys/trail.js';
import type { Conflict } from '../messages/conflict.js';
import { countEarlier } from '../model/history.js';
import { hasSameStamp, nameStamp, type Write } from '../model/write.js';
import type { WriteLog } from './write-log.js';

/* Compares a device's operation with the puts and deletes that it had not seen. */

/** Lists an accepted patch as late, since it revives what the write `removal` had removed. One open conflict stands for all. */
export function listRevival<Op, Value>(log: WriteLog<Op, Value>, write: Write<Op>, removal: Write<unknown>): void {
  const { key, operation } = write;
  const since = (removal.summary?.anchor ?? removal).acceptTime;
  const standsForIt = (it: Conflict<Op>): boolean =>
    it.rule === 'late' && it.lost.stamp.acceptTime > since && !isDismissed(log, it);
  if (log.ledger.on(key).some(standsForIt)) return;

  const value = log.read(key);
  if (value?.kind !== 'value' || !hasSameStamp(value.last, write)) return;
  log.ledger.add({ key, lost: nameOf(write), operation, rule: 'late', winner: nameOf(removal), concurrent: 'yes' });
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

/** The put or delete that the value began with, if that was made after the accept time `made`. */
export function startMadeAfter<Op, Value>(log: WriteLog<Op, Value>, key: string, made: number): Write<Op> | null {
  const history = log.storage.view(key);
  // A backlog of increments must not be scanned for each of them.
  const lastBlind = log.histories.indexOf(key)?.lastBlind ?? history.at(-1)?.acceptTime ?? 0;
  for (let at = lastBlind > made ? countEarlier(history, lastBlind + 1) - 1 : -1; at >= 0; at--) {
    const other = history.at(at) as Write<Op>;
    if (other.acceptTime <= made) break;
    if (log.rules.machine.isBlind(other.operation) && log.seen.includes(other) && log.histories.takesEffect(key, at))
      return madeOf(other) > made ? other : null;
  }

  const first = firstIn(log.baseOrTombstone(key), log.rules);
  return first !== null && madeOf(first) > made ? first : null;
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
