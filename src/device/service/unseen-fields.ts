import { type Field, type Fields, leavesOf, pathsAbove, pointerOf, valueAt } from '../../base/fields.js';
import { appendTo } from '../../base/list-map.js';
import { knows } from '../../kv/core/keys/causality.js';
import type { Write } from '../../kv/core/model/write.js';
import type { UnseenChange, UnseenCursor, UnseenPage } from '../../kv/core/reads/unseen-changes.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { needsRecord } from '../../kv/machine/kv-conflicts.js';
import { digestAt, documentFor, editOf, NO_FIELD, NO_PARENT } from '../../kv/machine/kv-edits.js';

/** `isMeant`: its writer means each field that it sets, even one that had this value already. */
type Change = UnseenChange<KvOperation> & { readonly isMeant: boolean };

/** An earlier write that repeats a field is followed by a later one, which has overwritten it knowingly. */
const REPEATERS_MAX = 4;

/** A field of a write, with its digest in the device's state. */
export interface Written {
  readonly field: Field;
  readonly had: number | undefined;
  /** True if a put or a whole form has the value that the device showed, so that the field is no part of the edit. */
  readonly isRepeat: boolean;
}

/** What the writes that a device had not seen have done to one field. */
export class FieldFate {
  /** The latest time at which another client has set the field after it had changed; 0 if none has. */
  changedAt = 0;
  /** The last writes of others that have only repeated the field. */
  repeaters: readonly Write<KvOperation>[] = [];
  /** The write of another client whose value the field has; null if it has that of the device. */
  holder: Write<KvOperation> | null = null;
  /** The put or delete that has removed the field or its object, if nothing has set it since. */
  removal: Write<KvOperation> | null = null;
  isChangedByDevice = false;
  /** That of the field's value, if it is known. */
  digest: number | undefined;
  /** The number of changes that were examined. */
  position = 0;
  readonly #had: number | undefined;
  readonly #own = new Set<number>();

  /** `had` is the digest of the field in the device's state, if that is known. */
  constructor(had: number | undefined) {
    this.#had = had;
    this.digest = had;
  }

