import { type Field, type Fields, leavesOf, pointerOf } from '../../base/fields.js';
import {
  FORM_FIELDS_MAX,
  fieldsOfText,
  fittedPatch,
  type Opened,
  overwrittenSince,
} from '../../kv/machine/json-forms.js';
import { differencesOf, digestAt, documentFor, editOf } from '../../kv/machine/kv-edits.js';
import { fieldsIn } from '../../kv/machine/kv-fields.js';
import { HAD_FIELDS_MAX } from '../protocol/limits.js';
import type { Part, PartEdit, PushedWrite, WireOperation } from '../protocol/messages.js';
import { fromData, fromWire, toData } from '../protocol/values.js';
import { isLoaded } from './meta.js';
import { isPlainPatch, sizesOf, type WirePatch } from './patch-context.js';
import type { PendingPart } from './pending-keys.js';
import type { Store } from './store.js';
import type { View } from './view.js';

/** See `had` and `edits` of `PushedWrite`. */
export interface Described {
  readonly had: readonly number[];
  readonly edit: PartEdit | null;
  /** The operation to store, if that is not the one given. */
  readonly operation?: WireOperation;
}

const UNKNOWN: Described = { had: [], edit: null };

/**
 * Compares a put, patch or set change with the device's state, and with what the device showed. It runs within a read.
 * `opened` is set if the write saves a form.
 */
export function described(store: Store, view: View, key: string, part: PendingPart, opened?: Opened): Described {
  const { operation: wire, number } = part;
  const isObjectPut = wire.kind === 'put' && typeof wire.value === 'string' && wire.value.startsWith('{');
  if (!(isObjectPut || wire.kind === 'merge' || 'member' in wire)) return UNKNOWN;

  // A record that the device has created offline, as from a blank form, has that form in place of a state.
  const operation = fromWire(wire);
  const entry = store.pages.get(key);
  const pending = store.outbox.pendingOn.get(key) ?? [];
  const first = pending[0] === part ? undefined : pending[0]?.operation;
  const start = entry?.[1] ?? (first?.kind === 'put' || first?.kind === 'putIfAbsent' ? first.value : undefined);
  const state = start === undefined ? undefined : documentFor(operation, entry ?? first ?? {}, () => fromData(start));
  if (start === undefined && (isObjectPut || !isLoaded(store.meta, key))) return UNKNOWN;
  const shownBefore = (): Fields | undefined => {
    const value = view.valueBefore(key, number);
    return value && (first === undefined ? state : fieldsIn(value));
  };

  if (operation.kind === 'put') {
    const own = fieldsIn(operation.value);
    const shown = shownBefore();
    if (typeof own !== 'object' || typeof state !== 'object' || typeof shown !== 'object') return UNKNOWN;
    const all = [...differencesOf(state, own), ...differencesOf(shown, own)];
    const paths = [...new Map(all.map((path) => [JSON.stringify(path), path])).values()];
    if (paths.length > HAD_FIELDS_MAX) return UNKNOWN;
    const repeated = paths.flatMap((path, at) => (digestAt(shown, { path }) === digestAt(own, { path }) ? at : []));
    return { had: paths.map((path) => digestAt(state, { path })), edit: { repeated, paths } };
  }

  if (!isPlainPatch(wire)) return { had: digestsOf(leavesOf(editOf(operation)), () => state), edit: null };
  if (wire.form === undefined) return describedPatch(wire, state, shownBefore());
  const record = view.valueBefore(key, number);
  const value = toData(fittedPatch(fromData(wire.value), wire.form, record)) as string;
  const save = describedSave({ ...wire, value }, state, record, entry && opened);
  // A server knows which record the device's state has. It needs the time only if the form may show an earlier one.
  const formTime = opened?.changedAt(record) ?? 0;
  const mayHaveEnded = formTime !== entry?.[2] || pending.some((it) => it.operation.kind === 'delete');
  return formTime > 0 && mayHaveEnded ? { ...save, edit: { repeated: [], ...save.edit, formTime } } : save;
}

/** The `edits` of a write. Every patch has one, since a server takes a patch without it for one of an earlier release. */
export function editsOf(parts: readonly Part[], compared: readonly Described[]): PushedWrite['edits'] {
  const edits = parts.map(([, wire], at) => compared[at]?.edit ?? (isPlainPatch(wire) ? { repeated: [] } : null));
  return edits.some((edit) => edit !== null) ? edits : undefined;
}

function describedPatch(wire: WirePatch, state: Fields | undefined, shown: Fields | undefined): Described {
  const patch = fieldsOfText(wire.value);
  const fields = leavesOf(patch);
  const had = digestsOf(fields, () => state);
  const sizes = sizesOf(patch, shown).filter(([pointer]) => pointer !== '' || wire.context?.isUpsert !== true);
  const context = sizes.length > 0 && {
    operation: { ...wire, context: { ...wire.context, sizes: Object.fromEntries(sizes) } },
  };
  const partial = sizes.slice(0, FORM_FIELDS_MAX).map(([pointer]) => pointer);
  return { had, edit: partial.length > 0 ? { repeated: [], partial } : { repeated: [] }, ...context };
}

/** A save that overwrites a change which the form did not show counts as made without it, so that change is listed. */
function describedSave(
  wire: WirePatch,
  state: Fields | undefined,
  record: Uint8Array | undefined,
  opened?: Opened,
): Described {
  const shown = record && fieldsIn(record);
  const patch = fieldsOfText(wire.value);
  const before = opened && fieldsOfText(opened.json);
  // A value that differs from the state is that of the device's own pending write.
  const isOfState = (path: readonly string[]): boolean => digestAt(state, { path }) === digestAt(shown, { path });
  const paths = opened && state && record ? overwrittenSince(opened, patch, record).filter(isOfState) : [];
  const stale = new Set(paths.map((path) => pointerOf(path)));
  const had = digestsOf(leavesOf(patch), ({ path }) => (stale.has(pointerOf(path)) ? before : state));
  return { had, edit: stale.size > 0 ? { repeated: [], isStale: true } : { repeated: [] }, operation: wire };
}

function digestsOf(fields: readonly Field[], documentOf: (field: Field) => Fields | undefined): readonly number[] {
  return fields.length > HAD_FIELDS_MAX ? [] : fields.map((field) => digestAt(documentOf(field), field));
}
