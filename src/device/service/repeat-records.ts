import { bytesOf } from '../../base/byte-codec.js';
import { deviceOfClient } from '../../base/device-id.js';
import { hasField, leavesOf, pointerOf } from '../../base/fields.js';
import type { Listed } from '../../kv/core/conflicts/conflict-index.js';
import {
  type Entry,
  entriesIn,
  hashOfPointer,
  nameOfForm,
  nameOfLoss,
  repeatsKeyOf,
} from '../../kv/core/conflicts/repeats.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import { nameStamp } from '../../kv/core/model/write.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { checkParts } from '../../kv/machine/kv-batch.js';
import { differencesOf, digestAt, editOf } from '../../kv/machine/kv-edits.js';
import { fieldsIn } from '../../kv/machine/kv-fields.js';
import type { Arrival } from './arrival.js';
import { documentOf, type FieldFate, type Written } from './unseen-fields.js';

/* Makes the records that tell the edits of a losing write from the fields that it only repeats (repeats.ts). */

export type Entries = readonly Entry[];
type Part = BatchPart<KvOperation>;

/** A record has the entries of this many writes. The oldest go first. */
const ENTRIES_MAX = 64;
const RECORD_BYTES_MAX = 32 * 1024;
/** It outlasts the conflicts that it explains, which are kept for 30 days after their compaction. */
const RECORD_TTL_MS = 90 * 86_400_000;

/** The entries for the writes of others whose fields a patch overwrites. */
export function entriesOfPatch(applied: readonly Written[], fateOf: (it: Written) => FieldFate): Entries {
  return applied.flatMap((it) => {
    const { repeaters, holder } = fateOf(it);
    const pointers = [pointerOf(it.field.path)];
    const repeats = repeaters.map((write) => [nameStamp(write), pointers] as const);
    // A write of one field can lose only that.
    if (holder === null || leavesOf(kvMachine.fieldsOf(holder.operation)).length < 2) return repeats;
    return [...repeats, [nameOfLoss(holder), repeaters.includes(holder) ? [] : pointers]];
  });
}

/** The entry for a form on an absent record, which is logged with the fields that it repeats. */
export function entriesOfForm({ batch: { client } }: Arrival, form: KvOperation, written: readonly Written[]): Entries {
  const edit = written.filter(({ isRepeat }) => !isRepeat).map(({ field }) => pointerOf(field.path));
  return edit.length === 0 || edit.length === written.length ? [] : [[nameOfForm(client, editOf(form)), edit]];
}

/** The entries for the writes of others that a put overwrites. */
export function entriesOfPut(arrival: Arrival, { key, operation: put }: Part, written: readonly Written[]): Entries {
  const { state, batch } = arrival;
  const unseen = arrival.unseenOn(key);
  const own = documentOf(put, put);
  const repeats = written.flatMap(({ field, had }) =>
    unseen.of(put, field, had).repeaters.map((write) => [nameStamp(write), [pointerOf(field.path)]] as const),
  );

  // A patch that has lost some fields before now loses the others.
  const isUnseen = ({ lost }: Listed): boolean => !batch.saw.seen.includes(lost.stamp) && lost.client !== batch.client;
  const open = state.losses.on(key).filter(isUnseen);
  const patches = open.slice(-ENTRIES_MAX / 2).flatMap((listed) => {
    const fields = leavesOf(editOf(state.losses.operationOf(listed)));
    const lost = fields.filter((it) => !hasField(own, it)).map(({ path }) => pointerOf(path));
    return fields.length < 2 ? [] : [[nameOfLoss(listed.lost.stamp), lost] as const];
  });

  // Outside the fields that the device names, its put has the values of its state.
  const { write, operation } = unseen.lastWhole ?? {};
  const theirs = documentOf(put, operation);
  if (!write || typeof theirs !== 'object') return [...repeats, ...patches];
  const had = new Map(written.map((it) => [pointerOf(it.field.path), it.had]));
  const paths = [...differencesOf(theirs, own), ...written.map(({ field }) => field.path)];
  const edit = paths.filter((path) => digestAt(theirs, { path }) !== had.get(pointerOf(path)));
  return [...repeats, ...patches, [nameOfLoss(write), edit.map((path) => pointerOf(path))]];
}

/**
 * The entries for a put that may be overruled: its edit, with the fields that its device has lost without knowing it. The put
 * repeats those, and takes them over from their conflicts.
 */
export function entriesOfOverruled({ state, batch }: Arrival, put: Part, written: readonly Written[]): Entries {
  const { losses } = state;
  const { client, saw } = batch;
  const isUnheard = ({ lost, winner, rule }: Listed): boolean =>
    rule === 'overwritten' && !(saw.seen.includes(lost.stamp) && winner && saw.seen.includes(winner.stamp));
  const unheard = losses.lostOn(deviceOfClient(client), put.key).filter(isUnheard);
  // The fields that the device names include those of its pending writes.
  const inState = unheard.filter(({ lost }) => saw.seen.includes(lost.stamp));
  const edit = [
    ...written.map(({ field }) => pointerOf(field.path)),
    ...inState.flatMap((it) => losses.inFull(it).conflict.fields ?? []),
  ];
  const patches = unheard.filter((it) => kvMachine.isPatch(losses.operationOf(it)));
  return [
    ...patches.slice(-ENTRIES_MAX / 2).map(({ lost }) => [nameStamp(lost.stamp), edit] as const),
    [nameOfForm(client, documentOf(put.operation, put.operation)), edit],
  ];
}

/**
 * The further parts of a batch that update its writer's records of repeated fields (repeats.ts). A record that would exceed a
 * limit is left out, and its conflicts then name all fields that differ.
 */
export function recordParts(
  { state, now, batch }: Arrival,
  verdicts: readonly (Part & { readonly repeats?: Entries })[],
): readonly Part[] {
  const parts: Part[] = [];
  for (const { key: subject, repeats = [] } of verdicts) {
    if (repeats.length === 0 || state.utc(now) === null) continue;
    const key = repeatsKeyOf(subject, batch.client);
    const found = state.find(key, now);
    const entries = new Map(found ? entriesIn(fieldsIn(found.value)) : []);

    const before = textOf(entries);
    for (const [name, pointers] of repeats)
      entries.set(name, [...(entries.get(name) ?? []), ...pointers.map(hashOfPointer)]);
    const text = textOf(entries);
    const part = { key, operation: { kind: 'put', value: bytesOf(text), ttlMs: RECORD_TTL_MS } } as const;
    const fits = part.operation.value.length <= RECORD_BYTES_MAX && checkParts([...verdicts, ...parts, part]) === null;
    if (text !== before && fits) parts.push(part);
  }
  return parts;
}

function textOf(entries: ReadonlyMap<string, readonly string[]>): string {
  const latest = [...entries].slice(-ENTRIES_MAX);
  const sets = latest.map(([name, pointers]) => [name, Object.fromEntries(pointers.map((it) => [it, 1]))]);
  return JSON.stringify(Object.fromEntries(sets));
}
