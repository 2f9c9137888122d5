import { type Fields, hasField, pathsAbove, pointerOf, valueAt } from '../../base/fields.js';
import { digestAt } from '../../kv/machine/kv-edits.js';
import type { FieldFate, Written } from './unseen-fields.js';

/**
 * What a server may do with one field of a device's patch or set change.
 *
 * - `logged`: the field stays in the operation, as conflicts and histories show it.
 * - `applied`: it changes the value.
 * - `validated`: the validation hook sees it.
 * - `listed`: it makes the write a conflict.
 */
type Use = 'logged' | 'applied' | 'validated' | 'listed';

/** Each field has exactly one of these outcomes. */
const USES = {
  /** The writer means it, and it undoes no write that was made later. */
  written: ['logged', 'applied', 'validated'],
  /** A write that was made later has set it to another value, or has set a field that it changes together with. Or its record or object has been removed. */
  outdated: ['logged', 'listed'],
  /** A put in the same push sets it again. That put may lose as a whole, and its draft must not stand in its place. */
  draft: ['logged'],
  /** Its record or object has been removed, and nothing of it is missing. */
  moot: ['logged'],
  /** A whole form only repeats it, and it still has that value. */
  unchanged: ['validated'],
  /** A whole form only repeats it, and another writer has changed it. */
  superseded: [],
} as const satisfies Record<string, readonly Use[]>;

type Outcome = keyof typeof USES;

/** All fields of a unit (`unitOf`) get the last of these outcomes that any of them has. */
const SHARED: readonly Outcome[] = ['written', 'draft', 'outdated'];

/** All that decides the outcomes of one write's fields. */
interface Circumstances {
  /** The fields of the key's value; null if it is absent. */
  readonly current: Fields | null;
  /** The accept time at which the write was made. */
  readonly made: number;
  /** The JSON Pointers of the objects that the writer changes as a whole. */
  readonly whole: readonly string[];
  /** The JSON Pointers of the objects that the writer had, and names only in part. */
  readonly partial: readonly string[];
  /** True if the record on which the write was made has been deleted, even if the key has another now. */
  readonly hasEnded: boolean;
  /** True if the write is a form, so that it has all fields of the objects that it brings back. */
  readonly isForm: boolean;
  fateOf(it: Written): FieldFate;
  isDraft(it: Written): boolean;
}

/** Decides the outcome of each field. Returns the function that selects the fields with a use. */
export function fieldsByUse(written: readonly Written[], facts: Circumstances): (use: Use) => readonly Written[] {
  const fields = written.map((it) => ({ it, own: outcomeOf(it, facts), unit: unitOf(it, facts) }));
  const byUnit = new Map<string | undefined, Outcome>();
  for (const outcome of SHARED)
    for (const { own, unit } of fields) if (own === outcome && unit !== undefined) byUnit.set(unit, outcome);

  const usesOf = ({ own, unit }: (typeof fields)[number]): readonly Use[] => USES[byUnit.get(unit) ?? own];
  return (use) => fields.flatMap((field) => (usesOf(field).includes(use) ? field.it : []));
}

function outcomeOf(it: Written, { current, made, partial, hasEnded, fateOf, isDraft }: Circumstances): Outcome {
  const { changedAt } = fateOf(it);
  const isInEffect = current !== null && hasField(current, it.field);
  if (it.isRepeat) {
    // A form may repeat a pending write of its device that was refused. The field then still has the value of its state.
    const isStillDue = current !== null && changedAt === 0 && digestAt(current, it.field) === it.had;
    if (isInEffect || !isStillDue) return isInEffect ? 'unchanged' : 'superseded';
  }
  const isOrphan = pathsAbove(it.field.path).some((path) => isGone(path, current) && partial.includes(pointerOf(path)));
  if ((hasEnded || isOrphan) && !isDraft(it)) return isInEffect ? 'moot' : 'outdated';
  if (isInEffect) return 'written';
  if (isDraft(it)) return 'draft';
  return changedAt > made ? 'outdated' : 'written';
}

/**
 * The pointer of the outermost object whose fields must not be parted; undefined if the field is in none. That is an object
 * which changes as a whole, or which a form would bring back.
 */
function unitOf({ field: { path } }: Written, { current, whole, isForm }: Circumstances): string | undefined {
  const unit = pathsAbove(path).find((it) => (isForm && isGone(it, current)) || whole.includes(pointerOf(it)));
  return unit && pointerOf(unit);
}

function isGone(path: readonly string[], current: Fields | null): boolean {
  return typeof valueAt(current ?? undefined, { path }) !== 'object';
}
