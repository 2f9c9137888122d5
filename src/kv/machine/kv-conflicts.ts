import { bytesOf, textOf } from '../../base/byte-codec.js';
import type { KvOperation } from './kv-operation.js';

/* The operations that affect conflicts: patches, which conflict per field, and dismissals. */

/** The procedures of patches. The second leaves an absent key absent. */
export const PATCH_CREATING = 'json-merge-patch@1';
export const PATCH_EXISTING = 'json-merge-patch-existing@1';

export function needsRecord(operation: KvOperation): boolean {
  return operation.kind === 'merge' && operation.procedure === PATCH_EXISTING;
}

export function isPatch(operation: KvOperation): boolean {
  return (
    operation.kind === 'merge' && (operation.procedure === PATCH_CREATING || operation.procedure === PATCH_EXISTING)
  );
}

/*
 * A dismissal is a write to the conflict's key, so it is replicated and authorized like any other. It is encoded as a
 * no-op merge, which every edition can apply.
 */

const DISMISSAL_PROCEDURE = 'first-wins@1';
const DISMISSAL = '\u0000dismiss ';

/** Creates the operation that dismisses the conflict of the losing write with this stamp. */
export function dismissal(stamp: string): KvOperation {
  return { kind: 'merge', procedure: DISMISSAL_PROCEDURE, expects: null, value: bytesOf(DISMISSAL + stamp) };
}

/** The stamp of the write whose conflict the operation dismisses; null if it is not a dismissal. */
export function dismissed(operation: KvOperation): string | null {
  if (operation.kind !== 'merge' || operation.procedure !== DISMISSAL_PROCEDURE || operation.expects !== null)
    return null;
  const text = operation.value[0] === 0 ? textOf(operation.value) : null;
  return text?.startsWith(DISMISSAL) === true ? text.slice(DISMISSAL.length) : null;
}
