import { BaristaError } from '../../base/errors.js';
import { quoted } from '../../base/printable.js';
import type { UndoneKey, UndoOutcome, UndoRequest, UndoSelection } from '../core/messages/kept-history.js';
import { CONNECTED_REVISIONS_MAX, STEP_REVISIONS } from './limits.js';
import type { StoredHistory } from './stored.js';
import { type Inverse, KeyUndo, type Without } from './undo-key.js';

export interface KeyPlan extends UndoneKey {
  readonly inverses: readonly Inverse[];
}

export interface UndoPage {
  /** The caller accepts all their inverses in one step, so that no replica shows a part of an undone batch. */
  readonly plans: readonly KeyPlan[];
  readonly upTo: string | null;
}

/** Plans the undo of the next keys, and of all keys that selected batches connect with them. */
export function planUndo(stored: StoredHistory, request: UndoRequest): UndoPage {
  const plans: KeyPlan[] = [];
  const handled = new Set<string>();
  let cost = 0;
  for (const key of stored.subjects(request.prefix, request.after)) {
    if (handled.has(key)) continue;
    const group = connectedWith(stored, key, request);
    for (const undo of group.values()) {
      handled.add(undo.key);
      cost += undo.cost;
    }
    for (const plan of planGroup(group)) plans.push(plan);
    if (cost >= STEP_REVISIONS) return { plans, upTo: key };
  }
  return { plans, upTo: null };
}

function connectedWith(stored: StoredHistory, key: string, selection: UndoSelection): ReadonlyMap<string, KeyUndo> {
  const group = new Map([[key, new KeyUndo(stored, key, selection)]]);
  let cost = 0;
  // The iterator also visits the keys that are added meanwhile.
  for (const undo of group.values()) {
    cost += undo.cost;
    if (cost > CONNECTED_REVISIONS_MAX) {
      const message = `the selected batches connect ${quoted(key)} with more than ${CONNECTED_REVISIONS_MAX} revisions`;
      throw new BaristaError('ERR_OPTION', message, { advice: 'Undo shorter ranges of time, the latest first.' });
    }
    for (const { nextKey } of undo.selected.values()) {
      if (nextKey !== '' && nextKey.startsWith(selection.prefix) && !group.has(nextKey))
        group.set(nextKey, new KeyUndo(stored, nextKey, selection));
    }
  }
  return group;
}

/**
 * A batch is held back if one of its parts is outside the prefix, has no revision, or is superseded. Its other parts then stay,
 * and may supersede those of earlier batches. So their keys are replayed again, until no further batch is held back.
 */
function planGroup(group: ReadonlyMap<string, KeyUndo>): readonly KeyPlan[] {
  const held = new Set<number>();
  const parts = new Map<number, KeyUndo[]>();
  for (const undo of group.values()) {
    for (const [id, { nextKey }] of undo.selected) {
      if (nextKey === '') continue;
      parts.getOrInsert(id, []).push(undo);
      const next = group.get(nextKey);
      if (next === undefined || !(next.selected.has(id) || next.undone.has(id))) held.add(id);
    }
  }

  const results = new Map<KeyUndo, Without | null>();
  /** The keys on which a part of a batch is superseded, or cannot be replayed. */
  const causes = new Map<KeyUndo, UndoOutcome>();
  const due = new Set(group.values().filter(({ selected, isCut }) => selected.size > 0 || isCut));
  for (const undo of due) {
    due.delete(undo);
    const ids = new Set(undo.selected.keys().filter((id) => !held.has(id)));
    const result = undo.without(ids);
    results.set(undo, result);
    for (const id of result?.superseded ?? ids) {
      if (!parts.has(id) || held.has(id)) continue;
      held.add(id);
      causes.set(undo, result === null ? 'unknown' : 'superseded');
      for (const other of parts.get(id) ?? []) due.add(other);
    }
  }

  return [...group.values()].flatMap((undo): readonly KeyPlan[] => {
    const { key, selected, wasUndone } = undo;
    const result = results.get(undo);
    if (result === undefined) return wasUndone ? [{ key, outcome: 'already-undone', inverses: [] }] : [];
    if (result === null) return [{ key, outcome: 'unknown', inverses: [] }];
    const { inverses } = result;
    const isHeld = selected.keys().some((id) => held.has(id));
    if (inverses.length > 0) return [{ key, outcome: isHeld ? 'partly-undone' : 'undone', inverses }];
    return [{ key, outcome: causes.get(undo) ?? (isHeld ? 'batch' : 'superseded'), inverses }];
  });
}
