import { textOf } from '../../base/byte-codec.js';
import type { Fields } from '../../base/fields.js';
import { jsonOf } from './json-bytes.js';
import { isTooDeep, parseJson, valuesOf, type Wanted } from './json-text.js';
import { isPatch } from './kv-conflicts.js';
import type { KvOperation } from './kv-operation.js';

/** Parsing would round such a number, and make different values equal. */
const LONG_NUMBER = /[\d.]{16}/;

/** Each patch of a key is read again whenever that key is judged. */
const PATCHES = new WeakMap<KvOperation, Fields>();

/** See `StateMachine.fieldsOf`. */
export function fieldsOf(operation: KvOperation): Fields | undefined {
  if (operation.kind !== 'merge') return 'value' in operation ? fieldsIn(operation.value) : undefined;
  if (!isPatch(operation)) return undefined;
  // A patch that is not JSON changes nothing.
  const fields = PATCHES.get(operation) ?? fieldsIn(operation.value) ?? new Map<string, Fields>();
  PATCHES.set(operation, fields);
  return fields;
}

/** Undefined if the value is not JSON. One that is nested too deeply counts as a single field. */
export function fieldsIn(value: Uint8Array, wanted?: Wanted): Fields | undefined {
  const json = jsonOf(value)?.json;
  return json === undefined || isTooDeep(json) ? json : parsed(json, wanted);
}

function parsed(json: string, wanted?: Wanted): Fields {
  if (json.startsWith('{'))
    return new Map(Array.from(valuesOf(json, wanted), ([name, member]) => [name, parsed(member)]));
  return !json.startsWith('"') && LONG_NUMBER.test(json) ? json : JSON.stringify(JSON.parse(json));
}

/** The members of a JSON array of strings, in any order and spacing; null if the value is not one. */
export function membersOf(value: Uint8Array): Set<string> | null {
  const text = textOf(value);
  if (text === null) return null;
  const array = parseJson(text);
  if (!Array.isArray(array) || !array.every((member): member is string => typeof member === 'string')) return null;
  return new Set(array);
}
