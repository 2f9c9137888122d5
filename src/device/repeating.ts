import { type Fields, pointerOf } from '../base/fields.js';
import { objectIn, patchWith } from '../kv/machine/json-fields.js';
import { completed, fieldsOfText } from '../kv/machine/json-forms.js';
import { patchedBy } from '../kv/machine/json-text.js';
import { isPatch, PATCH_CREATING, PATCH_EXISTING } from '../kv/machine/kv-conflicts.js';
import { isWholeValue, onlyLost } from '../kv/machine/kv-restoring.js';
import { readView } from './calls.js';
import type { DeviceCore } from './core/device-core.js';
import { isPlainPatch, sizeOf, type WirePatch } from './core/patch-context.js';
import type { StoredProblem } from './core/problem-list.js';
import type { PatchContext, WireOperation } from './protocol/messages.js';
import { fromWire, toWire } from './protocol/values.js';

/* The writes that repeat a lost or refused one. */

/** A write that lost, as the application was shown it. */
export type Loss = Pick<StoredProblem, 'fields' | 'wonAt'>;

interface Repetition {
  readonly operation: WireOperation;
  /** See `WriteNotes`. */
  readonly sawUpTo?: number | undefined;
  /** Set if it omits a part of an object that has been removed: the value with that part. The problem must then stay. */
  readonly fragment?: string | undefined;
}

/** The operation that restores a losing one, as `restore` of a session chooses it. */
export function restoring(operation: WireOperation): WireOperation {
  if (operation.kind === 'put' || operation.kind === 'putIfAbsent') return { ...operation, kind: 'put' };
  if (operation.kind !== 'merge') return operation;
  const { value, procedure } = operation;
  if (isPatch(fromWire(operation))) return { kind: 'merge', value, procedure };
  return isWholeValue(procedure, operation.expects !== undefined) ? { kind: 'put', value } : operation;
}

/**
 * Makes an operation again, so that it changes only the fields that lost. If it must be written whole, it counts as having
 * seen the winner and no later write. The later edits that it undoes are then listed.
 */
export async function repeating(core: DeviceCore, key: string, wire: WireOperation, loss: Loss): Promise<Repetition> {
  const { fields, wonAt: sawUpTo } = loss;
  if (fields === undefined && !isPlainPatch(wire)) return { operation: wire, sawUpTo };
  const [isLoaded, [shown]] = await readView(
    core,
    {},
    (view) => [view.isLoaded(key), view.getMany([key], true)] as const,
  );
  const current = objectIn(shown?.value);
  const narrowed = onlyLost(fromWire(wire), fields, shown?.value);
  const operation = narrowed ? toWire(narrowed) : wire;
  const whole = narrowed ? {} : { sawUpTo };
  if (!isLoaded || !isPlainPatch(operation)) return { operation, ...whole };

  // The fields of a put have been fitted to the record already.
  const made = isPlainPatch(wire) ? wire : operation;
  return { ...withoutFragments(operation.value, made, current), ...whole };
}

/** Fits a patch with some fields of `made` to the record. A removed object returns with all its members, or not at all. */
function withoutFragments(patch: string, made: WirePatch, current: string | undefined): Repetition {
  const { form = { edited: made.value }, context = {} } = made;
  const mayCreate = made.procedure === PATCH_CREATING || context.mayCreate === true;
  const fitted = completed(patch, form, current);
  const fragments = made.form ? [] : fragmentsIn(fieldsOfText(fitted), fieldsOfText(current ?? 'null'), context);
  // A patch that finds no record is a problem again.
  if (current === undefined) {
    const creates = mayCreate && fragments.length === 0;
    return {
      operation: creates
        ? { ...made, value: fitted, procedure: PATCH_CREATING }
        : { ...made, procedure: PATCH_EXISTING },
    };
  }

  // The record, or one of its objects, may be removed before a server gets the write. It is therefore saved like a form.
  const value = patchWith((it) => !fragments.some((object) => it.startsWith(`${object}/`)), fitted) ?? '{}';
  const saved = { ...form, edited: patchedBy(current, value) };
  return {
    operation: { kind: 'merge', value, procedure: PATCH_EXISTING, form: saved, context: { mayCreate } },
    fragment: fragments.length > 0 ? patchedBy(current, fitted) : undefined,
  };
}

/** The pointers of the objects that a patch would create with fewer members than they had. */
function fragmentsIn(
  patch: Fields | undefined,
  current: Fields | undefined,
  context: PatchContext,
  path: readonly string[] = [],
): readonly string[] {
  if (typeof patch !== 'object') return [];
  const members = typeof current === 'object' ? current : undefined;
  const below = [...patch].flatMap(([name, it]) => fragmentsIn(it, members?.get(name), context, [...path, name]));
  const isFragment = below.length > 0 || sizeOf(patch) < (context.sizes?.[pointerOf(path)] ?? 0);
  return members === undefined && isFragment ? [pointerOf(path)] : below;
}
