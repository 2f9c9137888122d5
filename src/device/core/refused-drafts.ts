import { leavesOf, valueAt } from '../../base/fields.js';
import { isPatch } from '../../kv/machine/kv-conflicts.js';
import { fieldsOf } from '../../kv/machine/kv-fields.js';
import { sharedEnds, textIn } from '../protocol/edits.js';
import type { WireOperation } from '../protocol/messages.js';
import { fromWire } from '../protocol/values.js';
import type { StoredProblem } from './problem-list.js';
import type { Store } from './store.js';

/** A refused write is compared with this many earlier problems of its key. */
const COMPARED_MAX = 64;

/**
 * A text field writes each keystroke, and a server refuses each. Returns the problems among the `added` and the listed ones
 * that a later refused write continues, so that one sentence is one problem.
 */
export function refusedDrafts(store: Store, added: readonly StoredProblem[]): ReadonlySet<string> {
  const drafts = new Set<string>();
  const refused = added.filter(isSingleRefusal);
  for (const [at, later] of refused.entries()) {
    const [key] = partOf(later);
    const listed = store.problems.on(key).slice(-COMPARED_MAX).filter(isSingleRefusal);
    for (const draft of listed) if (overwrites(later, draft) && continues(store, later, draft)) drafts.add(draft.id);
    // The device hears of these refusals only now, so it has shown each of the writes until the next.
    for (const draft of refused.slice(0, at)) if (overwrites(later, draft)) drafts.add(draft.id);
  }
  return drafts;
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
  const [next, previous] = [fromWire(partOf(later)[1]), fromWire(partOf(draft)[1])];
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
