import { bytesOf, textOf } from '../../base/byte-codec.js';
import { type Field, type Fields, hasField, leavesOf, pointerOf, valueAt } from '../../base/fields.js';
import { joinedPatch, type Member, membersIn, objectIn, objectOf } from './json-fields.js';
import { isObjectText, type Wanted } from './json-text.js';
import { differencesOf } from './kv-edits.js';
import { fieldsIn } from './kv-fields.js';

/* The patches that save forms. All values are JSON texts, so no number is rounded. */

type Path = readonly string[];

/** The most fields that a form names as always written, or as changing as a whole. */
export const FORM_FIELDS_MAX = 256;

/** What a patch does not say about the form that it saves. */
export interface Form {
  /** The whole edited value. */
  readonly edited: string;
  /** The JSON Pointers of the objects that change as a whole. */
  readonly whole?: readonly string[] | undefined;
}

/** The patch from the `opened` value to the edited one, with the fields at the pointers `always`; undefined if it is empty. */
export function formPatch(opened: string, { edited, whole = [] }: Form, always: readonly string[]): string | undefined {
  const patchAt = (path: Path, from = 'null', to = 'null', isInWritten = false): string | undefined => {
    const pointer = pointerOf(path);
    const differs = (): boolean => from !== to && differencesOf(fieldsOfText(from), fieldsOfText(to)).length > 0;
    const hasAlways = to !== 'null' && always.some((it) => it.startsWith(`${pointer}/`));
    const isWritten = isInWritten || always.includes(pointer) || (whole.includes(pointer) && (hasAlways || differs()));
    if (from === to && !isWritten && !hasAlways) return undefined;
    if (!isObjectText(from) || !isObjectText(to)) return isWritten || hasAlways || differs() ? to : undefined;

    const before = membersIn(from);
    const after = membersIn(to);
    // A field that is always written is also removed if both values lack it.
    const named = always.filter((it) => it.slice(0, it.lastIndexOf('/')) === pointer).map(lastNameOf);
    const mayChange = (name: string): boolean => isWritten || hasAlways || before.get(name) !== after.get(name);
    const members = [...new Set([...after.keys(), ...before.keys(), ...named])]
      .filter(mayChange)
      .map((name): Member => [name, patchAt([...path, name], before.get(name), after.get(name), isWritten)]);
    return objectOf(members) ?? (isWritten ? '{}' : undefined);
  };
  return patchAt([], opened, edited);
}

/**
 * Fits the patch of a form to the `current` value. An object that has been removed gets all its members from the form, and
 * one that changes as a whole loses the members that the form lacks.
 */
export function completed(patch: string, { edited, whole = [] }: Form, current: string | undefined): string {
  const completedAt = (path: Path, own: string, form?: string, there?: string, isInWhole = false): string => {
    if (!isObjectText(own)) return own;
    if (!isObjectText(there)) return joinedPatch(form, own);

    const isUnit = isInWhole || whole.includes(pointerOf(path));
    const members = membersIn(own);
    const wanted = isUnit ? undefined : members;
    const ofForm = membersIn(form, wanted);
    const present = membersIn(there, wanted);
    const others = isUnit ? [...present.keys()].filter((name) => !members.has(name) && !ofForm.has(name)) : [];
    const fitted = [...members].map(
      ([name, it]): Member => [name, completedAt([...path, name], it, ofForm.get(name), present.get(name), isUnit)],
    );
    return objectOf([...fitted, ...others.map((name): Member => [name, 'null'])]) ?? own;
  };
  return completedAt([], patch, edited, current);
}

/** Like `completed`, for the bytes of a patch and of a record. An absent record is not brought back. */
export function fittedPatch(patch: Uint8Array, form: Form, record: Uint8Array | undefined): Uint8Array {
  const own = objectIn(patch);
  const current = own !== undefined && isNested(own) ? objectIn(record) : undefined;
  if (own === undefined || current === undefined) return patch;
  const fitted = completed(own, form, current);
  return fitted === textOf(patch) ? patch : bytesOf(fitted);
}

/** False if a patch is sure to change no member of a nested object. */
export function isNested(patch: string): boolean {
  return patch.includes('{', 1);
}

/** The value that a form has opened with. */
export interface Opened {
  readonly json: string;
  /** The accept time of its last change; 0 if that is unknown. `record` is the value that its writer has now. */
  changedAt(record: Uint8Array | undefined): number;
  /** The JSON with which a form would open on a record, with the defaults of its schema; undefined if the record is invalid. */
  reopened(record: Uint8Array): string | undefined;
}

/** The paths of a patch's fields that have changed since its form opened, to another value than the patch gives them. */
export function overwrittenSince(opened: Opened, patch: Fields | undefined, record: Uint8Array): readonly Path[] {
  const wanted = typeof patch === 'object' && patch.size > 0 ? patch : undefined;
  const before = fieldsOfText(opened.json, wanted);
  const changedIn = (current: Fields | undefined, fields: readonly Field[]): readonly Field[] =>
    fields.filter(
      (it) => !hasField(current, it) && differencesOf(valueAt(before, it), valueAt(current, it)).length > 0,
    );
  const changed = changedIn(fieldsIn(record, wanted), leavesOf(patch));
  // A default that the schema has filled in is in the form, but not in the record. Nobody has removed it.
  const reopened = changed.length === 0 ? undefined : opened.reopened(record);
  return (reopened === undefined ? changed : changedIn(fieldsOfText(reopened), changed)).map(({ path }) => path);
}

export function fieldsOfText(json: string, wanted?: Wanted): Fields | undefined {
  return fieldsIn(bytesOf(json), wanted);
}

function lastNameOf(pointer: string): string {
  const escaped = pointer.slice(pointer.lastIndexOf('/') + 1);
  return escaped.replaceAll('~1', '/').replaceAll('~0', '~');
}
