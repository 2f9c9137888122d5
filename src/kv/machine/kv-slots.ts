import { type Field, leavesOf } from '../../base/fields.js';
import { isPatch } from './kv-conflicts.js';
import { fieldsOf } from './kv-fields.js';
import type { KvOperation } from './kv-operation.js';
import { outdatedOf } from './kv-outdated.js';

type Slot = readonly [name: string, isSet: boolean];

/** The member that a set operation writes, or the fields that an unconditional patch writes; null for all others. */
export function slotsOf(operation: KvOperation): readonly Slot[] | null {
  if (operation.kind === 'setAdd' || operation.kind === 'setRemove') {
    return [[`member ${operation.member}`, operation.kind === 'setAdd']];
  }
  if (operation.kind !== 'merge' || !isPatch(operation)) return null;
  const outdated = outdatedOf(operation);
  if (outdated?.isVoid === true) return [['outdated', true]];
  // A patch whose expectation holds replaces the whole value, so it depends on every earlier operation. If it had
  // slots, compaction could drop one of those from the trail, and a replay with a late write give another value.
  if (operation.expects !== null && outdated === null) return null;
  if (operation.reads !== undefined) return null;
  // A patch that leaves an absent key absent does not supersede one that creates it.
  return leavesOf(fieldsOf(operation)).map((field) => slotOf(operation.procedure, field));
}

function slotOf(procedure: string, { path, value }: Field): Slot {
  const name = procedure + JSON.stringify(path);
  // An empty object keeps the fields below it, which any other value removes.
  return typeof value === 'string' ? [name, value !== 'null'] : [`${name}{}`, true];
}
