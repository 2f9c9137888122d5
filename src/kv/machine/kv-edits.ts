import type { Field, Fields } from '../../base/fields.js';
import { hashText } from '../../base/hash.js';
import { isPatch } from './kv-conflicts.js';
import { fieldsIn, fieldsOf, membersOf } from './kv-fields.js';
import type { KvOperation } from './kv-operation.js';

/* An edit is a patch or a set change. A set counts as a document with one field for each member, so both have the same rules. */

/** The digests of an absent field: without the object that would contain it, and within that object. */
export const NO_PARENT = 0;
export const NO_FIELD = 1;

/** Each keystroke is compared with the same values. */
const DOCUMENTS = new WeakMap<object, Fields>();
const SETS = new WeakMap<object, Fields>();

/** See `StateMachine.editOf`. */
export function editOf(operation: KvOperation): Fields | undefined {
  if ('member' in operation) return new Map([[operation.member, operation.kind === 'setAdd' ? 'true' : 'null']]);
  return isPatch(operation) ? fieldsOf(operation) : undefined;
}

/** The fields of a value, as the edit reads it. The result is cached for the `holder` of the value. */
export function documentFor(edit: KvOperation, holder: object, value: () => Uint8Array): Fields {
  const [cache, parse] = 'member' in edit ? [SETS, setIn] : [DOCUMENTS, fieldsIn];
  const document = cache.get(holder) ?? parse(value()) ?? '';
  cache.set(holder, document);
  return document;
}

function setIn(value: Uint8Array): Fields | undefined {
  const members = membersOf(value);
  return members === null ? undefined : new Map([...members].map((member) => [member, 'true']));
}

/** Identifies the value of a field in a document. Devices store and send the result, so it must never change. */
export function digestAt(document: Fields | undefined, { path }: Pick<Field, 'path'>): number {
  let value = document ?? 'null';
  for (const name of path) {
    if (typeof value === 'string') return value === 'null' ? NO_PARENT : hashText(`/${value}`);
    value = value.get(name) ?? 'null';
  }
  return value === 'null' ? NO_FIELD : hashText(sortedText(value));
}

/** The paths at which two documents differ. An object that only one of them has counts as one field. */
export function differencesOf(
  a: Fields | undefined,
  b: Fields | undefined,
  path: readonly string[] = [],
): readonly (readonly string[])[] {
  if (typeof a !== 'object' || typeof b !== 'object') return (a ?? 'null') === (b ?? 'null') ? [] : [path];
  return [...new Set([...a.keys(), ...b.keys()])].flatMap((name) =>
    differencesOf(a.get(name), b.get(name), [...path, name]),
  );
}

function sortedText(value: Fields): string {
  if (typeof value === 'string') return value;
  return `{${[...value].map(([name, member]) => JSON.stringify(name) + sortedText(member)).sort()}}`;
}
