import { isDeviceClient } from '../../../base/device-id.js';
import { type Field, hasField, leavesOf, pointerOf } from '../../../base/fields.js';
import { predecessorsOf } from '../keys/causality.js';
import type { KeyOutcomes } from '../keys/outcomes.js';
import { isPutOrDelete } from '../keys/overruling.js';
import type { KeyRules } from '../model/key-rules.js';
import type { Write } from '../model/write.js';
import { patchKnows } from './patch-knowledge.js';

/**
 * Finds the patches of devices that may have revived a record or field, each with the delete or put that lacks it. A server
 * that has the removal lists the patch when it arrives (`late-operations.ts`), so this is for a server that lacked it. The
 * log does not say whether the device had a field, so one that it adds is listed too. The first patch of a record or field
 * stands for the later ones. A session's patch is listed only if it revives a record. A patch that may create its record is
 * also listed if it changes a later record than its own. Any other fails there (`record-life.ts`).
 */
export function revivalsIn<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  { writes: fates, overruled }: Pick<KeyOutcomes, 'writes' | 'overruled'>,
  rules: KeyRules<Op, Value>,
): ReadonlyMap<Write<Op>, Write<Op>> {
  const { machine } = rules;
  const revivals = new Map<Write<Op>, Write<Op>>();
  let start = base !== null && isPutOrDelete(base, machine) ? base : null;
  /** The fields that patches have set since `start`. */
  const set = new Set<string>();
  let last = base;
  for (const [at, write] of history.entries()) {
    if (fates[at]?.kind === 'no-effect' || overruled.has(at) || machine.dismissed(write.operation) !== null) continue;
    const followsDelete = last !== null && machine.isDelete(last.operation);
    last = write;
    if (machine.isBlind(write.operation)) {
      start = write;
      set.clear();
    }
    if (start === null || start.origin === write.origin || !machine.isPatch(write.operation)) continue;
    // A patch without predecessors was made on an absent key, which it is meant to create.
    const predecessors = predecessorsOf(write);
    if (predecessors.length === 0) continue;
    // The delete itself is just before `bornAt`, and a patch that follows it is meant to create the record too.
    const { bornAt = 0 } = start;
    if (predecessors.every(({ acceptTime }) => acceptTime + 1 < bornAt)) revivals.set(write, start);
    const mayRevive = isDeviceClient(write.client) || followsDelete;
    if (!mayRevive || start.valueDropped === true || patchKnows(write, start, rules)) continue;

    const document = machine.fieldsOf(start.operation);
    const fields = leavesOf(machine.fieldsOf(write.operation));
    const isRevived = (field: Field): boolean =>
      field.value !== 'null' &&
      hasField(document, { path: field.path, value: 'null' }) &&
      !set.has(pointerOf(field.path));
    if (fields.some(isRevived)) revivals.set(write, start);
    for (const { path } of fields) set.add(pointerOf(path));
    if (revivals.has(write) && document === undefined) start = null;
  }
  return revivals;
}
