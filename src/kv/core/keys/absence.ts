import type { KeyRules } from '../model/key-rules.js';
import { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';
import { isSuperseded, setsValue } from './effects.js';
import { readingsOf } from './key-history.js';
import { latestOf, stampsOf } from './summary.js';

/**
 * The writes because of which a key has no value before position `end` of its history: for each origin, the last one. A
 * replica that holds them shows no earlier value. Null if no write hides a value, as for a key that was never written.
 */
export function basisOfAbsence<Op, Value>(
  { base, history }: KeyEntry<Op>,
  rules: KeyRules<Op, Value>,
  end = history.length,
): VersionVector | null {
  const { machine, order } = rules;
  const last = history[end - 1];
  if (last !== undefined && setsValue(last, rules) && machine.isDelete(last.operation)) {
    const followsBase = base === null || order(last, latestOf(base, order)) > 0;
    if (followsBase && !isSuperseded(history, end - 1, rules)) return vectorOf([last]);
  }
  // The writes after the delete have no effect, but might have one without an earlier write: a retry without its first
  // copy, or a merge without a write that it reads. So all of them count.
  const writes = history.slice(0, end);
  const mayHide = writes.some(({ operation }) => machine.isBlind(operation) || machine.reads(operation).length > 0);
  if (base === null && !mayHide) return null;
  const basis = vectorOf(base === null ? writes : [...stampsOf(base), ...writes]);
  for (const write of writes) {
    for (const reading of readingsOf(write, rules)) if (reading.basis !== null) basis.merge(reading.basis);
  }
  return basis;
}

export function vectorOf(stamps: readonly AcceptStamp[]): VersionVector {
  const vector = new VersionVector();
  for (const { origin, acceptTime } of stamps) vector.raise(origin, acceptTime);
  return vector;
}
