import { messageOf } from '../../base/errors.js';
import { type Field, type Fields, hasField, leavesOf, pointerOf, valueAt } from '../../base/fields.js';
import { fieldsIn, fieldsOf } from '../../kv/machine/kv-fields.js';
import type { KvOperation } from '../../kv/machine/kv-operation.js';
import { invalidValue, isReadable } from './codecs.js';
import type { ValueCodec } from './value-codec.js';

const INVALID_ADVICE = 'Include the missing fields, or use put. Null removes a field.';
const DROPPED_ADVICE = 'Include the other members of that object in the merge, as you have read them.';

/**
 * Throws ERR_INVALID_VALUE if the codec cannot read the value `after` a patch, or the patch drops a field that it does not
 * name. A value that was invalid `before` may be patched, so that it can be repaired one field at a time.
 */
export function checkPatched<V>(
  codec: ValueCodec<V>,
  { key, operation }: { readonly key: string; readonly operation: KvOperation },
  after: Uint8Array | undefined,
  before: () => Uint8Array | undefined,
): void {
  if (after === undefined) return;
  try {
    codec.decode(after);
  } catch (thrown) {
    const bytes = before();
    if (bytes && !isReadable(codec, bytes)) return;
    const message = `the merge would make ${JSON.stringify(key)} invalid: ${messageOf(thrown)}`;
    throw invalidValue(message, thrown, INVALID_ADVICE);
  }
  const patch = fieldsOf(operation);
  const isNested = typeof patch === 'object' && [...patch.values()].some((member) => typeof member === 'object');
  const stored = isNested ? before() : undefined;
  const dropped = stored && droppedField(codec, patch, stored, after);
  if (dropped === undefined) return;
  const message = `the merge would drop ${pointerOf(dropped.path)} of ${JSON.stringify(key)}, which only the schema supplies`;
  throw invalidValue(message, undefined, DROPPED_ADVICE);
}

/**
 * A schema may derive an object while the stored document lacks it. A patch of one member then creates that object without
 * the others. Returns such a member.
 */
function droppedField<V>(
  codec: ValueCodec<V>,
  patch: Fields | undefined,
  before: Uint8Array,
  after: Uint8Array,
): Field | undefined {
  const [stored, shownBefore, shownAfter] = [fieldsIn(before), shownOf(codec, before), shownOf(codec, after)];
  const isCreated = (object: Pick<Field, 'path'>): boolean =>
    typeof valueAt(patch, object) === 'object' && typeof valueAt(stored, object) !== 'object';
  return leavesOf(shownAfter && shownBefore).find(
    (field) =>
      valueAt(patch, field) === undefined &&
      !hasField(shownAfter, field) &&
      field.path.some((_, depth) => isCreated({ path: field.path.slice(0, depth) })),
  );
}

/** The fields that a reader sees; undefined if the codec cannot read the value, or cannot write it back. */
function shownOf<V>(codec: ValueCodec<V>, bytes: Uint8Array): Fields | undefined {
  try {
    return fieldsIn(codec.encode(codec.decode(bytes)));
  } catch {
    return undefined;
  }
}
