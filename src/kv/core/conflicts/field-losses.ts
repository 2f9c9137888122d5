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

/** The fields of a put or patch that were dropped on arrival, or that `later` writes have changed without having seen it. */
export function fieldLossesOf<Op, Value>(
  loser: Write<Op>,
  later: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): readonly FieldLoss<Op>[] {
  const { machine, order } = rules;
  const outdated = machine.outdatedOf(loser.operation);
  const own = machine.fieldsOf(outdated?.original ?? loser.operation);
  const all = [...leavesOf(own)];
  const dropped = new Set(outdated?.dropped.map(({ path }) => pointerOf(path)));
  const open = new Set(all.filter(({ path }) => !dropped.has(pointerOf(path))));
  const lost = new Map<Field, Write<Op> | null>();
  if (outdated?.isLoss === true) for (const field of all) if (!open.has(field)) lost.set(field, null);

  const overwrites = (put: Write<Op>): boolean =>
    machine.isBlind(loser.operation) ? knowsPut(put, loser, order) : knows(put, loser);
  for (const write of later) {
    const { operation } = write;
    const isBlind = machine.isBlind(operation);
    if (isBlind ? isOverruled(write, machine) : !machine.isPatch(operation)) continue;
    const isOwn = deviceOfClient(write.client) === deviceOfClient(loser.client);
    if (isOwn && !isBlind) {
      // The writer has set the field again before it saw the winner, so the later write takes the place of this one.
      const again = machine.fieldsOf(machine.outdatedOf(operation)?.original ?? operation);
      for (const [field, by] of lost) if (by && !knows(write, by) && changesField(again, field)) lost.delete(field);
    }
    if (open.size === 0) continue;

    const isKnown = write.client === loser.client || (isBlind ? overwrites(write) : patchKnows(write, loser, rules));
    const fields = machine.fieldsOf(operation);
    // A trail keeps only the last of several patches of a field, and an earlier one may not have seen the loser.
    const isInDoubt =
      !isOwn && write.overToo?.some((it) => order(it, loser) > 0 && writeAt(later, it, order) === undefined) === true;
    for (const field of open) {
      // A retry of the loser decides nothing.
      if (!isBlind && (isOwn ? !changesField(fields, field) : valueAt(fields, field) === undefined)) continue;
      if ((!isKnown || isInDoubt) && !hasField(fields, field)) lost.set(field, write);
      if (isBlind || isKnown || lost.has(field)) open.delete(field);
    }
    if (!isBlind || isKnown || machine.isPatch(loser.operation)) continue;
    for (const field of fieldsLackedBy(own, fields)) {
      all.push(field);
      lost.set(field, write);
    }
  }
  if (later.length >= SEARCHED_MAX) for (const field of open) lost.set(field, later.at(-1) ?? null);
  return all.flatMap((field) => (lost.has(field) ? { field, by: lost.get(field) ?? null } : []));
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
