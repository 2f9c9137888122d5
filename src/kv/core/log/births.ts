import { MARK_KEYS } from '../../../base/device-id.js';
import { firstIn } from '../keys/base-rivals.js';
import { startOf } from '../keys/key-history.js';
import type { WindowedLog } from '../keys/key-window.js';
import { findLast } from '../model/history.js';
import type { VersionVector } from '../model/version-vector.js';
import { dateOf, type Write, withCausality } from '../model/write.js';

/*
 * A record that was deleted and created again is a new record, and a device's patch of the old one must not change it. The
 * delete is soon pruned or compacted. So the put that follows it records the fact, and each later put takes that over.
 */

interface BirthLog<Op, Value> extends WindowedLog<Op, Value> {
  readonly seen: VersionVector;
  readonly baseTime: number;
  baseOrTombstone(key: string): Write<Op> | null;
}

/** Returns a new write with its `bornAt`, if it is a put that needs one. */
export function withBirth<Op, Value>(log: BirthLog<Op, Value>, write: Write<Op>, mayTime: () => boolean): Write<Op> {
  const { rules, histories } = log;
  const { machine } = rules;
  const { key, operation, acceptTime } = write;
  if (rules.mayJump !== true || !machine.isBlind(operation) || !machine.isRecord(operation)) return write;
  if (write.overruled === true || key.startsWith(MARK_KEYS)) return write;

  const isStart = (it: Write<Op>, at: number): boolean =>
    machine.isBlind(it.operation) &&
    it.valueDropped !== true &&
    log.seen.includes(it) &&
    histories.takesEffect(key, at);
  const last =
    findLast(log.storage.view(key), isStart, histories.indexOf(key)?.lastBlind) ??
    (log.baseTime === 0 ? null : firstIn(log.baseOrTombstone(key), rules));
  if (last === null) return write;

  const expires = machine.hasTtl(last.operation) ? startOf(last, rules).expires : null;
  const hasEnded = machine.isDelete(last.operation) || (expires !== null && expires <= dateOf(write));
  const bornAt = hasEnded ? last.acceptTime + 1 : last.bornAt;
  return bornAt === undefined || !mayTime() ? write : withCausality(write, { bornAt: Math.min(bornAt, acceptTime) });
}
