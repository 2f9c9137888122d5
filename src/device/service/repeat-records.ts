import { bytesOf } from '../../base/byte-codec.js';
import { deviceOfClient } from '../../base/device-id.js';
import { hasField, leavesOf, pointerOf } from '../../base/fields.js';
import { isRefused } from '../../base/outcome.js';
import {
  ADDED,
  entriesIn,
  hashOfPointer,
  nameOfForm,
  nameOfLoss,
  repeatsKeyOf,
} from '../../kv/core/conflicts/repeats.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import { nameStamp } from '../../kv/core/model/write.js';
import type { DeviceBatch } from '../../kv/core/reads/unseen-changes.js';
import type { Claimed } from '../../kv/feed/feed.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { checkParts } from '../../kv/machine/kv-batch.js';
import { differencesOf, digestAt, editOf } from '../../kv/machine/kv-edits.js';
import { fieldsIn } from '../../kv/machine/kv-fields.js';
import { documentOf, type FieldFate, type UnseenFields, type Written } from './unseen-fields.js';

/* Makes the records that tell the edits of a losing write from the fields that it only repeats (repeats.ts). */

/** An entry that `replaces` another takes over its fields, and is omitted if the record lacks that one. */
export type Entries = readonly (readonly [name: string, pointers: readonly string[], replaces?: string])[];
type Part = BatchPart<KvOperation>;

/** A device's put that meets writes which the device had not seen. */
interface Subject {
  readonly losses: Claimed['losses'];
  readonly batch: DeviceBatch<KvOperation>;
  readonly key: string;
  readonly put: KvOperation;
  readonly written: readonly Written[];
}

/** A record has the entries of this many writes. The oldest go first. */
const ENTRIES_MAX = 64;
const ADDED_MAX = 256;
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
export function entriesOfForm(
  { client }: DeviceBatch<KvOperation>,
  form: KvOperation,
  written: readonly Written[],
): Entries {
  const edit = written.filter(({ isRepeat }) => !isRepeat).map(({ field }) => pointerOf(field.path));
  return edit.length === 0 || edit.length === written.length ? [] : [[nameOfForm(client, editOf(form)), edit]];
}

/** The entries for the writes of others that a put overwrites. */
export function entriesOfPut({ losses, batch, key, put, written }: Subject, unseen: UnseenFields): Entries {
  const own = documentOf(put, put);
  const repeats = written.flatMap(({ field, had }) =>
    unseen.of(put, field, had).repeaters.map((write) => [nameStamp(write), [pointerOf(field.path)]] as const),
  );

  // A patch that has lost some fields before now loses the others.
  const open = losses
    .on(key)
    .filter(({ lost }) => !batch.saw.seen.includes(lost.stamp) && lost.client !== batch.client);
  const patches = open.slice(-ENTRIES_MAX / 2).flatMap((listed) => {
    const fields = leavesOf(editOf(losses.operationOf(listed)));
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
export function entriesOfOverruled({ losses, batch: { client, saw }, key, put, written }: Subject): Entries {
  const unheard = losses
    .lostOn(deviceOfClient(client), key)
    .filter(
      ({ lost, winner, rule }) =>
        rule === 'overwritten' && !(saw.seen.includes(lost.stamp) && winner && saw.seen.includes(winner.stamp)),
    );
  // The fields that the device names include those of its pending writes.
  const inState = unheard.filter(({ lost }) => saw.seen.includes(lost.stamp));
  const edit = [
    ...written.map(({ field }) => pointerOf(field.path)),
    ...inState.flatMap((it) => losses.inFull(it).conflict.fields ?? []),
  ];
  const patches = unheard.filter((it) => kvMachine.isPatch(losses.operationOf(it)));
  return [
    ...patches.slice(-ENTRIES_MAX / 2).map(({ lost }) => [nameStamp(lost.stamp), edit] as const),
    [nameOfForm(client, documentOf(put, put)), edit],
  ];
}

/**
 * The further parts of a batch that update its writer's records of repeated fields (repeats.ts). A record that would exceed a
 * limit is left out, and its conflicts then name all fields that differ.
 */
export function recordParts(
  { state, now, batch }: { readonly state: Claimed; readonly now: number; readonly batch: DeviceBatch<KvOperation> },
  verdicts: readonly (Part & { readonly repeats?: Entries })[],
): readonly Part[] {
  const parts: Part[] = [];
  for (const { key: subject, repeats = [] } of verdicts) {
    if (repeats.length === 0 || state.utc(now) === null) continue;
    const key = repeatsKeyOf(subject, batch.client);
    const found = state.read(key, state.entryOf(key), now);
    const entries = new Map(found === null || isRefused(found) ? [] : entriesIn(fieldsIn(found.value)));

    const before = textOf(entries);
    for (const [name, pointers, replaces] of repeats) {
      const taken = replaces === undefined ? [] : entries.get(replaces);
      if (taken === undefined) continue;
      if (replaces !== undefined) entries.delete(replaces);
      const all = [...(entries.get(name) ?? []), ...taken, ...pointers.map(hashOfPointer)];
      entries.set(name, name === ADDED ? all.slice(-ADDED_MAX) : all);
    }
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
