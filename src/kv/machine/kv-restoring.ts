import { bytesOf } from '../../base/byte-codec.js';
import { TTL_MS_MAX } from '../../base/limits.js';
import { objectIn, patchBetween, patchWith, withFieldsOf } from './json-fields.js';
import { completed } from './json-forms.js';
import { isPatch, PATCH_EXISTING } from './kv-conflicts.js';
import { differencesOf } from './kv-edits.js';
import { fieldsIn } from './kv-fields.js';
import type { KvOperation } from './kv-operation.js';

/** The built-in procedures that choose among whole values. Running one again would make the same choice. */
const CHOOSING = /^(first-wins|keep-both|highest|lowest|if-there|unless-there)@1$/;

/**
 * True if the value of a merge, other than a patch, is a whole value of its key, so that a put restores it. Otherwise it is the
 * input of the procedure, such as one element of a list, and the merge must be repeated.
 */
export function isWholeValue(procedure: string, hasExpectation: boolean): boolean {
  return hasExpectation || CHOOSING.test(procedure);
}

/**
 * A total has an expiry, but no time to live. Returns it as a put with the time that it had left at `date`, so that it expires
 * when it is restored. Dates count `ticksPerMs`. Any other operation is returned as it is.
 */
export function restorable(operation: KvOperation, date: number, ticksPerMs: number): KvOperation {
  if (operation.kind !== 'total' || operation.expires === undefined) return operation;
  const { value, expires } = operation;
  const ttlMs = Math.min(Math.max(Math.ceil((expires - date) / ticksPerMs), 1), TTL_MS_MAX);
  return { kind: 'put', value, ttlMs, expires };
}

/** True if repeating the operation may add to its effect, so that it must be restored only once. */
export function accumulates(operation: KvOperation): boolean {
  if (operation.kind !== 'merge') return operation.kind === 'increment' || operation.kind === 'append';
  return !isPatch(operation) && !CHOOSING.test(operation.procedure);
}

/**
 * Reduces the put or patch that repeats a losing write to the `fields` that lost, so that later edits of the others stay.
 * Null if it must be written whole: it is no JSON object, or the `current` value is none, of which a few fields would only
 * make a fragment.
 */
export function onlyLost(
  operation: KvOperation,
  fields: readonly string[] | undefined,
  current: Uint8Array | undefined,
): KvOperation | null {
  if (!fields || !(operation.kind === 'put' || (operation.kind === 'merge' && operation.expects === null))) return null;
  const own = objectIn(operation.value);
  const document = objectIn(current);
  if (own === undefined || document === undefined) return null;
  if (operation.kind === 'merge') {
    const lost = patchWith((it) => fields.includes(it), own) ?? '{}';
    // A delete may yet turn out to precede the write, and these fields must not create the record then.
    return { ...operation, procedure: PATCH_EXISTING, value: bytesOf(completed(lost, { edited: own }, document)) };
  }

  // If the put itself changes nothing else, it also brings back its time to live and its formatting.
  const wanted = withFieldsOf(document, own, fields) ?? '{}';
  if (differencesOf(fieldsIn(bytesOf(wanted)), fieldsIn(operation.value)).length === 0) return operation;
  const patch = patchBetween(document, wanted);
  if (patch === undefined) return { ...operation, value: bytesOf(wanted) };
  return { kind: 'merge', procedure: PATCH_EXISTING, value: bytesOf(patch), expects: null };
}
