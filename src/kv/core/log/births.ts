import { MARK_KEYS } from '../../../base/device-id.js';
import { BEFORE_ANY_RECORD } from '../../../base/state-machine.js';
import { firstIn } from '../keys/base-rivals.js';
import { startOf, type ValueUnder } from '../keys/key-history.js';
import type { WindowedLog } from '../keys/key-window.js';
import { firstOf, summaryOf } from '../keys/summary.js';
import type { Conflict } from '../messages/conflict.js';
import { findLast } from '../model/history.js';
import type { VersionVector } from '../model/version-vector.js';
import { dateOf, type Write, withCausality } from '../model/write.js';

/*
 * A record that was deleted and created again is a new record, and a patch of the old one must not change it. The delete is
 * soon pruned or compacted. So the write that creates the new record notes the fact, and each later put takes that over.
 * A patch that needs its record notes when that began (keys/record-life.ts).
 */

interface BirthLog<Op, Value> extends WindowedLog<Op, Value> {
  readonly seen: VersionVector;
  readonly baseTime: number;
  readonly ledger: { on(key: string): readonly Conflict<Op>[] };
  baseOrTombstone(key: string): Write<Op> | null;
  readClaimed(key: string): ValueUnder<Op, Value>;
}

/** Returns a new write with its `bornAt`, if it needs one. */
export function withBirth<Op, Value>(log: BirthLog<Op, Value>, write: Write<Op>, mayTime: () => boolean): Write<Op> {
  const { machine, mayJump } = log.rules;
  const { key, operation, acceptTime } = write;
  if (mayJump !== true || !(machine.isRecord(operation) || machine.isPatch(operation))) return write;
  if (write.overruled === true || key.startsWith(MARK_KEYS)) return write;

  const bornAt = machine.needsRecord(operation)
    ? birthOfPatched(log, key)
    : (write.bornAt ?? birthOfCreated(log, write));
  if (bornAt === undefined || !mayTime()) return write;
  return withCausality(write, { bornAt: Math.min(bornAt, write.bornAt ?? acceptTime) });
}

/**
 * A form may stay open while its replica receives the next record. This gives its save the `bornAt` of the record that it
 * shows, whose last change was at the accept time `formTime`. An undo states the `bornAt` of its record.
 */
export function withBirthOfForm<Op, Value>(
  log: BirthLog<Op, Value>,
  write: Write<Op>,
  formTime: number,
  mayTime: () => boolean,
): Write<Op> {
  const { machine, mayJump } = log.rules;
  const { key, operation, acceptTime } = write;
  if (mayJump !== true || !(machine.needsRecord(operation) || machine.isRecord(operation)) || !mayTime()) return write;
  if (machine.isRecord(operation)) return withCausality(write, { bornAt: Math.min(formTime, acceptTime) });

  // That change may itself be a save of a replica that was cut off, and later than the next record.
  const last = findLast(log.storage.view(key), () => true, formTime);
  const known = last?.acceptTime === formTime && machine.needsRecord(last.operation) ? last.bornAt : undefined;
  const isCompactedFailure = (it: Conflict<Op>): boolean =>
    it.lost.stamp.acceptTime === formTime && it.rule === 'inapplicable' && machine.needsRecord(it.operation);
  const bornAt = log.ledger.on(key).some(isCompactedFailure) ? BEFORE_ANY_RECORD : (known ?? formTime);
  return withCausality(write, { bornAt: Math.min(bornAt, acceptTime) });
}

function birthOfCreated<Op, Value>(log: BirthLog<Op, Value>, write: Write<Op>): number | undefined {
  const { rules } = log;
  const { machine } = rules;
  const { key, operation } = write;
  const last = lastStartOf(log, key) ?? (log.baseTime === 0 ? null : firstIn(log.baseOrTombstone(key), rules));
  if (last === null) return undefined;
  if (machine.isDelete(last.operation)) return last.acceptTime + 1;
  if (!machine.isBlind(operation)) return undefined;

  const expires = machine.hasTtl(last.operation) ? startOf(last, rules).expires : null;
  return expires !== null && expires <= dateOf(write) ? last.acceptTime + 1 : last.bornAt;
}

/**
 * Replicas may differ in what they know of earlier records, so this is the latest possible time: just after the last put or
 * delete, or else after the first write. Only a delete that this replica lacks can then exclude the patch.
 */
function birthOfPatched<Op, Value>(log: BirthLog<Op, Value>, key: string): number | undefined {
  const { rules, storage } = log;
  const last = lastStartOf(log, key);
  const base = log.baseTime === 0 ? null : log.baseOrTombstone(key);
  // A put that has arrived late may precede the base.
  if (last !== undefined && rules.machine.isRecord(last.operation))
    return Math.max(last.acceptTime + 1, base?.bornAt ?? 0);

  const start = last ?? base ?? storage.view(key).at(0);
  if (start === undefined) return undefined;
  const summary = summaryOf(start, rules);
  const begun = (summary.anchor ?? firstOf(summary, rules.order))?.acceptTime || start.acceptTime;
  const value = log.readClaimed(key);
  // The record of this patch has ended here already, and the next must not get it either.
  if (value === null) return begun;
  return Math.max(begun + 1, value.kind === 'value' ? value.bornAt : 0);
}

/** The last put or delete in the log that reads show. */
function lastStartOf<Op, Value>(log: BirthLog<Op, Value>, key: string): Write<Op> | undefined {
  const { rules, histories } = log;
  const isStart = (it: Write<Op>, at: number): boolean =>
    rules.machine.isBlind(it.operation) &&
    it.valueDropped !== true &&
    log.seen.includes(it) &&
    histories.takesEffect(key, at);
  return findLast(log.storage.view(key), isStart, histories.indexOf(key)?.lastBlind);
}
