import { deviceOfClient, isDeviceClient } from '../../../base/device-id.js';
import { leavesOf, pointerOf } from '../../../base/fields.js';
import type { Outdated } from '../../../base/state-machine.js';
import { firstIn } from '../keys/base-rivals.js';
import { dateMadeOf, madeOf } from '../keys/overruling.js';
import type { Fate } from '../messages/history.js';
import type { KeyRules } from '../model/key-rules.js';
import { listOf } from '../model/sequences.js';
import type { Write } from '../model/write.js';

/* The conflicts of outdated operations. The accepting server has decided that they lose, but has not recorded to which write. */

const WHOLE = { dropped: [{ path: [], value: 'null' }] };

/** Follows a scan of a key's history from its end, and recognizes drafts. Only the last keystroke of a text is a conflict. */
export class Drafts<Op, Value> {
  readonly #rules: KeyRules<Op, Value>;
  /** Most keys have no outdated write, so the later writes are indexed on demand. */
  readonly #added: Write<Op>[] = [];
  /** By device and field, the next edit. */
  readonly #edits = new Map<string, Write<Op>>();

  constructor(rules: KeyRules<Op, Value>) {
    this.#rules = rules;
  }

  add(write: Write<Op>): void {
    if (isDeviceClient(write.client)) this.#added.push(write);
  }

  /** True if the device had set each dropped field again before the write was accepted, and so before it knew of the loss. */
  has(write: Write<Op>, { dropped }: Pick<Outdated<Op>, 'dropped'>): boolean {
    const { editOf, outdatedOf, isBlind } = this.#rules.machine;
    for (const later of this.#added.splice(0)) {
      if (isBlind(later.operation)) this.#edits.set(nameField(later, []), later);
      for (const { path } of leavesOf(editOf(outdatedOf(later.operation)?.original ?? later.operation)))
        this.#edits.set(nameField(later, path), later);
    }

    // An overruled write keeps the time at which it was made only in its date.
    const made = (it: Write<Op>): number => (it.overruled === true ? dateMadeOf(it) : madeOf(it));
    const isReplaced = (path: readonly string[]): boolean => {
      const next = this.#edits.get(nameField(write, path));
      if (next !== undefined && next.clientTime > write.clientTime && made(next) < write.acceptTime) return true;
      return path.length > 0 && isReplaced(path.slice(0, -1));
    };
    return dropped.length > 0 && dropped.every(({ path }) => isReplaced(path));
  }

  /** Like `has`, for a patch that has found no record because nobody has written one. */
  hasWithoutRecord(write: Write<Op>, fate: Fate): boolean {
    if (fate.kind !== 'no-effect' || fate.rule !== 'inapplicable' || fate.by !== null) return false;
    return this.hasWhole(write);
  }

  /** Like `has`, for a write that has lost as a whole. A put of its device may stand for a placed one. */
  hasWhole(write: Write<Op>): boolean {
    const { editOf, outdatedOf } = this.#rules.machine;
    const dropped = leavesOf(editOf(outdatedOf(write.operation)?.original ?? write.operation));
    return (
      this.has(write, { dropped }) || (dropped.length > 0 && write.placedAt !== undefined && this.has(write, WHOLE))
    );
  }
}

function nameField<Op>({ client }: Write<Op>, path: readonly string[]): string {
  return `${deviceOfClient(client)}\n${pointerOf(path)}`;
}

/**
 * For each outdated write of a history, the earlier one that it has lost to: the last edit of a dropped field, or else the
 * last write that may have changed it. A write on an expired value or a forgotten delete has no winner.
 */
export function winnersOverOutdated<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): ReadonlyMap<Write<Op>, Write<Op> | undefined> {
  const { machine } = rules;
  const first = firstIn(base, rules);
  const winners = new Map<Write<Op>, Write<Op> | undefined>();
  /** By field, the last-made write on it or below it. Puts and deletes are on the empty path. */
  const latest = new Map<string, Write<Op>>();
  let latestOfAll: Write<Op> | undefined;
  const laterOf = (a: Write<Op> | undefined, b: Write<Op>): Write<Op> => (a && madeOf(a) > madeOf(b) ? a : b);

  for (const write of [...listOf(base), ...history]) {
    const { operation } = write;
    const outdated = machine.outdatedOf(operation);
    if (outdated !== null) {
      const pointers = outdated.dropped.flatMap(({ path }) => pointersTo(path));
      // All sales that lose to one stock-take must name that, and not the total that has included it meanwhile.
      const start = pointers.length === 0 && latest.get('') === base ? (first ?? undefined) : undefined;
      const candidates = [start, ...[...pointers, ''].map((it) => latest.get(it)), latestOfAll];
      const winner = candidates.find((it) => it !== undefined && madeOf(it) > madeOf(write));
      winners.set(write, winner);
    }
    if (outdated?.isVoid === true || machine.dismissed(operation) !== null) continue;

    latestOfAll = laterOf(latestOfAll, write);
    const edited = leavesOf(machine.editOf(operation)).flatMap(({ path }) => pointersTo(path));
    for (const it of machine.isBlind(operation) ? [''] : edited) latest.set(it, laterOf(latest.get(it), write));
  }
  return winners;
}

/** The pointers of a field and of the fields that contain it, innermost first. */
function pointersTo(path: readonly string[]): readonly string[] {
  return path.map((_, up) => pointerOf(path.slice(0, path.length - up)));
}
