import { bytesOf, concatBytes, isBytes, sameBytes } from '../../base/byte-codec.js';
import { leavesOf, valueAt } from '../../base/fields.js';
import type { Outdated } from '../../base/state-machine.js';
import { bodyOf, kindOf, kvOperationCodec } from './kv-codec.js';
import { isPatch } from './kv-conflicts.js';
import { editOf } from './kv-edits.js';
import type { KvOperation } from './kv-operation.js';

/*
 * A device's operation is outdated if it would undo a write that was made later, or revive a value that has expired. It is
 * logged as a patch of only the fields that are left. The original is in its expectation, which no value meets. So every
 * release computes the same value, and a copy that another server has judged otherwise yields like any retry.
 */

const PREFIX = /* @__PURE__ */ bytesOf('\u0000outdated ');

/** A patch that is not JSON changes nothing, even if a release that does not know the original restores it. */
const NOTHING = {
  kind: 'merge',
  procedure: 'json-merge-patch-existing@1',
  value: /* @__PURE__ */ new Uint8Array(),
} as const;

/** Each write of a key is read again whenever that key is judged. */
const DECODED = new WeakMap<KvOperation, Outdated<KvOperation>>();

/** Creates the operation that is logged instead of `original`. `rest` is the JSON of the fields that still apply, if any. */
export function outdated(
  original: KvOperation,
  { rest, isLoss }: { readonly rest?: string | undefined; readonly isLoss: boolean },
): KvOperation {
  // The codec encodes a time to live only beside an expiry.
  const sent = 'ttlMs' in original ? { ...original, expires: 1 } : original;
  const expects = concatBytes([PREFIX, Uint8Array.of(Number(isLoss), kindOf(sent)), bodyOf(sent)]);
  if (rest === undefined || original.kind !== 'merge') return { expects, ...NOTHING };
  return { kind: 'merge', procedure: original.procedure, value: bytesOf(rest), expects };
}

/** See `StateMachine.outdatedOf`. */
export function outdatedOf(operation: KvOperation): Outdated<KvOperation> | null {
  if (operation.kind !== 'merge' || !isBytes(operation.expects) || !isPatch(operation)) return null;
  const known = DECODED.get(operation);
  if (known !== undefined) return known;

  const { expects, value } = operation;
  const original = originalIn(expects);
  if (original === null) return null;

  const isVoid = value.length === 0;
  const dropped = leavesOf(editOf(original)).filter((it) => isVoid || valueAt(editOf(operation), it) === undefined);
  const decoded = { original, dropped, isVoid, isLoss: expects[PREFIX.length] === 1 };
  DECODED.set(operation, decoded);
  return decoded;
}

function originalIn(expects: Uint8Array): KvOperation | null {
  if (!sameBytes(expects.subarray(0, PREFIX.length), PREFIX)) return null;
  try {
    return kvOperationCodec.decode(expects[PREFIX.length + 1] ?? -1, expects.subarray(PREFIX.length + 2));
  } catch (thrown) {
    // A client may expect any bytes.
    if (thrown instanceof RangeError) return null;
    throw thrown;
  }
}
