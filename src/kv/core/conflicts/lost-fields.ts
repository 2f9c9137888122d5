import { isWellFormed } from '../../../base/byte-codec.js';
import { isDeviceClient } from '../../../base/device-id.js';
import { changesField, type Field, type Fields, hasField, leavesOf, pointerOf } from '../../../base/fields.js';
import { writeAt } from '../keys/key-history.js';
import { isOverrulable, madeOf, overrules } from '../keys/overruling.js';
import type { Conflict } from '../messages/conflict.js';
import type { KeyRules } from '../model/key-rules.js';
import { type AcceptStamp, nameStamp, type Write } from '../model/write.js';
import { fieldLossesOf, fieldsLackedBy, isUnapplied, type KeyWrites, writesAfter } from './field-losses.js';
import { isAmong, nameOfForm, nameOfLoss, type Repeats } from './repeats.js';

/** The maximum total length of the names of a conflict's fields. */
const NAMES_LENGTH_MAX = 16 * 1024;

/** What a replica has of a key. */
export interface KeyEvidence<Op> {
  writes(): KeyWrites<Op>;
  /** The fields of the current value; undefined if it is absent or not JSON. */
  current(): Fields | undefined;
  repeats(): Repeats;
  /** Its conflicts in the ledger. */
  compacted(): readonly Conflict<Op>[];
}

export interface LostFields {
  /** See `Conflict.fields`. */
  readonly fields: readonly string[];
  /** The writes that have taken them, or else the records that say so. */
  readonly takenBy: readonly AcceptStamp[];
  /** True if the loser has lost no edit. Two equal puts are excepted, since they may hide a lost update. */
  readonly isMoot: boolean;
}

/**
 * The edits of a losing write that are not in effect; undefined unless JSON objects compete. They are derived from the writes
 * that the replica still has, and from its records of repeats. If those say nothing, they are the loser's fields that the
 * current value lacks.
 */
export function lostFieldsOf<Op, Value>(
  conflict: Conflict<Op>,
  evidence: KeyEvidence<Op>,
  rules: KeyRules<Op, Value>,
): LostFields | undefined {
  const { key, lost, operation, rule, winner } = conflict;
  const { machine, order } = rules;
  const made = machine.outdatedOf(operation)?.original ?? operation;
  const own = machine.fieldsOf(made);
  const isPatch = machine.isPatch(made);
  if (rule === 'late' || typeof own !== 'object' || (winner === null && !isPatch)) return undefined;

  const current = evidence.current();
  const repeats = evidence.repeats();
  const [won] = winner === null ? [] : evidence.writes().flatMap((it) => writeAt(it, winner.stamp, order) ?? []);
  const kept = won?.valueDropped === true ? undefined : won;
  const isOnArrival = winner === null || order(winner.stamp, lost.stamp) < 0;
  const isByPatch = kept !== undefined && !isOnArrival && machine.isPatch(kept.operation);
  // A patch that lost to a delete competes with the record that was created since.
  const isByWhole =
    kept !== undefined && machine.isBlind(kept.operation) && !(isPatch && machine.isDelete(kept.operation));
  const document = isByWhole ? machine.fieldsOf(kept.operation) : current;
  if (typeof document !== 'object' && !isByPatch) return undefined;

  const loser: Write<Op> = { ...lost.stamp, client: lost.client, clientTime: 0, key, operation };
  const [logged] = evidence.writes().flatMap((it) => writeAt(it, lost.stamp, order) ?? []);
  // A server that lacked the loser has not recorded that it overrules a put.
  const yields = (it: Write<Op>): boolean =>
    logged !== undefined &&
    machine.isBlind(operation) &&
    !isOnArrival &&
    isOverrulable(it, machine) &&
    overrules(logged, it);
  const later = writesAfter(evidence.writes(), loser, order).filter((it) => !yields(it));
  const isTraced = isOnArrival ? made !== operation : kept !== undefined;
  const losses = isTraced ? fieldLossesOf(loser, later, rules) : [];
  const form = repeats.size === 0 ? undefined : repeats.get(nameOfForm(lost.client, own));
  const recorded = isOnArrival && !isPatch ? form : repeats.get(nameOfLoss(lost.stamp));
  const all = [...leavesOf(own), ...(isPatch ? [] : lackedBy(own, [document, current]))];
  const traced = new Set(losses.map(({ field }) => pointerOf(field.path)));
  // A patch that did not apply has lost every field, also those that no later write has taken.
  const hasLostAll = isPatch && isUnapplied(rule, operation, rules);
  // The records have only the losses to their writers, and the winner's server may have lacked the loser.
  const isRecorded = recorded !== undefined && !hasLostAll && (isOnArrival || recorded.writers.includes(winner.client));
  // The rules list a write when they are in doubt, and no field can then be ruled out.
  const isTaken = (field: Field): boolean =>
    traced.size === 0 && !isRecorded
      ? isByPatch || isPatch || !hasField(document, field)
      : traced.has(pointerOf(field.path)) || isAmong(recorded, field);

  const repeated = repeats.get(nameStamp(lost.stamp));
  const edit = isPatch ? form : undefined;
  const again = setAgain(conflict, logged, later, evidence, rules);
  const isEdit = (field: Field): boolean =>
    (edit === undefined || isAmong(edit, field)) &&
    !isAmong(repeated, field) &&
    !again.some((patch) => changesField(patch, field));
  const isByItself = winner?.client === lost.client && !isOnArrival && isDeviceClient(lost.client);
  const taken = isByItself ? [] : all.filter((field) => isTaken(field) && isEdit(field));
  const fields = namesOf(taken.filter((field) => typeof current !== 'object' || !hasField(current, field)));
  const hasEdit = !(isRecorded && recorded.pointers.length === 0);
  const mayHideUpdate = !isPatch && !isByPatch && hasEdit && all.every((field) => hasField(document, field));
  const isMoot = rule === 'overwritten' && taken.length === 0 && !mayHideUpdate;
  const takenBy = isTraced ? losses.flatMap(({ by }) => by ?? []) : (recorded?.stamps ?? []);
  return fields && { fields, takenBy, isMoot };
}

