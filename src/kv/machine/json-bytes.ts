import { bytesOf, textOf } from '../../base/byte-codec.js';
import { type JsonIn, jsonIn } from './json-text.js';

/* Reads and changes the JSON in stored values. */

/** The next merge of a replay begins with this value, which need not be decoded and validated again. */
let lastResult: { readonly bytes: Uint8Array; readonly text: JsonIn } | null = null;

/**
 * Applies `change` to the JSON in `current` and keeps the white space around it. Undefined if `current` is not JSON, or
 * nothing changes.
 */
export function changed(current: Uint8Array, change: (json: string) => string | undefined): Uint8Array | undefined {
  const there = jsonOf(current);
  const json = there === undefined ? undefined : change(there.json);
  if (there === undefined || json === undefined) return undefined;
  lastResult = { bytes: bytesOf(`${there.before}${json}${there.after}`), text: { ...there, json } };
  return lastResult.bytes;
}

/** The JSON that a value holds; undefined if it holds none. */
export function jsonOf(bytes: Uint8Array): JsonIn | undefined {
  if (bytes === lastResult?.bytes) return lastResult.text;
  const text = textOf(bytes);
  return text === null ? undefined : jsonIn(text);
}
