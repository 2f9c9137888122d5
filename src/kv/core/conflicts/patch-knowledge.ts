import { isDeviceClient } from '../../../base/device-id.js';
import { hasRecordedPredecessor, knows } from '../keys/causality.js';
import { stampsOf } from '../keys/summary.js';
import type { KeyRules } from '../model/key-rules.js';
import { type AcceptStamp, boundOf, type StampOrder, type Write } from '../model/write.js';

/* What the writer of a patch had seen. A patch wins a conflict only against a write that it had not. */

/** True if the writer of a patch had an earlier write, which may be a total. */
export function patchKnows<Op, Value>(
  patch: Write<Op>,
  write: Write<Op>,
  { machine, order }: KeyRules<Op, Value>,
): boolean {
  if (boundOf(patch) === undefined || patch.client === write.client) return true;
  if (machine.isTotal(write.operation)) return patchKnowsBase(patch, write, order);
  return machine.isBlind(write.operation) ? knowsPut(patch, write, order) : knows(patch, write);
}

/** True if the writer of a patch had all writes of a base. */
export function patchKnowsBase<Op>(patch: Write<Op>, base: Write<Op>, order: StampOrder): boolean {
  const anchor = base.summary === undefined ? base : base.summary.anchor;
  const isPut = anchor !== null && base.summary?.anchor?.written === undefined;
  return (!isPut || knowsPut(patch, anchor, order)) && stampsOf(base).every((stamp) => knows(patch, stamp));
}

/**
 * The predecessors of a reopened device's patch include its own earlier patches. Its server may have accepted those
 * after a put that the device has not seen, so they do not show which put it had.
 */
export function knowsPut<Op>(patch: Write<Op>, put: AcceptStamp, order: StampOrder): boolean {
  if (!isDeviceClient(patch.client)) return knows(patch, put);
  return hasRecordedPredecessor(patch, put) || (patch.over !== undefined && order(patch.over, put) > 0);
}
