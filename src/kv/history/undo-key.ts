import { bytesOf, isBytes, sameBytes } from '../../base/byte-codec.js';
import { leavesOf } from '../../base/fields.js';
import { hashText } from '../../base/hash.js';
import { BEFORE_ANY_RECORD } from '../../base/state-machine.js';
import type { UndoSelection } from '../core/messages/kept-history.js';
import { dateOf, nameOperation } from '../core/model/write.js';
import { HYBRID_TICKS_PER_MS } from '../core/time/clock.js';
import { objectIn, patchBetween } from '../machine/json-fields.js';
import { checkOperation, type KvOperation, kvMachine } from '../machine/kv.js';
import { dismissed, isPatch, needsRecord, PATCH_EXISTING } from '../machine/kv-conflicts.js';
import { fieldsOf } from '../machine/kv-fields.js';
import { REVISION_BYTES } from './limits.js';
import { applyStep, areSameStates, expiryIn, foldSteps, type Step, stateAt, stepsOf, valueIn } from './replay.js';
import type { Revision } from './revision.js';
import type { StoredHistory } from './stored.js';

/** A write that undoes the operations with these IDs. */
export interface Inverse {
  readonly operation: KvOperation;
  readonly undoes: readonly number[];
  /** From 1. An undo that follows one without effect must not pass for a retry of it. */
  readonly attempt: number;
}

/** The result of a replay without some writes. */
export interface Without {
  /** Empty if the key already has the resulting value. */
  readonly inverses: readonly Inverse[];
  /** The left-out writes whose change a later write has replaced. */
  readonly superseded: ReadonlySet<number>;
}

/** Identifies an operation at every replica. The parts of a batch have the same ID. */
function idOf({ write, user }: Revision): number {
  return hashText(`${nameOperation(write)} ${user}`);
}

/** An undo is a replay without the mistake. This class does that for one key. */
export class KeyUndo {
  readonly key: string;
  /** The work of reading the key, in revisions. */
  readonly cost: number;
  /** The selected writes that are not undone yet, by ID. */
  readonly selected = new Map<number, Revision>();
  /** The IDs of the writes that earlier undos have covered. */
  readonly undone: ReadonlySet<number>;
  /** The number of earlier undos that have had no effect, because a write from elsewhere came before them. */
  readonly #failures: number;
  /** True if an undone write is selected. */
  readonly wasUndone: boolean;
  /** True if selected writes may be among revisions that were not read. */
  readonly isCut: boolean;
  readonly #stored: StoredHistory;
  readonly #steps: readonly Step[];
  /** The ID of each step that has a revision. */
  readonly #ids: readonly (number | null)[];

  constructor(stored: StoredHistory, key: string, { sinceMs, untilMs, user }: UndoSelection) {
    const { revisions, bytes, isCut } = stored.revisionsOf(key);
    const isSelected = (it: Revision): boolean =>
      it.madeMs >= sinceMs &&
      it.madeMs <= (untilMs ?? it.madeMs) &&
      it.user === (user ?? it.user) &&
      it.undoes.length === 0 &&
      dismissed(it.write.operation) === null;
    this.key = key;
    this.cost = 1 + revisions.length + bytes / REVISION_BYTES;
    this.isCut = isCut && (revisions[0]?.acceptedMs ?? sinceMs) >= sinceMs;
    this.#stored = stored;
    this.#steps = revisions.some(isSelected) ? stepsOf(stored, key, revisions) : [];
    const failed = this.#failedUndos();
    const standing = revisions.filter(({ undoes, write }) => undoes.length > 0 && !failed.has(nameOperation(write)));
    this.#failures = failed.size;
    this.undone = new Set(standing.flatMap(({ undoes }) => undoes));
    this.wasUndone = revisions.some((it) => isSelected(it) && this.undone.has(idOf(it)));
    this.#ids = this.#steps.map(({ revision }) => revision && idOf(revision));
    for (const [at, { revision }] of this.#steps.entries()) {
      const id = this.#ids[at] as number;
      if (revision !== null && isSelected(revision) && !this.undone.has(id)) this.selected.set(id, revision);
    }
  }

