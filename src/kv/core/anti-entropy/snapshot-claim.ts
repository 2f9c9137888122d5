import { foldedBase } from '../compaction/fold.js';
import { setsValue } from '../keys/effects.js';
import { dropAllCopies } from '../log/device-writes.js';
import type { WriteLog } from '../log/write-log.js';
import { iterable } from '../model/sequences.js';
import { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import { joinEntry, keepOmitted } from './snapshot-merge.js';

/* Claims a snapshot whose pages are merged: its writes count as compacted from then on, and leave the local log. */

/**
 * Drops the writes that `snapshot` covers, because the merged bases include them. `isComplete` is false if the log that
 * follows the snapshot has not arrived. `claims` covers all writes that are claimed once the snapshot is.
 */
export function dropCompacted<Op, Value>(
  log: WriteLog<Op, Value>,
  snapshot: VersionVector,
  claims: VersionVector,
  isComplete: boolean,
): void {
  foldLogged(log, snapshot.filtered(log.options.mayBeOmitted));
  for (const key of loggedKeys(log, snapshot)) {
    keepOmitted(log, key, snapshot, isComplete);
    if (log.storage.base(key) === null) noteForgotten(log, key, snapshot, claims);
    removeCovered(log, key, snapshot);
    // A delete that is the base moves to the archive, if no write is left in the log.
    const base = log.storage.base(key);
    if (base !== null && log.rules.machine.isDelete(base.operation)) log.setBase(key, base);
  }
  log.baseVector.merge(snapshot);
  dropAllCopies(log);
  log.truncated();
}

/** Removes the writes on a key that the vector covers. Adjacent ones go together, since each removal shifts the history. */
function removeCovered<Op, Value>(log: WriteLog<Op, Value>, key: string, vector: VersionVector): void {
  const isCovered = log.storage.history(key).map((write) => vector.includes(write));
  let end = isCovered.length;
  while (end > 0) {
    let start = end;
    while (isCovered[start - 1] === true) start -= 1;
    if (start < end) log.remove(key, start, end - start);
    end = start - 1;
  }
}

/** The keys of the writes in the log that the vector covers. */
function loggedKeys<Op, Value>(log: WriteLog<Op, Value>, vector: VersionVector): ReadonlySet<string> {
  const keys = new Set<string>();
  for (const [origin, time] of vector.entries()) {
    for (const { key } of iterable(log.storage.run(origin, 0, time))) keys.add(key);
  }
  return keys;
}

/**
 * Folds the writes that `snapshot` covers from the log into the bases, because the snapshot may not include them all.
 */
function foldLogged<Op, Value>(log: WriteLog<Op, Value>, snapshot: VersionVector): void {
  for (const key of loggedKeys(log, snapshot)) {
    const history = log.storage.history(key);
    // Such a value cannot be computed here. Repair restores it from a replica that has the procedure.
    if (history.some(({ operation }) => log.lacking.note(operation))) continue;
    const stored = log.baseOrTombstone(key);
    const state = stored && log.withSummary(stored, log.baseVector);
    const writes = history.filter((write) => snapshot.includes(write));
    const base = foldedBase(log, key, writes, { state, count: 0 }, log.limits.trailBytesMax);
    if (base !== null && base !== state)
      joinEntry(log, base, new VersionVector(), { ours: log.seen, theirs: log.seen });
  }
}

/** Records the writes on a key without a base that leave the log without a tombstone, so that no watch skips them. */
function noteForgotten<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  snapshot: VersionVector,
  claims: VersionVector,
): void {
  const { archive, histories, rules } = log;
  const tombstone = archive.tombstone(key);
  const decides = (write: Write<Op>): boolean =>
    snapshot.includes(write)
      ? rules.machine.isBlind(write.operation)
      : claims.includes(write) && setsValue(write, rules);
  const last = log.storage.history(key).findLast((write, at) => decides(write) && histories.takesEffect(key, at));
  // A put or delete that stays in the log gives a watch the value of the key.
  if (last === undefined || !snapshot.includes(last)) return;
  if (tombstone !== null && log.order(last, tombstone) <= 0) return;
  archive.forgotten.raise(last.origin, last.acceptTime);
}
