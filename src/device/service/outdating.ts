import { isBytes, sameBytes, textOf } from '../../base/byte-codec.js';
import { type Field, type Fields, hasField, leavesOf, pointerOf, valueAt } from '../../base/fields.js';
import { isRefused } from '../../base/outcome.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import type { DeviceBatch, UnseenChange } from '../../kv/core/reads/unseen-changes.js';
import type { Claimed } from '../../kv/feed/feed.js';
import { isObjectText, jsonIn, valuesOf } from '../../kv/machine/json-text.js';
import { checkOperation, type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { checkParts } from '../../kv/machine/kv-batch.js';
import { dismissed } from '../../kv/machine/kv-conflicts.js';
import { digestAt, documentFor, editOf, NO_FIELD, NO_PARENT } from '../../kv/machine/kv-edits.js';
import { outdated, outdatedOf } from '../../kv/machine/kv-outdated.js';
import type { PushedWrite } from '../protocol/messages.js';

/*
 * A device's patch or set change must not undo a write that was made later, and no operation revives a value that has
 * expired since it was made. The accepting server decides that once, from the writes that it has.
 */

type Part = BatchPart<KvOperation>;
type Change = UnseenChange<KvOperation>;

/** A write of a device that is about to be stamped. */
export interface Arrival {
  readonly state: Claimed;
  readonly now: number;
  readonly batch: DeviceBatch<KvOperation>;
  /** The time of day at which it was made; null if the device does not know. */
  readonly madeMs: number | null;
  readonly had: PushedWrite['had'];
  /** The put with which the same push overwrites a key afterwards. */
  readonly finalPutOn: (key: string) => KvOperation | undefined;
}

/** Returns the parts of the batch, each with only what is left of its operation. */
export function withoutOutdated(arrival: Arrival): readonly Part[] {
  const parts = [...arrival.batch.parts];
  if (arrival.batch.saw.isTimed !== true) return parts;
  for (const [at, part] of parts.entries()) {
    const operation = replacementOf(arrival, part, arrival.had?.[at] ?? []);
    if (operation === null) continue;

    // A replacement also holds the original, and peers would refuse a write that exceeds a limit.
    const replaced = { key: part.key, operation };
    const error = checkOperation(operation) ?? (parts.length === 1 ? null : checkParts(parts.with(at, replaced)));
    if (error === null) parts[at] = replaced;
  }
  return parts;
}

/** A part as the validation hook must see it. Some fields of a valid patch may be invalid without the others. */
export function asValidated({ key, operation }: Part): Part {
  const found = outdatedOf(operation);
  if (found === null || operation.kind !== 'merge') return { key, operation };
  return { key, operation: found.isVoid ? found.original : { ...operation, expects: null } };
}

/** Null if the operation stays as it is. `had` are the digests that the device has sent for it. */
function replacementOf(arrival: Arrival, { key, operation }: Part, had: readonly number[]): KvOperation | null {
  const { state, now, batch, madeMs } = arrival;
  if (kvMachine.isBlind(operation) || dismissed(operation) !== null) return null;
  const edit = editOf(operation);
  if (madeMs !== null && state.unseen.hasExpiredSince(key, madeMs, now)) {
    // It has expired with the value. But a condition or a procedure may have failed, which its writer must learn.
    const mayHaveFailed = operation.kind === 'putIfAbsent' || (operation.kind === 'merge' && edit === undefined);
    return outdated(operation, { isLoss: mayHaveFailed });
  }
  if (edit === undefined) return null;

  const changes = state.unseen.of(batch, key, (other) => mayCompete(operation, other));
  if (!changes.some(({ kind }) => kind === 'later')) return null;

  const fields = leavesOf(edit);
  const digests = had.length === fields.length ? had : digestsAtServer(arrival, { key, operation }, fields);
  const final = documentOf(operation, arrival.finalPutOn(key));
  const contested = fields.flatMap((field, at) => {
    // The device's put may lose as a whole, and its draft must not stand in its place.
    const isDraft = final !== undefined && !hasField(final, field);
    // A form also saves the fields that its user has left alone.
    const isRepeated = operation.kind === 'merge' && digestAt(edit, field) === digests[at];
    return isDraft || isChangedLater(operation, field, digests[at], changes) ? { field, isDraft, isRepeated } : [];
  });
  if (contested.length === 0) return null;

  const found = state.read(key, state.entryOf(key), now);
  if ((found !== null && isRefused(found)) || !editsValue(operation, found?.value)) return null;
  const current = found && documentFor(operation, found.value, () => found.value);
  const losing = contested.filter(({ field }) => current === null || !hasField(current, field));
  if (losing.length === 0) return null;

  const dropped = new Set(losing.map(({ field }) => pointerOf(field.path)));
  const isLoss = losing.some(({ isDraft, isRepeated }) => !isDraft && (!isRepeated || current === null));
  const patch = operation.kind === 'merge' ? jsonIn(textOf(operation.value) ?? '') : undefined;
  return outdated(operation, { rest: patch && jsonWithout(dropped, patch.json), isLoss });
}

function mayCompete(edit: KvOperation, other: KvOperation): boolean {
  if ('member' in other) return !('member' in edit) || edit.member === other.member;
  return dismissed(other) === null && outdatedOf(other)?.isVoid !== true;
}

/** False if the edit has no effect anyway, or expects this very value. */
function editsValue(edit: KvOperation, value: Uint8Array | undefined): boolean {
  if (edit.kind !== 'merge') return kvMachine.begin(value).apply(edit, 0);
  if (isBytes(edit.expects) && sameBytes(value, edit.expects)) return false;
  return kvMachine.begin(value).apply({ exact: true, ...edit }, 0);
}

/** A device of an earlier release sends no digests. The server may still know the value that it had. */
function digestsAtServer({ state, batch }: Arrival, { key, operation }: Part, fields: readonly Field[]): number[] {
  const document = documentOf(operation, state.unseen.valueAt(key, batch.saw.times.get(key) ?? 0));
  return document === undefined ? [] : fields.map((field) => digestAt(document, field));
}

/** The fields of the value that a put or total sets; undefined for a delete. */
function documentOf(edit: KvOperation, blind: KvOperation | undefined): Fields | undefined {
  return blind !== undefined && 'value' in blind ? documentFor(edit, blind, () => blind.value) : undefined;
}

/**
 * True if a write that was made later has deleted the value, or has set the field after others had changed it. So a later
 * put or form that only repeats the value which the device `had` leaves the field to the device.
 */
function isChangedLater(edit: KvOperation, field: Field, had: number | undefined, changes: readonly Change[]): boolean {
  let digest = had;
  let isChanged = false;
  let isLost = false;
  for (const { operation, kind, followsGap } of changes) {
    const isWhole = kvMachine.isBlind(operation);
    const fields = isWhole ? documentOf(edit, operation) : editOf(operation);
    if (!isWhole && valueAt(fields, field) === undefined) continue;

    const next = digestAt(fields, field);
    // In doubt, a patch has changed the field, and a put has not. The put is then listed as overwritten.
    const differs = digest === undefined ? !isWhole : next !== digest && !(digest === NO_PARENT && next === NO_FIELD);
    digest = next;
    if (kind !== 'own') {
      // Whoever blocks a card that is still blocked means it, unlike a form that repeats a field.
      isChanged ||= differs || followsGap || operation.kind === 'delete' || 'member' in operation;
      isLost ||= isChanged && kind === 'later';
    } else if (differs) {
      // The field has the device's own draft, as after a server that lacked the later write has accepted that.
      isChanged = false;
      isLost = false;
    }
  }
  return isLost;
}

/** A patch without the fields that have these pointers; undefined if none is left. */
function jsonWithout(dropped: ReadonlySet<string>, json: string, path: readonly string[] = []): string | undefined {
  if (dropped.has(pointerOf(path))) return undefined;
  const members = isObjectText(json) ? [...valuesOf(json)] : [];
  if (members.length === 0) return json;
  const left = members.flatMap(([name, member]) => {
    const rest = jsonWithout(dropped, member, [...path, name]);
    return rest === undefined ? [] : `${JSON.stringify(name)}:${rest}`;
  });
  return left.length === 0 ? undefined : `{${left.join(',')}}`;
}