/** The fields that a put lacks, and that any of these documents has. */
function lackedBy(own: Fields, documents: readonly (Fields | undefined)[]): readonly Field[] {
  const fields = documents.flatMap((it) => (typeof it === 'object' ? fieldsLackedBy(own, it) : []));
  return [...new Map(fields.map((field) => [pointerOf(field.path), field])).values()];
}

/**
 * The later patches of the loser's writer that take its place in the fields that they change: those that it made before the
 * loser was accepted, and the compacted ones that have lost to the same write. An equal value may be a retry of the loser.
 */
function setAgain<Op, Value>(
  { lost, winner }: Conflict<Op>,
  loser: Write<Op> | undefined,
  later: readonly Write<Op>[],
  evidence: KeyEvidence<Op>,
  { machine, order }: KeyRules<Op, Value>,
): readonly (Fields | undefined)[] {
  if (!isDeviceClient(lost.client)) return [];
  // A second server may have accepted an earlier write of the device again, after the loser.
  const isNext = (it: Write<Op>): boolean => it.client === lost.client && it.clientTime > (loser?.clientTime ?? 0);
  const unaware = later.filter((it) => isNext(it) && madeOf(it) < lost.stamp.acceptTime);
  const isAlike = (it: Conflict<Op>): boolean =>
    it.lost.client === lost.client &&
    it.winner?.stamp.acceptTime === winner?.stamp.acceptTime &&
    order(it.lost.stamp, lost.stamp) > 0;
  return [...unaware, ...evidence.compacted().filter(isAlike)].flatMap(({ operation }) => {
    const patch = machine.outdatedOf(operation)?.original ?? operation;
    return machine.isPatch(patch) ? [machine.fieldsOf(patch)] : [];
  });
}

function namesOf(fields: readonly Field[]): readonly string[] | undefined {
  const names: string[] = [];
  let length = 0;
  for (const { path } of fields) {
    const name = pointerOf(path);
    length += name.length;
    if (length > NAMES_LENGTH_MAX || !isWellFormed(name)) return undefined;
    names.push(name);
  }
  return names;
}
