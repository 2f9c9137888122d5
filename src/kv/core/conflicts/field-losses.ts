import { deviceOfClient } from '../../../base/device-id.js';
import { changesField, type Field, type Fields, hasField, leavesOf, pointerOf, valueAt } from '../../../base/fields.js';
import { knows } from '../keys/causality.js';
import { positionOf, writeAt } from '../keys/key-history.js';
import { isOverruled } from '../keys/overruling.js';
import { mergeWrites, unfold } from '../keys/trail.js';
import type { LossRule } from '../messages/conflict.js';
import type { KeyRules } from '../model/key-rules.js';
import { listOf } from '../model/sequences.js';
import type { StampOrder, Write } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';
import { knowsPut, patchKnows } from './patch-knowledge.js';

/* A write has one conflict, but may lose its fields one by one, to different writes. */

/** The most writes after a loser that are searched for its fields. */
const SEARCHED_MAX = 4_096;

/** The floor, the trail and the history of a key. Each is in order. */
export type KeyWrites<Op> = readonly (readonly Write<Op>[])[];

export interface FieldLoss<Op> {
  /** With the value that the loser gave it. */
  readonly field: Field;
  /** Null if the server dropped the field when the loser arrived. */
  readonly by: Write<Op> | null;
}

export function writesIn<Op, Value>({ base, history }: KeyEntry<Op>, rules: KeyRules<Op, Value>): KeyWrites<Op> {
  const { floor, writes } = unfold(base, rules);
  return [listOf(floor), writes, history];
}

export function writesAfter<Op>(writes: KeyWrites<Op>, loser: Write<Op>, order: StampOrder): readonly Write<Op>[] {
  return writes.reduce((all, some) => {
    const from = positionOf(some, loser, order);
    const later = some.slice(from, from + SEARCHED_MAX + 1).filter((write) => order(write, loser) > 0);
    return mergeWrites(all, later, order);
  }, []);
}

/** True if a loser had no effect at all. An outdated patch is excepted, since some of its fields may apply. */
export function isUnapplied<Op, Value>(rule: LossRule, operation: Op, { machine }: KeyRules<Op, Value>): boolean {
  return rule === 'inapplicable' && machine.outdatedOf(operation) === null;
}

interface Search<Op, Value> {
  readonly loser: Write<Op>;
  readonly later: readonly Write<Op>[];
  /** The fields that are lost so far, each with its winner. */
  readonly lost: ReadonlyMap<Field, Write<Op> | null>;
  readonly rules: KeyRules<Op, Value>;
}

/** What a later put, delete or patch does to a field of a loser that no write has decided yet. */
type Effect =
  /** It leaves the field alone, is a retry of the loser, or sets the same value unaware. A further write may take it. */
  | 'none'
  /** Its writer had seen the loser, or both are puts with the same value. */
  | 'replaces'
  /** It sets another value without having seen the loser. */
  | 'takes';

/** The fields of a put or patch that were dropped on arrival, or that `later` writes have changed without having seen it. */
export function fieldLossesOf<Op, Value>(
  loser: Write<Op>,
  later: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): readonly FieldLoss<Op>[] {
  const { machine } = rules;
  const outdated = machine.outdatedOf(loser.operation);
  const own = machine.fieldsOf(outdated?.original ?? loser.operation);
  const all = [...leavesOf(own)];
  const dropped = new Set(outdated?.dropped.map(({ path }) => pointerOf(path)));
  const open = new Set(all.filter(({ path }) => !dropped.has(pointerOf(path))));
  const lost = new Map<Field, Write<Op> | null>();
  if (outdated?.isLoss === true) for (const field of all) if (!open.has(field)) lost.set(field, null);

  const search = { loser, later, lost, rules };
  const competes = (it: Write<Op>): boolean =>
    (machine.isBlind(it.operation) || machine.isPatch(it.operation)) && !isOverruled(it, machine);
  for (const write of later.filter(competes)) {
    for (const field of setAgainBy(write, search)) lost.delete(field);
    if (open.size === 0) continue;

    const { effectOn, isOfPuts } = effectsOf(write, search);
    for (const field of open) {
      const effect = effectOn(field);
      if (effect === 'takes') lost.set(field, write);
      if (effect !== 'none') open.delete(field);
    }
    for (const field of isOfPuts ? fieldsLackedBy(own, machine.fieldsOf(write.operation)) : []) {
      all.push(field);
      lost.set(field, write);
    }
  }
  if (later.length >= SEARCHED_MAX) for (const field of open) lost.set(field, later.at(-1) ?? null);
  return all.flatMap((field) => (lost.has(field) ? { field, by: lost.get(field) ?? null } : []));
}