  /** The names of the undos that have changed nothing at their position in the order. */
  #failedUndos(): ReadonlySet<string> {
    const failed = new Set<string>();
    const folding = foldSteps(this.#stored, []);
    const end = this.#steps.findLastIndex(({ revision }) => revision !== null && revision.undoes.length > 0) + 1;
    for (const step of this.#steps.slice(0, end)) {
      const date = dateOf(step.write);
      const before = step.isCertain && step.revision?.undoes.length ? stateAt(folding, this.key, date) : null;
      applyStep(folding, step);
      if (before !== null && areSameStates(before, stateAt(folding, this.key, date)))
        failed.add(nameOperation(step.write));
    }
    return failed;
  }

  /** Replays the key without these selected writes; null if the revisions do not account for its value. */
  without(ids: ReadonlySet<number>): Without | null {
    const start = this.isCut ? null : this.#startFor(ids);
    if (start === null) return null;
    const { key } = this;
    const { today, core } = this.#stored;
    const actual = foldSteps(this.#stored, this.#steps.slice(0, start));
    const wanted = core.rules.machine.begin(actual.value(), actual.expires);
    const changes = new Changes();
    const increments: Inverse[] = [];
    const attempt = this.#failures + 1;

    for (const [at, step] of this.#steps.entries().drop(start)) {
      const { operation } = step.write;
      const id = this.#ids[at] as number;
      const date = dateOf(step.write);
      const isExamined = operation.kind === 'merge' || kvMachine.isBlind(operation);
      const previous = isExamined ? stateAt(actual, key, date) : null;
      const isApplied = applyStep(actual, step);
      if (ids.has(id)) {
        if (isApplied && (previous === null || !areSameStates(previous, stateAt(actual, key, date))))
          changes.add(id, operation);
        if (isApplied && operation.kind === 'increment')
          increments.push({ operation: { kind: 'increment', by: -operation.by }, undoes: [id], attempt });
      } else if (!this.#isCancelled(at)) {
        // A write that created the record, or that builds on one which only the mistake created, keeps its result.
        const found = previous === null ? undefined : valueIn(previous);
        const isPinned =
          isApplied &&
          (operation.kind === 'putIfAbsent' ||
            (operation.kind === 'merge' && isReplacement(operation, found, valueIn(stateAt(wanted, key, date)))));
        const replayed = isPinned ? stateAt(actual, key, date) : this.#rejudged(at, start, ids);
        if (replayed !== null) wanted.apply(replayed, date);
        if (replayed !== null) changes.follow(replayed);
      }
    }

    const from = stateAt(actual, key, today);
    const to = stateAt(wanted, key, today);
    const { superseded } = changes;
    if (areSameStates(from, to)) return { inverses: [], superseded };
    // Opposite increments commute with those that are still on their way.
    for (const { operation } of increments) actual.apply(operation, today);
    if (increments.length === ids.size && sameBytes(actual.value(), valueIn(to) ?? bytesOf('0')))
      return { inverses: increments, superseded };
    return { inverses: [{ operation: this.#inverse(from, to, start, ids), undoes: [...ids], attempt }], superseded };
  }

  /**
   * A deleted record returns as itself, so its open forms still apply. One that takes the place of its successor is a new record,
   * so the forms of that do not (core/keys/record-life.ts).
   */
  #inverse(from: KvOperation, to: KvOperation, start: number, ids: ReadonlySet<number>): KvOperation {
    let last = { at: -1, bornAt: BEFORE_ANY_RECORD };
    for (const [at, { revision, write, isEffective }] of this.#steps.entries()) {
      // A checkpoint does not say when its record began.
      const bornAt = revision === null ? write.acceptTime : (write.bornAt ?? 0);
      if (isEffective && !needsRecord(write.operation) && bornAt > last.bornAt) last = { at, bornAt };
    }

    const isReplacing = ids.has(this.#ids[last.at] as number);
    const operation = operationBetween(from, to, this.#stored.today, isReplacing);
    if (operation.kind === 'put' && isReplacing) return { ...operation, formTime: Number.POSITIVE_INFINITY };
    return operation.kind === 'putIfAbsent' && last.at < start ? { ...operation, formTime: last.bornAt } : operation;
  }

  /**
   * The position of the first of these writes, or of an earlier one whose undo follows. Null unless the state before it and
   * all later steps are certain.
   */
  #startFor(ids: ReadonlySet<number>): number | null {
    const awaited = new Set(ids);
    let at = this.#steps.length;
    while (awaited.size > 0) {
      const step = this.#steps[--at];
      if (step?.isCertain !== true || step.revision === null) return null;
      awaited.delete(this.#ids[at] as number);
      for (const id of step.revision.undoes) awaited.add(id);
    }
    return this.#steps[at - 1]?.isCertain === true ? at : null;
  }

  /** True for an earlier undo, and for the writes that it has covered. */
  #isCancelled(at: number): boolean {
    return this.undone.has(this.#ids[at] as number) || (this.#steps[at]?.revision?.undoes.length ?? 0) > 0;
  }

  /** The operation of a step that stays. A device's write that has lost only to left-out writes applies as it was made. */
  #rejudged(at: number, start: number, ids: ReadonlySet<number>): KvOperation | null {
    const { write, isEffective, revision } = this.#steps[at] as Step;
    const logged = isEffective ? write.operation : null;
    const original = kvMachine.outdatedOf(write.operation)?.original ?? (isEffective ? null : write.operation);
    if (original === null || revision === null || at === start) return logged;
    // An outdated operation has lost its expiry.
    if (kvMachine.reads(original).length > 0 || (original !== write.operation && kvMachine.hasTtl(original)))
      return logged;

    const isRival = (it: Step, position: number): boolean =>
      it.isEffective &&
      it.write.client !== write.client &&
      (it.revision?.madeMs ?? it.atMs) > revision.madeMs &&
      !ids.has(this.#ids[position] as number) &&
      !this.#isCancelled(position);
    return this.#steps.values().take(at).some(isRival) ? logged : original;
  }
}

/** True if a merge has replaced the value that it `found`, or would make a fragment of a record that is `wanted` absent. */
function isReplacement(
  merge: Extract<KvOperation, { kind: 'merge' }>,
  found: Uint8Array | undefined,
  wanted: Uint8Array | undefined,
): boolean {
  if (found === undefined) return merge.expects === 'absent' || !isPatch(merge);
  return wanted === undefined || (isBytes(merge.expects) && sameBytes(merge.expects, found));
}

/** Tracks which changes of the left-out writes a later write replaces. */
class Changes {
  readonly superseded = new Set<number>();
  readonly #standing: number[] = [];
  /** By field or member, the writes that have set it. */
  readonly #bySlot = new Map<string, number[]>();

  add(id: number, operation: KvOperation): void {
    this.#standing.push(id);
    for (const slot of slotsIn(operation)) this.#bySlot.getOrInsert(slot, []).push(id);
  }

  /** Takes a write that stays. */
  follow(operation: KvOperation): void {
    const replaced = kvMachine.isBlind(operation)
      ? this.#standing.splice(0)
      : slotsIn(operation).flatMap((slot) => this.#bySlot.get(slot)?.splice(0) ?? []);
    for (const id of replaced) this.superseded.add(id);
  }
}

function slotsIn(operation: KvOperation): readonly string[] {
  if ('member' in operation) return [operation.member];
  return isPatch(operation) ? leavesOf(fieldsOf(operation)).map(({ path }) => JSON.stringify(path)) : [];
}

/** The weakest operation that turns one state into the other, so that a concurrent edit survives it if it can. */
function operationBetween(from: KvOperation, to: KvOperation, today: number, isReplacing: boolean): KvOperation {
  const current = valueIn(from);
  const value = valueIn(to);
  const expires = expiryIn(to);
  if (value === undefined) return { kind: 'delete' };
  const lasting = expires === undefined ? {} : { ttlMs: Math.ceil((expires - today) / HYBRID_TICKS_PER_MS) };
  if (current === undefined) return { kind: 'putIfAbsent', value, ...lasting };

  const before = objectIn(current);
  const after = objectIn(value);
  const patch = before && after && patchBetween(before, after);
  const merge: KvOperation = patch
    ? { kind: 'merge', procedure: PATCH_EXISTING, value: bytesOf(patch), expects: null }
    : { kind: 'merge', procedure: 'first-wins@1', value, expects: current };
  // A merge keeps the expiry, and has the limit of one value.
  const isEnough = !isReplacing && expires === expiryIn(from) && checkOperation(merge) === null;
  return isEnough ? merge : { kind: 'put', value, ...lasting };
}
