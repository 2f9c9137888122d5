import { hasSeen } from '../keys/causality.js';
import type { HistoryIndex } from '../keys/history-index.js';
import { nameOf } from '../keys/outcomes.js';
import { unfold } from '../keys/trail.js';
import type { Conflict } from '../messages/conflict.js';
import type { KeyRules } from '../model/key-rules.js';
import { listOf } from '../model/sequences.js';
import type { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, type Write, withCausality } from '../model/write.js';
import type { ReplicaStorage } from '../ports/storage.js';
import { furtherWinnerOver, isUnapplied, type KeyWrites } from './field-losses.js';

/*
 * A dismissal names a losing write, and covers its losses to the writes that the accepting replica had. It records those in
 * `overToo`. One without that record covers the writes before it.
 */

interface DismissalLog<Op, Value> {
  readonly storage: Pick<ReplicaStorage<Op>, 'history' | 'base'>;
  readonly histories: { indexOf(key: string): Pick<HistoryIndex<Op, Value>, 'latest'> | null };
  readonly rules: KeyRules<Op, Value>;
  readonly seen: VersionVector;
}

/** Records in a new dismissal the last claimed write of each origin on its key. Any other write is returned as it is. */
export function withCovered<Op, Value>(log: DismissalLog<Op, Value>, write: Write<Op>): Write<Op> {
  const { storage, rules, seen } = log;
  const { key } = write;
  if (rules.machine.dismissed(write.operation) === null) return write;

  const { floor, writes } = unfold(storage.base(key), rules);
  const latest = log.histories.indexOf(key)?.latest;
  const logged: readonly AcceptStamp[] = latest
    ? Array.from(latest.entries(), ([origin, acceptTime]) => ({ origin, acceptTime }))
    : storage.history(key);
  const covered = new Map<AcceptStamp['origin'], number>();
  for (const { origin, acceptTime } of [...listOf(floor), ...writes, ...logged])
    covered.set(origin, Math.max(covered.get(origin) ?? 0, Math.min(acceptTime, seen.get(origin))));
  const overToo = [...covered].flatMap(([origin, acceptTime]) => (acceptTime > 0 ? { origin, acceptTime } : []));
  return overToo.length === 0 ? write : withCausality(write, { overToo });
}

/** What is left of a conflict after its dismissals: the loss of a further field, or null. */
export function undismissed<Op, Value>(
  conflict: Conflict<Op>,
  dismissals: readonly Write<Op>[],
  writes: KeyWrites<Op>,
  rules: KeyRules<Op, Value>,
): Conflict<Op> | null {
  const { key, lost, operation, rule, winner } = conflict;
  const { machine, order } = rules;
  const isOverruled =
    winner !== null && order(winner.stamp, lost.stamp) < 0 && machine.outdatedOf(operation) === null && rule !== 'late';
  if (isOverruled || isUnapplied(rule, operation, rules)) return null;

  const isCovered = (write: Write<Op>): boolean =>
    dismissals.some((it) => order(write, it) <= 0 && (it.overToo === undefined || write === it || hasSeen(it, write)));
  const loser = { ...lost.stamp, client: lost.client, clientTime: 0, key, operation };
  const further = furtherWinnerOver({ write: loser, rule }, writes, isCovered, rules);
  return further ? { key, lost, operation, rule: 'overwritten', winner: nameOf(further), concurrent: 'yes' } : null;
}
