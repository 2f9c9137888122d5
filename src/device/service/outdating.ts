import { bytesOf, isBytes, sameBytes, textOf } from '../../base/byte-codec.js';
import { type Field, type Fields, hasField, leavesOf, pointerOf, valueAt } from '../../base/fields.js';
import { isRefused } from '../../base/outcome.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import type { Write } from '../../kv/core/model/write.js';
import { objectIn, patchBetween, patchWith, withFieldsOf } from '../../kv/machine/json-fields.js';
import { jsonIn } from '../../kv/machine/json-text.js';
import { checkOperation, type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { checkParts } from '../../kv/machine/kv-batch.js';
import { dismissed } from '../../kv/machine/kv-conflicts.js';
import { digestAt, documentFor, editOf, NO_PARENT } from '../../kv/machine/kv-edits.js';
import { outdated } from '../../kv/machine/kv-outdated.js';
import type { PartEdit } from '../protocol/messages.js';
import type { Arrival } from './arrival.js';
import { entriesForPeers } from './cut-off-records.js';
import { type Entries, entriesOfForm, entriesOfOverruled, entriesOfPatch, entriesOfPut } from './repeat-records.js';
import { documentOf, type FieldFate, type Written } from './unseen-fields.js';

/*
 * The edit of a write is the set of fields in which it differs from what its device showed. A patch applies only its edit,
 * and no field of that may undo a write that was made later. No operation revives a value that has expired since it was
 * made. The accepting server decides this once, from the writes that it has.
 */

type Part = BatchPart<KvOperation>;
type Merge = Extract<KvOperation, { kind: 'merge' }>;
type Put = Extract<KvOperation, { kind: 'put' }>;

/** What becomes of one part of a write. */
export interface Verdict extends Part {
  /** The operation as the validation hook must see it. Some fields of a valid patch may be invalid without the others. */
  readonly validated: KvOperation;
  /** The entries to record for the key (repeats.ts). */
  readonly repeats?: Entries;
  /** The put or delete whose removal of a field the operation undoes. */
  readonly revives?: Write<KvOperation> | undefined;
}

/** Returns the parts of the batch, each with only what is left of its operation. */
export function verdictsOn(arrival: Arrival): readonly Verdict[] {
  const verdicts = arrival.batch.parts.map(asMade);
  for (const [at, part] of arrival.batch.parts.entries()) {
    const verdict = verdictOn(arrival, part, arrival.had?.[at] ?? [], arrival.edits?.[at] ?? null);
    // A replacement may also hold the original, and peers would refuse a write that exceeds a limit.
    const excess = (): unknown =>
      checkOperation(verdict.operation) ?? (verdicts.length === 1 ? null : checkParts(verdicts.with(at, verdict)));
    if (verdict.operation === part.operation || excess() === null) verdicts[at] = verdict;
  }
  return verdicts.map((verdict, at) => {
    const entries = entriesForPeers(arrival, arrival.batch.parts[at] as Part, at);
    return entries.length === 0 ? verdict : { ...verdict, repeats: [...(verdict.repeats ?? []), ...entries] };
  });
}

function asMade({ key, operation }: Part): Verdict {
  return { key, operation, validated: operation };
}

function verdictOn(arrival: Arrival, part: Part, had: readonly number[], edit: PartEdit | null): Verdict {
  const { state, now, batch, madeMs } = arrival;
  const { key, operation } = part;
  const isTimed = batch.saw.isTimed === true;
  if (operation.kind === 'put' && edit?.paths !== undefined) return verdictOnPut(arrival, key, operation, had, edit);
  if (kvMachine.isBlind(operation) || dismissed(operation) !== null) return asMade(part);

  const fields = leavesOf(editOf(operation));
  if (isTimed && madeMs !== null && state.unseen.hasExpiredSince(key, madeMs, now)) {
    // It has expired with the value. But a condition or a procedure may have failed, which its writer must learn.
    const mayHaveFailed = operation.kind === 'putIfAbsent' || (operation.kind === 'merge' && fields.length === 0);
    return { ...asMade(part), operation: outdated(operation, { isLoss: mayHaveFailed }) };
  }
  if (fields.length === 0) return asMade(part);

  const isContested = arrival.unseenOn(key).madeByOthers.length > 0;
  if (!isContested && !edit?.repeated.length) return asMade(part);
  const digests = had.length === fields.length ? had : digestsAtServer(arrival, part, fields);
  // A device of an earlier release does not say what it showed. Unless its pending writes changed a field, that was its state.
  const repeatsState = (field: Field, had: number | undefined): boolean =>
    digestAt(editOf(operation), field) === had && !arrival.unseenOn(key).of(operation, field, had).isChangedByDevice;
  const repeated = new Set(edit?.repeated);
  const written = fields.map((field, at): Written => {
    const isRepeat = edit === null && operation.kind === 'merge' ? repeatsState(field, digests[at]) : repeated.has(at);
    return { field, had: digests[at], isRepeat };
  });
  return verdictOnEdit(arrival, part, written);
}

/** Judges a patch or set change field by field. */
function verdictOnEdit(arrival: Arrival, part: Part, written: readonly Written[]): Verdict {
  const { key, operation } = part;
  const made = madeOn(arrival, key);
  const saw = arrival.batch.saw.times.get(key) ?? 0;
  const fates = new Map(written.map((it) => [it, arrival.unseenOn(key).of(operation, it.field, it.had)]));
  const fateOf = (it: Written): FieldFate => fates.get(it) as FieldFate;
  // The device's put may lose as a whole, and its draft must not stand in its place.
  const isLate = arrival.unseenOn(key).lastMadeByOthers > made;
  const final = isLate ? documentOf(operation, arrival.finalPutOn(key)) : undefined;
  const isDraft = ({ field }: Written): boolean => final !== undefined && !hasField(final, field);
  const isContested = (it: Written): boolean => isDraft(it) || fateOf(it).changedAt > made;
  const effectsOf = (applied: readonly Written[]): Pick<Verdict, 'repeats' | 'revives'> => {
    if (operation.kind !== 'merge') return {};
    const hadRecord = (it: Written): boolean => saw > 0 || (it.had ?? NO_PARENT) !== NO_PARENT;
    const revives = applied.flatMap(
      (it) => (it.field.value !== 'null' && hadRecord(it) && fateOf(it).removal) || [],
    )[0];
    return { repeats: entriesOfPatch(applied, fateOf), revives };
  };
  if (!written.some((it) => it.isRepeat || isContested(it))) return { ...asMade(part), ...effectsOf(written) };

  const found = valueOn(arrival, key);
  if (found === undefined) return asMade(part);
  const current = found && documentFor(operation, found.value, () => found.value);
  const isForm = written.some((it) => it.isRepeat && it.field.value !== 'null');
  const edit = written.filter(
    (it) => !it.isRepeat || (current !== null && fateOf(it).changedAt === 0 && isStillDue(it, current, isForm)),
  );
  const form = current === null ? { repeats: entriesOfForm(arrival.batch, operation, written) } : {};
  if (isExpected(operation, found?.value) || (edit.length > 0 && !editsValue(operation, found?.value)))
    return { ...asMade(part), ...form };
  const losing = new Set(edit.filter((it) => isContested(it) && (current === null || !hasField(current, it.field))));
  const applied = edit.filter((it) => !losing.has(it));
  const isLoss = [...losing].some((it) => !isDraft(it));
  if (operation.kind !== 'merge')
    return losing.size === 0 ? asMade(part) : { ...asMade(part), operation: outdated(operation, { isLoss }) };

  // A form that brings back a deleted record, or that is restored later, needs all its fields.
  const isWhole = current === null && edit.length > 0;
  const original = isWhole ? operation : patchOf(operation, edit);
  const rest = applied.length === 0 ? undefined : patchOf(operation, applied);
  const isIntact = losing.size === 0 && edit.length > 0;
  const inEffect = written.filter((it) => !edit.includes(it) && current !== null && hasField(current, it.field));
  return {
    key,
    operation: isIntact ? original : outdated(original, { rest: rest && (textOf(rest.value) ?? ''), isLoss }),
    validated: rest === undefined || (isWhole && isIntact) ? operation : patchOf(operation, [...applied, ...inEffect]),
    ...effectsOf(applied),
    ...form,
  };
}

/**
 * True if a repeated field must be applied all the same. Either it repeats a pending write of its device that has not taken
 * effect, and nobody has changed it since the device's state. Or it removes a null that a put has stored, which a form does
 * not mean to.
 */
function isStillDue({ field, had }: Written, current: Fields, isForm: boolean): boolean {
  return hasField(current, field) ? !isForm && valueAt(current, field) === 'null' : digestAt(current, field) === had;
}

/**
 * A put replaces the whole value, or is overruled as a whole. But a write that was made during its upload may be a reaction
 * to the device's earlier writes, and would have followed the put on a faster link. The put then applies its edit beside it.
 */
function verdictOnPut(
  arrival: Arrival,
  key: string,
  put: Put,
  had: readonly number[],
  { paths = [], repeated }: PartEdit,
): Verdict {
  const part = { key, operation: put };
  const unseen = arrival.unseenOn(key);
  if (unseen.madeByOthers.length === 0 || had.length !== paths.length) return asMade(part);
  const document = documentOf(put, put);
  const written = paths.map((path, at): Written => {
    return {
      field: { path, value: valueAt(document, { path }) ?? 'null' },
      had: had[at],
      isRepeat: repeated.includes(at),
    };
  });
  const made = madeOn(arrival, key);
  const later = unseen.madeByOthers.filter((it) => it > made);
  const subject = { losses: arrival.state.losses, batch: arrival.batch, key, put, written };
  if (later.length === 0) return { ...asMade(part), repeats: entriesOfPut(subject, unseen) };

  const since = Math.min(
    ...[arrival.uploadingSince, unseen.acceptedOwn.find((it) => it > made) ?? 0].filter((it) => it > made),
  );
  const isOvertaken = unseen.acceptedOwn.length > 0 && later.every((it) => it > since);
  const beside = isOvertaken && put.ttlMs === undefined ? besideReaction(arrival, key, put, written) : null;
  // Only the last of several overruled puts is a conflict.
  const isFinal = arrival.finalPutOn(key) === undefined;
  return beside ?? { ...asMade(part), repeats: isFinal ? entriesOfOverruled(subject) : [] };
}

/** The edit of a put as a patch of the current value; null if no patch can express it. */
function besideReaction(arrival: Arrival, key: string, put: Put, written: readonly Written[]): Verdict | null {
  const found = valueOn(arrival, key);
  const current = objectIn(found?.value);
  const own = objectIn(put.value);
  if (!found || current === undefined || own === undefined) return null;
  const document = documentFor(put, found.value, () => found.value);
  const edit = written.filter((it) => !it.isRepeat || digestAt(document, it.field) === it.had);
  const pointers = edit.map(({ field }) => pointerOf(field.path));
  const json = patchBetween(current, withFieldsOf(current, own, pointers) ?? '{}');
  if (json === undefined) return null;

  const operation: Merge = {
    kind: 'merge',
    procedure: 'json-merge-patch-existing@1',
    value: bytesOf(json),
    expects: null,
  };
  const digests = new Map(edit.map(({ field, had }) => [pointerOf(field.path), had]));
  const fields = leavesOf(editOf(operation)).map((field): Written => {
    return { field, had: digests.get(pointerOf(field.path)), isRepeat: field.path.length === 0 };
  });
  const verdict = verdictOnEdit({ ...arrival, finalPutOn: () => undefined }, { key, operation }, fields);
  // The hook expects a put from this application.
  const result = kvMachine.begin(found.value);
  result.apply(verdict.operation, 0);
  return { ...verdict, validated: { kind: 'put', value: result.value() ?? found.value } };
}

/** The accept time at which the write was made. Without a clock, no other write counts as later. */
function madeOn({ state, batch }: Arrival, key: string): number {
  return batch.saw.isTimed === true ? state.unseen.madeAt(batch, key) : Number.POSITIVE_INFINITY;
}

/** Null if the key is absent, and undefined if the replica cannot compute its value. */
function valueOn({ state, now }: Arrival, key: string): { readonly value: Uint8Array } | null | undefined {
  const found = state.read(key, state.entryOf(key), now);
  return found !== null && isRefused(found) ? undefined : found;
}

/** The patch with only these fields. */
function patchOf(patch: Merge, kept: readonly Written[]): Merge {
  if (kept.length === leavesOf(editOf(patch)).length) return patch;
  const pointers = new Set(kept.map(({ field }) => pointerOf(field.path)));
  const json = patchWith((it) => pointers.has(it), jsonIn(textOf(patch.value) ?? '')?.json ?? '{}');
  return { kind: 'merge', procedure: patch.procedure, value: bytesOf(json ?? '{}'), expects: null };
}

/** True if a merge expects this very value, and so replaces it. */
function isExpected(edit: KvOperation, value: Uint8Array | undefined): boolean {
  return edit.kind === 'merge' && isBytes(edit.expects) && sameBytes(value, edit.expects);
}

/** False if a patch that does not create its key, or a set change, has no effect anyway. */
function editsValue(edit: KvOperation, value: Uint8Array | undefined): boolean {
  if (edit.kind !== 'merge') return kvMachine.begin(value).apply(edit, 0);
  const folding = kvMachine.begin(value);
  return folding.apply({ exact: true, ...edit }, 0) || folding.isMet({ exact: true, ...edit }, 0);
}

/** A device of an earlier release sends no digests. The server may still know the value that it had. */
function digestsAtServer({ state, batch }: Arrival, { key, operation }: Part, fields: readonly Field[]): number[] {
  const document = documentOf(operation, state.unseen.valueAt(key, batch.saw.times.get(key) ?? 0));
  return document === undefined ? [] : fields.map((field) => digestAt(document, field));
}
