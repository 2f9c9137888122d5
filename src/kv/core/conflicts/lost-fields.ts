import { isWellFormed } from '../../../base/byte-codec.js';
import { type Field, type Fields, hasField, leavesOf, pointerOf, valueAt } from '../../../base/fields.js';
import { knows } from '../keys/causality.js';
import { positionOf, writeAt } from '../keys/key-history.js';
import { isOverruled } from '../keys/overruling.js';
import { mergeWrites, unfold } from '../keys/trail.js';
import type { Conflict } from '../messages/conflict.js';
import type { KeyRules } from '../model/key-rules.js';
import { listOf } from '../model/sequences.js';
import type { Write } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';
import { patchKnows } from './patch-knowledge.js';

/** The most writes after a loser that are searched for its fields. */
const SEARCHED_MAX = 4_096;
/** The maximum total length of the names of a conflict's fields. */
const NAMES_LENGTH_MAX = 16 * 1024;

/** Returns the fields of the key's current value; undefined if it is absent or not JSON. */
type Current = () => Fields | undefined;

/**
 * See `Conflict.fields`. They are not stored, but derived from the writes that the replica still has. If that does not
 * include the winner, they are the loser's fields that the current value lacks.
 */
export function lostFieldsOf<Op, Value>(
  { key, lost, operation, rule, winner }: Conflict<Op>,
  { base, history }: KeyEntry<Op>,
  current: Current,
  rules: KeyRules<Op, Value>,
): readonly string[] | undefined {
  const { machine, order } = rules;
  const outdated = machine.outdatedOf(operation);
  if (outdated?.isLoss === true && (winner === null || order(winner.stamp, lost.stamp) < 0))
    return machine.isPatch(outdated.original) && typeof current() === 'object' ? namesOf(outdated.dropped) : undefined;
  if (rule === 'late' || winner === null || typeof machine.fieldsOf(operation) !== 'object') return undefined;
  const { floor, writes: trail } = unfold(base, rules);
  const lists = [listOf(floor), trail, history];
  const [won] = lists.flatMap((writes) => writeAt(writes, winner.stamp, order) ?? []);
  const loser = { ...lost.stamp, client: lost.client, clientTime: 0, key, operation };
  const afterLoser = (writes: readonly Write<Op>[]): readonly Write<Op>[] => {
    const from = positionOf(writes, loser, order);
    return writes.slice(from, from + SEARCHED_MAX + 1).filter((write) => order(write, loser) > 0);
  };
  const isKept = won !== undefined && won.valueDropped !== true;
  if (isKept && machine.isPatch(won.operation) && order(won, loser) > 0)
    return namesOf(lostToPatches(loser, mergeWrites(afterLoser(trail), afterLoser(history), order), current, rules));
  const document = isKept && machine.isBlind(won.operation) ? machine.fieldsOf(won.operation) : current();
  if (typeof document !== 'object') return undefined;
  const own = machine.fieldsOf(operation);
  const changed = leavesOf(own).filter((field) => !hasField(document, field));
  // A put may have removed the fields that only the other document has.
  const added = machine.isPatch(operation) ? [] : leavesOf(document).filter((it) => valueAt(own, it) === undefined);
  return namesOf([...changed, ...added]);
}

/** The fields of a write that the `later` writes have changed without having seen it. */
function lostToPatches<Op, Value>(
  loser: Write<Op>,
  later: readonly Write<Op>[],
  current: Current,
  rules: KeyRules<Op, Value>,
): readonly Field[] {
  const { machine } = rules;
  const all = leavesOf(machine.fieldsOf(loser.operation));
  const open = new Set(all);
  const lost = new Set<Field>();
  for (const write of later) {
    if (open.size === 0) break;
    const isBlind = machine.isBlind(write.operation);
    if (isBlind ? isOverruled(write, machine) : !machine.isPatch(write.operation)) continue;
    const isKnown = isBlind ? knows(write, loser) : patchKnows(write, loser, rules);
    const fields = machine.fieldsOf(write.operation);
    for (const field of open) {
      if (!isBlind && valueAt(fields, field) === undefined) continue;
      if (!isKnown && !hasField(fields, field)) lost.add(field);
      if (isBlind || isKnown || lost.has(field)) open.delete(field);
    }
  }
  if (open.size > 0 && later.length >= SEARCHED_MAX) {
    const document = current();
    for (const field of open) if (!hasField(document, field)) lost.add(field);
  }
  // The rules list a write when they are in doubt, and no field can then be ruled out.
  return lost.size === 0 ? all : all.filter((field) => lost.has(field));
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