  /** Follows a change that gives the field the digest `next`. */
  add({ operation, write, isOwn, made, isMeant }: Change, next: number): void {
    const digest = this.digest;
    const before = this.holder;
    const isBlind = kvMachine.isBlind(operation);
    // In doubt, a patch has changed the field, and a put has not. The put is then listed as overwritten.
    const differs = digest === undefined ? !isBlind : next !== digest && !(digest === NO_PARENT && next === NO_FIELD);
    this.digest = next;
    this.holder = isOwn ? null : write;
    // A field that the device lacked too was not removed, but is new.
    const isRemoved = operation.kind === 'delete' || (next <= NO_FIELD && next < (this.#had ?? digest ?? NO_PARENT));
    if (differs || isBlind) this.removal = !isOwn && isBlind && isRemoved ? write : null;
    if (isOwn) {
      // The field has the device's own draft, as after a server that lacked the later write has accepted that.
      if (differs) this.changedAt = 0;
      this.isChangedByDevice ||= differs;
      this.#own.add(next);
      return;
    }

    // A backend that puts back what it has read during an upload may repeat an earlier draft.
    const isChanged = this.changedAt > 0 || isMeant || (differs && !this.#own.has(next));
    if (isChanged) this.changedAt = Math.max(this.changedAt, made);
    // A put that undoes a change which its writer had not seen has only repeated the field.
    const isUnaware = isBlind && !isMeant && next === this.#had && write && before && !knows(write, before);
    if (write !== null && (isChanged ? isUnaware : digest !== undefined))
      this.repeaters = [...this.repeaters.slice(1 - REPEATERS_MAX), write];
  }
}

/**
 * The changes of one key since one state of a device, indexed by field. Each field is followed through them once, however
 * many writes of a backlog ask for it.
 */
export class UnseenFields {
  cursor: UnseenCursor | null = null;
  /** The times at which other clients made their changes, and at which the server accepted those of the device. */
  readonly madeByOthers: number[] = [];
  readonly acceptedOwn: number[] = [];
  lastMadeByOthers = 0;
  /** The last put, delete or total of another client. */
  lastWhole: Change | null = null;
  /** The last record that another client has ended: the accept time that follows it, and when that was done. */
  #end = { after: 0, made: 0 };
  /** The accept time that follows the device's last write which may have begun a record. */
  #begun = 0;
  readonly #changes: Change[] = [];
  /** By pointer, the positions of the changes that set exactly that field. Puts and deletes are on the empty pointer. */
  readonly #setting = new Map<string, number[]>();
  /** By pointer, the positions of the changes that set a field below it. */
  readonly #reaching = new Map<string, number[]>();
  readonly #fates = new Map<string, FieldFate>();

  add({ changes, cursor }: UnseenPage<KvOperation>): void {
    this.cursor = cursor;
    for (const unseen of changes) {
      const change = { isMeant: !unseen.isOwn && (unseen.followsGap || isMeant(unseen.operation)), ...unseen };
      const position = this.#changes.push(change) - 1;
      this.#noteLife(change);
      if (change.isOwn) this.acceptedOwn.push(change.write?.acceptTime ?? 0);
      else {
        this.madeByOthers.push(change.made);
        this.lastMadeByOthers = Math.max(this.lastMadeByOthers, change.made);
        if (kvMachine.isBlind(change.operation)) this.lastWhole = change;
      }
      const paths = kvMachine.isBlind(change.operation)
        ? [[]]
        : leavesOf(editOf(change.operation)).map((it) => it.path);
      for (const path of paths) appendTo(this.#setting, pointerOf(path), position);
      for (const it of new Set(paths.flatMap(pathsAbove).map(pointerOf))) appendTo(this.#reaching, it, position);
    }
  }

  #noteLife({ operation, write, isOwn, made }: Change): void {
    if (write === null || needsRecord(operation)) return;
    const { acceptTime, bornAt = 0 } = write;
    if (isOwn) this.#begun = acceptTime + 1;
    else if (operation.kind === 'delete') this.#end = { after: acceptTime + 1, made };
    else if (bornAt > this.#end.after) this.#end = { after: bornAt, made: bornAt - 1 };
  }

  /** When the record was deleted that the device had at the accept time `saw`, or has begun since; null if it was not. */
  endAfter(saw: number): number | null {
    return this.#end.after > Math.max(saw, this.#begun) ? this.#end.made : null;
  }

  /** The fate of a field of this put, patch or set change. */
  of(edit: KvOperation, field: Pick<Field, 'path'>, had: number | undefined): FieldFate {
    const pointer = pointerOf(field.path);
    const name = `${'member' in edit} ${had} ${pointer}`;
    const fate = this.#fates.get(name) ?? new FieldFate(had);
    this.#fates.set(name, fate);

    const setters = [...pathsAbove(field.path), field.path].map((it) => this.#setting.get(pointerOf(it)));
    const lists = [this.#reaching.get(pointer), ...setters];
    const positions = lists.flatMap((list = []) => list.slice(list.findLastIndex((it) => it < fate.position) + 1));
    for (const position of positions.sort((a, b) => a - b)) {
      const change = this.#changes[position] as Change;
      const isBlind = kvMachine.isBlind(change.operation);
      const fields = isBlind ? documentOf(edit, change.operation) : editOf(change.operation);
      if (isBlind || valueAt(fields, field) !== undefined) fate.add(change, digestAt(fields, field));
    }
    fate.position = this.#changes.length;
    return fate;
  }
}

/** The fields of the value that a put or total sets, as the edit reads them; undefined for a delete. */
export function documentOf(edit: KvOperation, blind: KvOperation | undefined): Fields | undefined {
  return blind !== undefined && 'value' in blind ? documentFor(edit, blind, () => blind.value) : undefined;
}

/** Whoever locks a gate that is still locked means it. But a put may be a form that only repeats most fields. */
function isMeant(operation: KvOperation): boolean {
  return operation.kind === 'merge' || !('value' in operation);
}
