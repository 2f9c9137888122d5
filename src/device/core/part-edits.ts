import { type Fields, hasField, leavesOf } from '../../base/fields.js';
import { differencesOf, digestAt, documentFor, editOf } from '../../kv/machine/kv-edits.js';
import { fieldsIn } from '../../kv/machine/kv-fields.js';
import { HAD_FIELDS_MAX } from '../protocol/limits.js';
import type { PartEdit } from '../protocol/messages.js';
import { fromData, fromWire } from '../protocol/values.js';
import { isLoaded } from './meta.js';
import type { PendingPart } from './pending-keys.js';
import type { Store } from './store.js';
import type { View } from './view.js';

/** See `had` and `edits` of `PushedWrite`. */
export interface Described {
  readonly had: readonly number[];
  readonly edit: PartEdit | null;
}

const UNKNOWN: Described = { had: [], edit: null };

/** Compares a put, patch or set change with the device's state, and with what the device showed. It runs within a read. */
export function described(store: Store, view: View, key: string, part: PendingPart): Described {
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

  const fields = leavesOf(editOf(operation));
  const had = fields.length > HAD_FIELDS_MAX ? [] : fields.map((field) => digestAt(state, field));
  if (operation.kind !== 'merge' || fields.length === 0 || operation.expects !== null || operation.reads)
    return { had, edit: null };
  const shown = shownBefore();
  const repeated = typeof shown === 'object' ? fields.flatMap((field, at) => (hasField(shown, field) ? at : [])) : [];
  return { had, edit: { repeated } };
}
