import { bytesOf, isBytes, sameBytes, textOf } from '../../base/byte-codec.js';
import { type Field, type Fields, hasField, leavesOf, pointerOf, valueAt } from '../../base/fields.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import { jsonOf } from '../../kv/machine/json-bytes.js';
import { objectIn, patchBetween, patchWith, withFieldsOf } from '../../kv/machine/json-fields.js';
import { type Form, fittedPatch } from '../../kv/machine/json-forms.js';
import { checkOperation, type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { checkParts } from '../../kv/machine/kv-batch.js';
import { dismissed, needsRecord, PATCH_EXISTING } from '../../kv/machine/kv-conflicts.js';
import { digestAt, documentFor, editOf, NO_PARENT } from '../../kv/machine/kv-edits.js';
import { fitOfForm } from '../../kv/machine/kv-fitting.js';
import { outdated } from '../../kv/machine/kv-outdated.js';
import type { PartEdit } from '../protocol/messages.js';
import type { Arrival } from './arrival.js';
import { fieldsByUse } from './field-outcomes.js';
import { entriesOfForm, entriesOfOverruled, entriesOfPatch, entriesOfPut } from './repeat-records.js';
import { inItsPlace, laterThan } from './replaying.js';
import { documentOf, type FieldFate, type Written } from './unseen-fields.js';
import type { Verdict } from './verdict.js';

/*
 * A patch writes every field that it names, unless that would undo a write that was made later or make a fragment
 * (field-outcomes.ts). Any other operation loses to a put or delete that was made later, and none revives a value that has
 * expired since it was made. The accepting server decides this once, from the writes that it has.
 */

type Part = BatchPart<KvOperation>;
type Merge = Extract<KvOperation, { kind: 'merge' }>;
type Put = Extract<KvOperation, { kind: 'put' }>;

/** Returns the parts of the batch, each with only what is left of its operation. */
export function verdictsOn(arrival: Arrival): readonly Verdict[] {
  const verdicts = arrival.batch.parts.map(asMade);
  for (const [at, part] of arrival.batch.parts.entries()) {
    const verdict = verdictOn(arrival, part, at);
    // A replacement may also hold the original or a form, and peers would refuse a write that exceeds a limit.
    const fits = (it: Verdict): boolean =>
      it.operation === part.operation ||
      (checkOperation(it.operation) ?? (verdicts.length === 1 ? null : checkParts(verdicts.with(at, it)))) === null;
    verdicts[at] =
      [guarded(verdict, arrival.forms[at], arrival.edits?.[at]?.partial), verdict].find(fits) ?? asMade(part);
  }
  return verdicts.map((verdict, at) => withFormTime(verdict, arrival.edits?.[at]?.formTime));
}

function withFormTime(verdict: Verdict, formTime: number | undefined): Verdict {
  const { operation } = verdict;
  return formTime && operation.kind === 'merge' ? { ...verdict, operation: { ...operation, formTime } } : verdict;
}

/** Keeps a patch from making a fragment if an earlier removal has yet to reach this server. */
function guarded(verdict: Verdict, form: Form | undefined, partial: readonly string[] = []): Verdict {
  const { operation } = verdict;
  if (operation.kind !== 'merge' || !kvMachine.isPatch(operation) || operation.value.length === 0) return verdict;
  const nested = partial.filter((it) => it !== '');
  const fit = form ? fitOfForm(operation.value, form) : nested.length > 0 && { partial: nested };
  const procedure = partial.includes('') ? PATCH_EXISTING : operation.procedure;
  if (!fit && procedure === operation.procedure) return verdict;
  return { ...verdict, operation: { ...operation, procedure, ...(fit && { fit }) } };
}

function asMade({ key, operation }: Part): Verdict {
  return { key, operation, validated: operation };
}

function verdictOn(arrival: Arrival, part: Part, at: number): Verdict {
  const { state, now, batch, madeMs } = arrival;
  const { key, operation } = part;
  const had = arrival.had?.[at] ?? [];
  const edit = arrival.edits?.[at] ?? null;
  const form = arrival.forms[at];
  if (kvMachine.isBlind(operation)) {
    const verdict =
      operation.kind === 'put' && edit?.paths ? verdictOnPut(arrival, key, operation, had, edit) : asMade(part);
    if (verdict.operation !== operation) return verdict;
    return (
      (operation.kind === 'put' && belowPatches(arrival, key, operation, had, edit)) || inItsPlace(arrival, verdict)
    );
  }
  if (dismissed(operation) !== null) return asMade(part);

  const fields = leavesOf(editOf(operation));
  const isTimed = batch.saw.isTimed === true && madeMs !== null;
  if (isTimed && state.unseen.hasExpiredSince(key, { made: madeOn(arrival, key), madeMs }, now)) {
    // It has expired with the value. But a condition or a procedure may have failed, which its writer must learn.
    const mayHaveFailed = operation.kind === 'putIfAbsent' || (operation.kind === 'merge' && fields.length === 0);
    return { ...asMade(part), operation: outdated(operation, { isLoss: mayHaveFailed }) };
  }
  if (isTimed && !kvMachine.isPatch(operation) && state.later.isReplacedSince(batch, key)) {
    const isLoss = !kvMachine.begin(state.find(key, now)?.value).isMet(operation, 0);
    return { ...asMade(part), operation: outdated(operation, { isLoss }) };
  }
  if (fields.length === 0) return inItsPlace(arrival, asMade(part));
  if (arrival.unseenOn(key).madeByOthers.length === 0 && !edit?.repeated.length && !form) return asMade(part);

  const known = had.length === fields.length ? undefined : stateOf(arrival, part);
  const digests = known === undefined ? had : fields.map((field) => digestAt(known, field));
  const repeated = new Set(repeatedIn(arrival, part, edit, digests));
  const written = fields.map((field, at): Written => ({ field, had: digests[at], isRepeat: repeated.has(at) }));
  if (form === undefined || operation.kind !== 'merge')
    return verdictOnEdit(arrival, part, written, { partial: edit?.partial });

  const fitted = {
    ...operation,
    value: fittedPatch(operation.value, form, arrival.state.find(key, arrival.now)?.value),
  };
  return verdictOnEdit(arrival, { key, operation: fitted }, writtenBy(fitted, written), { saved: form });
}

/**
 * The positions of the fields that a patch from the outbox of an earlier release only repeats. There, a patch that named every
 * field was a whole form, and meant only its differences. This release gives each patch an `edit` without repeats.
 */
function repeatedIn(arrival: Arrival, part: Part, edit: PartEdit | null, had: readonly number[]): readonly number[] {
  const { key, operation } = part;
  if (operation.kind !== 'merge' || edit?.isWholeForm || edit?.repeated.length === 0) return edit?.repeated ?? [];

  // Release 0.7.0 names the repeated fields of any patch, and earlier releases do not say what their device showed.
  const patch = editOf(operation);
  const inState = (field: Field, at: number): boolean =>
    digestAt(patch, field) === had[at] && !arrival.unseenOn(key).of(operation, field, had[at]).isChangedByDevice;
  const repeated = edit?.repeated ?? leavesOf(patch).flatMap((field, at) => (inState(field, at) ? at : []));
  const record = (): Fields | undefined => stateOf(arrival, part) ?? documentOn(arrival, part) ?? undefined;
  return repeated.length > 0 && namesAll(patch, record()) ? repeated : [];
}

function namesAll(patch: Fields | undefined, record: Fields | undefined): boolean {
  if (typeof patch === 'string' || typeof record !== 'object') return patch !== undefined;
  return [...record].every(([name, member]) => namesAll(patch?.get(name), member));
}

/** What a patch stands for. */
interface Origin {
  /** The form that it saves. */
  readonly saved?: Form;
  /** See `PartEdit`. */
  readonly partial?: readonly string[] | undefined;
  /** True if it is the edit of a put, which is meant for whichever record there is. */
  readonly isPut?: boolean;
}

/** Judges a patch or set change field by field. */
function verdictOnEdit(
  arrival: Arrival,
  part: Part,
  written: readonly Written[],
  { saved, partial = [], isPut = false }: Origin = {},
): Verdict {
  const { key, operation } = part;
  const unseen = arrival.unseenOn(key);
  const made = madeOn(arrival, key);
  const saw = arrival.batch.saw.times.get(key) ?? 0;
  const end = operation.kind === 'merge' && !isPut ? unseen.endAfter(saw) : null;
  // A patch that names all fields of its record, and was made after that ended, is meant for whichever record there is.
  const cannotCreate = partial.includes('') || needsRecord(operation);
  const hasEnded = end !== null && (end > made || (saw > 0 && cannotCreate));
  const fates = new Map(written.map((it) => [it, unseen.of(operation, it.field, it.had)]));
  const fateOf = (it: Written): FieldFate => fates.get(it) as FieldFate;
  const final = unseen.lastMadeByOthers > made ? documentOf(operation, arrival.finalPutOn(key)) : undefined;
  const isDraft = ({ field }: Written): boolean => final !== undefined && !hasField(final, field);
  const effectsOf = (applied: readonly Written[]): Pick<Verdict, 'repeats' | 'revives'> => {
    if (operation.kind !== 'merge') return {};
    const mayRevive = ({ field, had = NO_PARENT }: Written): boolean =>
      field.value !== 'null' && (saw > 0 || had !== NO_PARENT);
    const [revives] = applied.filter(mayRevive).flatMap((it) => fateOf(it).removal ?? []);
    return { repeats: entriesOfPatch(applied, fateOf), revives };
  };
  // Most writes apply as they are, and the value need not be computed for them.
  const isInDoubt = (it: Written): boolean => it.isRepeat || isDraft(it) || fateOf(it).changedAt > made;
  if (!hasEnded && partial.every((it) => it === '') && !written.some(isInDoubt))
    return { ...asMade(part), ...effectsOf(written) };

  const current = documentOn(arrival, part);
  if (current === undefined) return asMade(part);
  const isForm = saved !== undefined || written.some((it) => it.isRepeat);
  const fieldsThatAre = fieldsByUse(written, {
    current,
    made,
    whole: saved?.whole ?? [],
    partial,
    hasEnded,
    isForm,
    fateOf,
    isDraft,
  });
  const logged = fieldsThatAre('logged');
  const applied = fieldsThatAre('applied');
  const form = current === null ? { repeats: entriesOfForm(arrival, operation, written) } : {};
  const value = arrival.state.find(key, arrival.now)?.value;
  if (isExpected(operation, value) || (logged.length > 0 && !editsValue(operation, value)))
    return { ...asMade(part), ...form };

  const isIntact = applied.length > 0 && applied.length === logged.length;
  const isLoss = fieldsThatAre('listed').length > 0;
  if (operation.kind !== 'merge')
    return isIntact ? asMade(part) : { ...asMade(part), operation: outdated(operation, { isLoss }) };

  // The differences of a form must not create its record, if a delete turns out to precede them.
  const original =
    logged.length === written.length ? operation : { ...patchOf(operation, logged), procedure: PATCH_EXISTING };
  const rest = applied.length === 0 ? undefined : (textOf(patchOf(operation, applied).value) ?? '');
  return {
    key,
    operation: isIntact ? original : outdated(original, { rest, isLoss }),
    validated: rest === undefined ? operation : patchOf(operation, fieldsThatAre('validated')),
    ...effectsOf(applied),
    ...form,
  };
}

/** The fields of a patch that the server has made. They keep the digests that the device has sent for those `known`. */
function writtenBy(patch: Merge, known: readonly Written[]): readonly Written[] {
  const digests = new Map(known.map(({ field, had }) => [pointerOf(field.path), had]));
  return leavesOf(editOf(patch)).map((field) => {
    return { field, had: digests.get(pointerOf(field.path)), isRepeat: field.path.length === 0 };
  });
}

/**
 * A put replaces the whole value, or is overruled by a later put as a whole. But a write that was made during its upload
 * may be a reaction to the device's earlier writes, and would have followed the put on a faster link. The put then applies its
 * edit beside it.
 */
function verdictOnPut(arrival: Arrival, key: string, put: Put, had: readonly number[], edit: PartEdit): Verdict {
  const { paths = [], repeated } = edit;
  const part = { key, operation: put };
  const unseen = arrival.unseenOn(key);
  if (unseen.madeByOthers.length === 0 || had.length !== paths.length) return asMade(part);
  const document = documentOf(put, put);
  const fields = paths.map((path) => ({ path, value: valueAt(document, { path }) ?? 'null' }));
  const written = fields.map((field, at): Written => ({ field, had: had[at], isRepeat: repeated.includes(at) }));
  const made = madeOn(arrival, key);
  const later = unseen.madeByOthers.filter((it) => it > made);
  if (later.length === 0) return { ...asMade(part), repeats: entriesOfPut(arrival, part, written) };

  const starts = [arrival.uploadingSince, unseen.acceptedOwn.find((it) => it > made) ?? 0];
  const since = Math.min(...starts.filter((it) => it > made));
  const isOvertaken = unseen.acceptedOwn.length > 0 && later.every((it) => it > since);
  const beside = isOvertaken && put.ttlMs === undefined ? besideReaction(arrival, key, put, written) : null;
  // Only the last of several overruled puts is a conflict.
  const isFinal = arrival.finalPutOn(key) === undefined;
  return beside ?? { ...asMade(part), repeats: isFinal ? entriesOfOverruled(arrival, part, written) : [] };
}

/** The edit of a put as a patch of the current value; null if no patch can express it. */
function besideReaction(arrival: Arrival, key: string, put: Put, written: readonly Written[]): Verdict | null {
  const value = arrival.state.find(key, arrival.now)?.value;
  if (value === undefined) return null;
  const document = documentFor(put, value, () => value);
  const edit = written.filter((it) => !it.isRepeat || digestAt(document, it.field) === it.had);
  return asPatch(arrival, { key, operation: put }, edit, value);
}

/**
 * A put that only patches have followed, as the patch that gives the result of all of them. An edit of the put that one of them
 * has changed is outdated like that of any patch. Null if other writes have followed, or no patch can express it.
 */
function belowPatches(
  arrival: Arrival,
  key: string,
  put: Put,
  had: readonly number[],
  edit: PartEdit | null,
): Verdict | null {
  const later = put.ttlMs === undefined && kvMachine.isRecord(put) ? laterThan(arrival, key) : [];
  if (later.length === 0 || !later.every(({ operation }) => kvMachine.isPatch(operation))) return null;
  const result = arrival.state.later.replay(put, 0, later)?.value;
  // A patch would keep the time to live that the put ends.
  if (result === undefined || arrival.state.find(key, arrival.now)?.expiresAt !== null) return null;

  const own = documentOf(put, put);
  const fields = edit?.paths?.map((path) => ({ path, value: valueAt(own, { path }) ?? 'null' })) ?? leavesOf(own);
  const written = fields.map((field, at): Written => ({ field, had: had[at], isRepeat: false }));
  return asPatch(arrival, { key, operation: put }, written, result);
}

/** Judges the patch that turns the current value into `others`, with the put's own values in the fields of its `edit`. */
function asPatch(
  arrival: Arrival,
  { key, operation: put }: Part & { readonly operation: Put },
  edit: readonly Written[],
  others: Uint8Array,
): Verdict | null {
  const found = arrival.state.find(key, arrival.now)?.value;
  const [current, own, rest] = [found, put.value, others].map(objectIn);
  if (current === undefined || own === undefined || rest === undefined) return null;
  const pointers = edit.map(({ field }) => pointerOf(field.path));
  const json = patchBetween(current, withFieldsOf(rest, own, pointers) ?? '{}');
  if (json === undefined) return null;

  const operation: Merge = { kind: 'merge', procedure: PATCH_EXISTING, value: bytesOf(json), expects: null };
  const fields = writtenBy(operation, edit);
  const verdict = verdictOnEdit({ ...arrival, finalPutOn: () => undefined }, { key, operation }, fields, {
    isPut: true,
  });
  // The hook expects a put from this application.
  const result = kvMachine.begin(found);
  result.apply(verdict.operation, 0);
  return { ...verdict, validated: { kind: 'put', value: result.value() ?? put.value } };
}

/** The accept time at which the write was made. Without a clock, no other write counts as later. */
function madeOn({ state, batch }: Arrival, key: string): number {
  return batch.saw.isTimed === true ? state.unseen.madeAt(batch, key) : Number.POSITIVE_INFINITY;
}

/** The fields of the value as an edit reads them. Null if the key is absent, and undefined if its value is unknown. */
function documentOn(arrival: Arrival, { key, operation }: Part): Fields | null | undefined {
  const found = arrival.state.find(key, arrival.now);
  return found && documentFor(operation, found.value, () => found.value);
}

/** The patch with only these fields. */
function patchOf(patch: Merge, kept: readonly Written[]): Merge {
  if (kept.length === leavesOf(editOf(patch)).length) return patch;
  const pointers = new Set(kept.map(({ field }) => pointerOf(field.path)));
  const json = patchWith((it) => pointers.has(it), jsonOf(patch.value)?.json ?? '{}');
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

/** The fields of the value that the device had, if the server still knows it. A device of release 0.5.0 sends no digests. */
function stateOf({ state, batch }: Arrival, { key, operation }: Part): Fields | undefined {
  return documentOf(operation, state.unseen.valueAt(key, batch.saw.times.get(key) ?? 0));
}
