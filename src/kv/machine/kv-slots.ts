import { DEPTH_MAX, isObject, isPatch, patchOf } from './kv-conflicts.js';
import type { KvOperation } from './kv-operation.js';

type Slot = readonly [name: string, isSet: boolean];

/** The member that a set operation writes, or the fields that an unconditional patch writes; null for all others. */
export function slotsOf(operation: KvOperation): readonly Slot[] | null {
  if (operation.kind === 'setAdd' || operation.kind === 'setRemove') {
    return [[`member ${operation.member}`, operation.kind === 'setAdd']];
  }
  // A patch whose expectation holds replaces the whole value, so it depends on every earlier operation. If it had
  // slots, compaction could drop one of those from the trail, and a replay with a late write give another value.
  if (operation.kind !== 'merge' || !isPatch(operation) || operation.expects !== null) return null;
  // A patch that leaves an absent key absent does not supersede one that creates it.
  return operation.reads === undefined ? fieldsOf(patchOf(operation), operation.procedure, 0) : null;
}

function fieldsOf(patch: unknown, path: string, depth: number): readonly Slot[] {
  if (!isObject(patch) || depth > DEPTH_MAX) return [[path, patch !== null]];
  const fields = Object.entries(patch);
  // An empty object keeps the fields below it, which any other value removes.
  if (fields.length === 0) return [[`${path}{}`, true]];
  return fields.flatMap(([name, part]) => fieldsOf(part, path + JSON.stringify(name), depth + 1));
}
