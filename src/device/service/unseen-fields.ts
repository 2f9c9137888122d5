import { type Field, type Fields, leavesOf, pointerOf, valueAt } from '../../base/fields.js';
import { knows } from '../../kv/core/keys/causality.js';
import type { Write } from '../../kv/core/model/write.js';
import type { UnseenChange, UnseenCursor, UnseenPage } from '../../kv/core/reads/unseen-changes.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { digestAt, documentFor, editOf, NO_FIELD, NO_PARENT } from '../../kv/machine/kv-edits.js';

type Change = UnseenChange<KvOperation>;

/** An earlier write that repeats a field is followed by a later one, which has overwritten it knowingly. */
const REPEATERS_MAX = 4;

/** A field of a write, with its digest in the device's state. */
export interface Written {
  readonly field: Field;
  readonly had: number | undefined;
  /** True if the device showed this value, so that the field is no part of the edit. */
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
  /** The number of changes that were examined. */
  position = 0;
  readonly #had: number | undefined;
  #digest: number | undefined;
  readonly #own = new Set<number>();

  /** `had` is the digest of the field in the device's state, if that is known. */
  constructor(had: number | undefined) {
    this.#had = had;
    this.#digest = had;
  }

  /** Follows a change that gives the field the digest `next`. */
  add({ operation, write, isOwn, made, followsGap }: Change, next: number): void {
    const digest = this.#digest;
    const before = this.holder;
    const isWhole = kvMachine.isBlind(operation);
    // In doubt, a patch has changed the field, and a put has not. The put is then listed as overwritten.
    const differs = digest === undefined ? !isWhole : next !== digest && !(digest === NO_PARENT && next === NO_FIELD);
    this.#digest = next;
    this.holder = isOwn ? null : write;
    // A field that the device lacked too was not removed, but is new.
    const isRemoved = operation.kind === 'delete' || (next <= NO_FIELD && next < (this.#had ?? digest ?? NO_PARENT));
    if (differs || isWhole) this.removal = !isOwn && isWhole && isRemoved ? write : null;
    if (isOwn) {
      // The field has the device's own draft, as after a server that lacked the later write has accepted that.
      if (differs) this.changedAt = 0;
      this.isChangedByDevice ||= differs;
      this.#own.add(next);
      return;
    }

    // Whoever blocks a card that is still blocked means it, unlike a form that repeats a field. And a backend that puts
    // back what it has read during an upload may repeat an earlier draft.
    const isMeant = followsGap || operation.kind === 'delete' || 'member' in operation;
    const isChanged = this.changedAt > 0 || isMeant || (differs && !this.#own.has(next));
    if (isChanged) this.changedAt = Math.max(this.changedAt, made);
    // A put that undoes a change which its writer had not seen has only repeated the field.
    const isUnaware = isWhole && !isMeant && next === this.#had && write && before && !knows(write, before);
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
  firstOfOthers: Write<KvOperation> | null = null;
  /** The last put, delete or total of another client. */
  lastWhole: Change | null = null;
  readonly #changes: Change[] = [];
  /** By pointer, the positions of the changes that set exactly that field. Puts and deletes are on the empty pointer. */
  readonly #setting = new Map<string, number[]>();
  /** By pointer, the positions of the changes that set a field below it. */
  readonly #reaching = new Map<string, number[]>();
  readonly #fates = new Map<string, FieldFate>();

  add({ changes, cursor }: UnseenPage<KvOperation>): void {
    this.cursor = cursor;
    for (const change of changes) {
      const position = this.#changes.push(change) - 1;
      if (change.isOwn) this.acceptedOwn.push(change.write?.acceptTime ?? 0);
      else {
        this.madeByOthers.push(change.made);
        this.firstOfOthers ??= change.write;
        this.lastMadeByOthers = Math.max(this.lastMadeByOthers, change.made);
        if (kvMachine.isBlind(change.operation)) this.lastWhole = change;
      }
      for (const { path } of kvMachine.isBlind(change.operation)
        ? [{ path: [] }]
        : leavesOf(editOf(change.operation))) {
        append(this.#setting, pointerOf(path), position);
        for (const pointer of pointersAbove(path)) append(this.#reaching, pointer, position);
      }
    }
  }

  /** The fate of a field of this put, patch or set change. */
  of(edit: KvOperation, field: Pick<Field, 'path'>, had: number | undefined): FieldFate {
    const pointer = pointerOf(field.path);
    const name = `${'member' in edit} ${had} ${pointer}`;
    const fate = this.#fates.get(name) ?? new FieldFate(had);
    this.#fates.set(name, fate);

    const lists = [
      this.#reaching.get(pointer),
      ...[pointer, ...pointersAbove(field.path)].map((it) => this.#setting.get(it)),
    ];
    const positions = lists.flatMap((list = []) => list.slice(list.findLastIndex((it) => it < fate.position) + 1));
    for (const position of positions.sort((a, b) => a - b)) {
      const change = this.#changes[position] as Change;
      const isWhole = kvMachine.isBlind(change.operation);
      const fields = isWhole ? documentOf(edit, change.operation) : editOf(change.operation);
      if (isWhole || valueAt(fields, field) !== undefined) fate.add(change, digestAt(fields, field));
    }
    fate.position = this.#changes.length;
    return fate;
  }
}

/** The fields of the value that a put or total sets, as the edit reads them; undefined for a delete. */
export function documentOf(edit: KvOperation, blind: KvOperation | undefined): Fields | undefined {
  return blind !== undefined && 'value' in blind ? documentFor(edit, blind, () => blind.value) : undefined;
}

function pointersAbove(path: readonly string[]): readonly string[] {
  return path.map((_, length) => pointerOf(path.slice(0, length)));
}

function append(lists: Map<string, number[]>, pointer: string, position: number): void {
  const list = lists.get(pointer) ?? [];
  if (list.at(-1) !== position) list.push(position);
  lists.set(pointer, list);
}
