import { type Fields, hasField, leavesOf, pointerOf } from '../../base/fields.js';
import { appendTo } from '../../base/list-map.js';
import { objectIn } from '../../kv/machine/json-fields.js';
import { fieldsOfText, isNested } from '../../kv/machine/json-forms.js';
import { isPatch, PATCH_CREATING } from '../../kv/machine/kv-conflicts.js';
import type { Part, PatchContext, WireOperation } from '../protocol/messages.js';
import { fromWire } from '../protocol/values.js';
import type { Outbox } from './outbox.js';

/*
 * A conflict has only the fields that a patch has changed. If their record or object has been removed, writing them again
 * would make a fragment. So the outbox keeps a context with each patch, and a problem takes that over.
 */

export type WirePatch = Extract<WireOperation, { kind: 'merge' }> & { readonly value: string };

/** A lost patch is compared with this many of the last patches on its key. */
const COMPARED_MAX = 256;

/** True for the patch of a JSON object without a condition. */
export function isPlainPatch(wire: WireOperation | undefined): wire is WirePatch {
  if (wire?.kind !== 'merge' || typeof wire.value !== 'string' || wire.expects !== undefined || wire.reads)
    return false;
  const operation = fromWire(wire);
  return operation.kind === 'merge' && isPatch(operation) && objectIn(operation.value) !== undefined;
}

/** See `PatchContext.sizes`. `shown` is the value before the patch. */
export function sizesOf(patch: Fields | undefined, shown: Fields | undefined, path: string[] = []): [string, number][] {
  if (typeof patch !== 'object' || typeof shown !== 'object') return [];
  const others = [...shown].filter(([name, it]) => it !== 'null' && !patch.has(name)).length;
  const below = [...patch].flatMap(([name, it]) => sizesOf(it, shown.get(name), [...path, name]));
  return others === 0 ? below : [[pointerOf(path), others + sizeOf(patch)], ...below];
}

/** The number of members that a patch gives an object. */
export function sizeOf(patch: ReadonlyMap<string, Fields>): number {
  return [...patch.values()].filter((it) => it !== 'null').length;
}

/** A part as a server gets it. That needs the form only to complete nested objects. */
export function withoutContext(part: Part): Part {
  const [key, wire, saw] = part;
  if (wire.kind !== 'merge' || !(wire.context || wire.form)) return part;
  const { context: _, form, ...plain } = wire;
  return [key, form && isNested(`${wire.value}`) ? { form, ...plain } : plain, saw];
}

/** Returns the function that gives a lost patch the context of the write that made it, if the outbox still has that. */
export function contextsIn(outbox: Outbox): (key: string, lost: WireOperation) => WireOperation {
  let byKey: ReadonlyMap<string, readonly WirePatch[]> | undefined;
  return (key, lost) => {
    if (!isPlainPatch(lost)) return lost;
    byKey ??= patchesIn(outbox);
    const fields = leavesOf(fieldsOfText(lost.value));
    const own = byKey
      .get(key)
      ?.slice(-COMPARED_MAX)
      .findLast(({ form, value }) => {
        const made = fieldsOfText(form?.edited ?? value);
        return fields.every((field) => hasField(made, field));
      });
    if (own === undefined) return lost;

    // A patch that names all members of its objects is its own form.
    const form = own.form ?? (own.context?.sizes ? undefined : { edited: own.value });
    const context: PatchContext = { mayCreate: own.procedure === PATCH_CREATING, ...own.context };
    return { ...lost, form, context };
  };
}

function patchesIn(outbox: Outbox): ReadonlyMap<string, readonly WirePatch[]> {
  const byKey = new Map<string, WirePatch[]>();
  for (const { parts } of outbox.after(0)) {
    for (const [key, wire] of parts)
      if (wire.kind === 'merge' && typeof wire.value === 'string') appendTo(byKey, key, wire as WirePatch);
  }
  return byKey;
}
