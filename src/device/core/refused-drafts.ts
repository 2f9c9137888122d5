import { leavesOf, valueAt } from '../../base/fields.js';
import { isPatch, PATCH_CREATING } from '../../kv/machine/kv-conflicts.js';
import { fieldsOf } from '../../kv/machine/kv-fields.js';
import { sharedEnds, textIn } from '../protocol/edits.js';
import type { WireOperation } from '../protocol/messages.js';
import { fromWire } from '../protocol/values.js';
import type { StoredProblem } from './problem-list.js';
import type { Store } from './store.js';

/** A refused write is compared with this many earlier problems of its key. */
const COMPARED_MAX = 64;

/**
 * A text field writes each keystroke, and a server refuses each. One sentence must be one problem, so this returns the `added`
 * problems without the drafts that a later refused write continues, and the IDs of all such drafts.
 */
export function withoutDrafts(
  store: Store,
  added: readonly StoredProblem[],
): { readonly problems: readonly StoredProblem[]; readonly drafts: readonly string[] } {
  const drafts = new Set<string>();
  const refused: StoredProblem[] = [];
  const problems = added.map((later) => {
    if (!isSingleRefusal(later)) return later;
    const [key, operation] = partOf(later);
    const listed = store.problems.on(key).slice(-COMPARED_MAX).filter(isSingleRefusal);
    // The device hears of the added refusals only now, so it has shown each of those writes until the next.
    const replaced = [...listed.filter((it) => continues(store, later, it)), ...refused].filter((it) =>
      overwrites(later, it),
    );
    for (const { id } of replaced) drafts.add(id);
    // Only the first keystroke creates a new record. A retry of the last one must do so in its place.
    const creates = replaced.map(partOf).some(([, it]) => it.kind === 'merge' && it.procedure === PATCH_CREATING);
    const problem = creates
      ? { ...later, parts: [[key, { ...operation, procedure: PATCH_CREATING }] as const] }
      : later;
    refused.push(problem);
    return problem;
  });
  return { problems: problems.filter(({ id }) => !drafts.has(id)), drafts: [...drafts] };
}

/**
 * The IDs of the refused drafts whose fields a later draft has set, which a state with the mark `number` has accepted. Whoever
 * types 120 beside a hook that wants at least 10 has no problem with the 1. `added` are the new problems of that state.
 */
export function correctedDrafts(store: Store, added: readonly StoredProblem[], number: number): readonly string[] {
  const { outbox, meta, problems } = store;
  if (added.length + problems.size === 0) return [];
  const unaccepted = new Set(added.map((it) => it.number));
  // By key and field, the number of the last accepted draft.
  const accepted = new Map<string, Map<string, number>>();
  for (const { number: at, draft, parts } of outbox.after(meta.mark, Math.max(number - meta.mark, 0))) {
    const key = parts[0]?.[0];
    if (draft === undefined || key === undefined || at > number || unaccepted.has(at) || outbox.isRefused(at)) continue;
    accepted.set(key, (accepted.get(key) ?? new Map()).set(fieldOf(draft), at));
  }

  const isCorrected = (it: StoredProblem): boolean =>
    isSingleRefusal(it) && (accepted.get(partOf(it)[0])?.get(fieldOf(it.draft)) ?? 0) > (it.number ?? 0);
  const listed = [...accepted.keys()].flatMap((key) => problems.on(key));
  return [...listed, ...added].filter(isCorrected).map(({ id }) => id);
}

/** A draft that creates its record has the same field as one that does not. */
function fieldOf(draft = ''): string {
  return draft.replace(/\+$/, '');
}

function isSingleRefusal({ kind, parts }: StoredProblem): boolean {
  return kind === 'refused' && parts.length === 1;
}

function partOf({ parts }: StoredProblem): readonly [key: string, operation: WireOperation] {
  return parts[0] as StoredProblem['parts'][number];
}

/** True if both are puts, or the later patch sets all fields of the draft again. */
function overwrites(later: StoredProblem, draft: StoredProblem): boolean {
  if (partOf(later)[0] !== partOf(draft)[0]) return false;
  const next = fromWire(partOf(later)[1]);
  const previous = fromWire(partOf(draft)[1]);
  if (!isPatch(next) || !isPatch(previous)) return next.kind === 'put' && previous.kind === 'put';
  return leavesOf(fieldsOf(previous)).every((field) => valueAt(fieldsOf(next), field) !== undefined);
}

/**
 * True if the later write was made on the same state, which showed the draft, or only adds to its text. Otherwise the user
 * has begun again after the refusal, and the problem has the only copy of the first text.
 */
function continues({ outbox }: Store, later: StoredProblem, draft: StoredProblem): boolean {
  const [next, previous] = [later, draft].map(({ number = 0 }) => outbox.find(number));
  if (next === undefined || previous === undefined) return false;
  const text = textIn(previous);
  const [head, tail] = sharedEnds(text ?? '', textIn(next) ?? '');
  return next.after === previous.after || head + tail === text?.length;
}