/** `isOfPuts` is true if two puts compete, so that the loser also loses the absence of the other's fields. */
function effectsOf<Op, Value>(write: Write<Op>, { loser, later, rules }: Search<Op, Value>) {
  const { machine, order } = rules;
  const isBlind = machine.isBlind(write.operation);
  const isOwn = deviceOfClient(write.client) === deviceOfClient(loser.client);
  const overwrites = machine.isBlind(loser.operation) ? knowsPut : knows;
  const isKnown =
    write.client === loser.client || (isBlind ? overwrites(write, loser, order) : patchKnows(write, loser, rules));
  const isOfPuts = isBlind && !isKnown && !machine.isPatch(loser.operation);
  // A trail keeps only the last of several patches of a field, and an earlier one may not have seen the loser.
  const isInDoubt = !isOwn && write.overToo?.some((it) => order(it, loser) > 0 && !writeAt(later, it, order)) === true;
  const fields = machine.fieldsOf(write.operation);
  const effectOn = (field: Field): Effect => {
    if (!isBlind && (isOwn ? !changesField(fields, field) : valueAt(fields, field) === undefined)) return 'none';
    if ((!isKnown || isInDoubt) && !hasField(fields, field)) return 'takes';
    return isKnown || isOfPuts ? 'replaces' : 'none';
  };
  return { effectOn, isOfPuts };
}

/** The lost fields that the loser's device has patched again before it saw their winners. That patch takes its place. */
function setAgainBy<Op, Value>(write: Write<Op>, { loser, lost, rules: { machine } }: Search<Op, Value>): Field[] {
  if (machine.isBlind(write.operation) || deviceOfClient(write.client) !== deviceOfClient(loser.client)) return [];
  const again = machine.fieldsOf(machine.outdatedOf(write.operation)?.original ?? write.operation);
  return [...lost].flatMap(([field, by]) => (by && !knows(write, by) && changesField(again, field) ? field : []));
}

/** The fields that only the `other` document has, as absent ones. A put may have removed them. */
export function fieldsLackedBy(own: Fields | undefined, other: Fields | undefined): readonly Field[] {
  const added = leavesOf(other).filter((field) => valueAt(own, field) === undefined);
  return added.map(({ path }) => ({ path, value: 'null' }));
}

/**
 * The first write that takes a further field of a loser, beyond those that the `covered` writes have taken. A dismissal
 * covers only the losses that were listed, so the conflict is then open again, with that winner.
 */
export function furtherWinnerOver<Op, Value>(
  { write: loser, rule }: { readonly write: Write<Op>; readonly rule: LossRule },
  writes: KeyWrites<Op>,
  isCovered: (write: Write<Op>) => boolean,
  rules: KeyRules<Op, Value>,
): Write<Op> | undefined {
  const { machine, order } = rules;
  const { operation } = loser;
  const own = machine.fieldsOf(operation);
  const isVoid = machine.outdatedOf(operation)?.isVoid === true || isOverruled(loser, machine);
  if (isVoid || typeof own !== 'object') return undefined;
  const later = writesAfter(writes, loser, order);
  if (later.every(isCovered)) return undefined;

  const nameOf = ({ field }: FieldLoss<Op>): string => pointerOf(field.path);
  const listed = new Set(fieldLossesOf(loser, later.filter(isCovered), rules).map(nameOf));
  // It has lost as a whole, or to a put that is pruned.
  if (listed.size === 0 && rule !== 'late') return undefined;
  const further = fieldLossesOf(loser, later, rules).flatMap((it) => (listed.has(nameOf(it)) ? [] : (it.by ?? [])));
  return further.filter((it) => !isCovered(it)).sort(order)[0];
}
