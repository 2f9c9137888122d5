import { isDeviceClient } from '../../../base/device-id.js';
import { hasField, leavesOf } from '../../../base/fields.js';
import { predecessorsOf } from '../keys/causality.js';
import type { KeyOutcomes } from '../keys/outcomes.js';
import { isPutOrDelete, madeOf } from '../keys/overruling.js';
import type { KeyRules } from '../model/key-rules.js';
import type { Write } from '../model/write.js';
import { patchKnows } from './patch-knowledge.js';

/**
 * Finds the patches of devices that may have revived a record or field, each with the delete or put that lacks it. A server
 * that has the removal lists the patch when it arrives (`late-operations.ts`), so this is for a server that was cut off.
 * The log does not say whether the device had the field, so the patch may also have added it. One patch stands for all
 * after the same put or delete.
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
  for (const [at, write] of history.entries()) {
    if (fates[at]?.kind === 'no-effect' || overruled.has(at)) continue;
    if (machine.isBlind(write.operation)) start = write;
    if (start === null || start.origin === write.origin || start.valueDropped === true) continue;
    // A patch without predecessors was made on an absent key, which it is meant to create.
    const isEdit = isDeviceClient(write.client) && machine.isPatch(write.operation) && predecessorsOf(write).length > 0;
    if (!isEdit || patchKnows(write, start, rules)) continue;
    // A replica's delete takes its place in time. As between replicas, a later patch then begins a new record.
    if (machine.isDelete(start.operation) && !isDeviceClient(start.client) && madeOf(start) <= madeOf(write)) continue;

    const document = machine.fieldsOf(start.operation);
    const fields = leavesOf(machine.fieldsOf(write.operation));
    if (!fields.some(({ path, value }) => value !== 'null' && hasField(document, { path, value: 'null' }))) continue;
    revivals.set(write, start);
    start = null;
  }
  return revivals;
}
