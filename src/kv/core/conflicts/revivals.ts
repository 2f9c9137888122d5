import { isDeviceClient } from '../../../base/device-id.js';
import { type Field, hasField, leavesOf, pointerOf } from '../../../base/fields.js';
import { predecessorsOf } from '../keys/causality.js';
import type { KeyOutcomes } from '../keys/outcomes.js';
import { isPutOrDelete, madeOf } from '../keys/overruling.js';
import type { KeyRules } from '../model/key-rules.js';
import type { Write } from '../model/write.js';
import { patchKnows } from './patch-knowledge.js';
import type { PatchNotes } from './repeats.js';

/**
 * Finds the patches of devices that may have revived a record or field, each with the delete or put that lacks it. A server
 * that has the removal lists the patch when it arrives (`late-operations.ts`), so this is for a server that was cut off.
 * Only a record says that the device did not have the field, and in doubt it had. One patch stands for all after the same
 * put or delete.
 */
export function revivalsIn<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  { writes: fates, overruled }: Pick<KeyOutcomes, 'writes' | 'overruled'>,
  rules: KeyRules<Op, Value>,
  notes?: PatchNotes,
): ReadonlyMap<Write<Op>, Write<Op>> {
  const { machine } = rules;
  const revivals = new Map<Write<Op>, Write<Op>>();
  let start = base !== null && isPutOrDelete(base, machine) ? base : null;
  /** The fields that patches have set since `start`. */
  const set = new Set<string>();
  for (const [at, write] of history.entries()) {
    if (fates[at]?.kind === 'no-effect' || overruled.has(at)) continue;
    if (machine.isBlind(write.operation)) {
      start = write;
      set.clear();
    }
    if (start === null || start.origin === write.origin || start.valueDropped === true) continue;
    // A patch without predecessors was made on an absent key, which it is meant to create.
    const isEdit = isDeviceClient(write.client) && machine.isPatch(write.operation) && predecessorsOf(write).length > 0;
    if (!isEdit || patchKnows(write, start, rules)) continue;
    // The delete of a replica that was away takes its place in time. As between replicas, a later patch then begins a new record.
    const isEarlier =
      machine.isDelete(start.operation) && !isDeviceClient(start.client) && madeOf(start) <= madeOf(write);
    if (isEarlier && notes?.wasIsolated(write) !== true) continue;

    const document = machine.fieldsOf(start.operation);
    const fields = leavesOf(machine.fieldsOf(write.operation));
    const isRevived = (field: Field): boolean =>
      field.value !== 'null' &&
      hasField(document, { path: field.path, value: 'null' }) &&
      !set.has(pointerOf(field.path)) &&
      (document === undefined || notes?.isAdded(write, field) !== true);
    if (fields.some(isRevived)) {
      revivals.set(write, start);
      start = null;
    } else for (const { path } of fields) set.add(pointerOf(path));
  }
  return revivals;
}
