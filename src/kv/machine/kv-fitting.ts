import { bytesOf, concatBytes, textOf } from '../../base/byte-codec.js';
import { pointerOf } from '../../base/fields.js';
import { isObject } from '../../base/is-object.js';
import { jsonOf } from './json-bytes.js';
import { membersIn, objectIn, objectOf } from './json-fields.js';
import { FORM_FIELDS_MAX, type Form, fittedPatch, isNested } from './json-forms.js';
import { isArrayText, isObjectText, isTooDeep, parseJson, withElementBefore } from './json-text.js';
import type { Fit, KvOperation } from './kv-operation.js';

/*
 * A merge with a `fit` adapts to the value at its position in the order, so its result is right even if the accepting replica
 * lacks an earlier write. On disk and between replicas it is a merge of the procedure `json-form@1`, whose value is a line of
 * JSON with the fit and the real procedure, followed by the real value. The behaviour of that name never changes.
 */

type Merge = Extract<KvOperation, { kind: 'merge' }>;

export const FITTED = 'json-form@1';
export const ADD_TO_LIST = 'add-to-list@1';
const FITTABLE: readonly unknown[] = ['json-merge-patch@1', 'json-merge-patch-existing@1', ADD_TO_LIST];
const NEWLINE = 0x0a;

/** The fit of a patch that saves a form; undefined if it changes no nested object. */
export function fitOfForm(patch: Uint8Array, { edited, whole = [] }: Form): Fit | undefined {
  const text = objectIn(patch);
  if (text === undefined || !isNested(text)) return undefined;
  const own = membersIn(text);
  const objects = objectOf([...membersIn(edited, own)].filter(([name]) => isObjectText(own.get(name))));
  return objects === undefined ? undefined : { edited: objects, ...(whole.length > 0 && { whole }) };
}

/** Parses a fit; undefined if the text is none. */
export function fitIn(text: string): Fit | undefined {
  const parsed = parseJson(text);
  if (!isObject(parsed)) return undefined;
  const { edited, whole, partial, before } = parsed as Fit;
  const arePointers = (it: unknown = []): boolean =>
    Array.isArray(it) && it.length <= FORM_FIELDS_MAX && it.every((pointer) => typeof pointer === 'string');
  const isEdited = edited === undefined || (typeof edited === 'string' && objectIn(bytesOf(edited)) === edited);
  const isBefore = before === undefined || (Number.isSafeInteger(before) && before > 0);
  if (!isEdited || !isBefore || !arePointers(whole) || !arePointers(partial)) return undefined;
  return { ...(edited && { edited }), ...(whole && { whole }), ...(partial && { partial }), ...(before && { before }) };
}

export function isFittable({ procedure, reads }: Merge): boolean {
  return FITTABLE.includes(procedure) && reads === undefined;
}

/** The stored form of a merge. */
export function packed(merge: Merge): Merge {
  const { fit, procedure, value, expects } = merge;
  if (fit === undefined) return merge;
  const header = bytesOf(`${JSON.stringify({ procedure, ...fit })}\n`);
  return { kind: 'merge', procedure: FITTED, value: concatBytes([header, value]), expects };
}

/** The inverse of `packed`. Any other value under that name stays a merge of an unknown procedure. */
export function unpacked(merge: Merge): Merge {
  const end = merge.procedure === FITTED ? merge.value.indexOf(NEWLINE) : -1;
  const header = end < 0 ? '' : (textOf(merge.value.subarray(0, end)) ?? '');
  const fit = end < 0 ? undefined : fitIn(header);
  if (fit === undefined) return merge;
  const { procedure } = parseJson(header) as Merge;
  return FITTABLE.includes(procedure) ? { ...merge, procedure, fit, value: merge.value.slice(end + 1) } : merge;
}

/** The patch to apply to the `current` value; undefined if it would make a fragment. */
export function fitted(patch: Uint8Array, fit: Fit, current: Uint8Array | undefined): Uint8Array | undefined {
  const { edited, whole, partial = [] } = fit;
  const createsPartial = (own: string | undefined, there: string | undefined, path: readonly string[]): boolean => {
    if (!isObjectText(own)) return false;
    if (!isObjectText(there) && partial.includes(pointerOf(path))) return true;
    const members = membersIn(own);
    const present = membersIn(there, members);
    return [...members].some(([name, it]) => createsPartial(it, present.get(name), [...path, name]));
  };
  if (partial.length > 0 && createsPartial(objectIn(patch), objectIn(current), [])) return undefined;
  return edited === undefined ? patch : fittedPatch(patch, { edited, whole }, current);
}

/** Inserts an element before the last `count` of a list; undefined if either is not valid. */
export function inserted(element: Uint8Array, count: number, list: Uint8Array = bytesOf('[]')): Uint8Array | undefined {
  const [own, there] = [element, list].map(jsonOf);
  if (own === undefined || there === undefined || !isArrayText(there.json) || isTooDeep(there.json)) return undefined;
  return bytesOf(`${there.before}${withElementBefore(there.json, own.json, count)}${there.after}`);
}
