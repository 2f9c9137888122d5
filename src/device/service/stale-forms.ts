import { leavesOf } from '../../base/fields.js';
import type { Claimed } from '../../kv/feed/feed.js';
import { editOf } from '../../kv/machine/kv-edits.js';
import type { PushedWrite } from '../protocol/messages.js';
import type { Arrival } from './arrival.js';
import { UnseenFields } from './unseen-fields.js';

type Batch = Arrival['batch'];

/**
 * A device receives changes while a form is open, but its user does not see them. This returns the batch as made before the
 * changes that its forms overwrite, so that those are listed.
 */
export function withoutUnshown(state: Claimed, batch: Batch, { had, edits }: PushedWrite): Batch {
  const stale = batch.parts.flatMap((part, at) =>
    edits?.[at]?.isStale === true ? [[part.key, shownUpTo(state, batch, part, had?.[at] ?? [])] as const] : [],
  );
  if (stale.length === 0) return batch;
  const times = new Map([...batch.saw.times, ...stale]);
  return { ...batch, saw: { ...batch.saw, times, stale: new Set(stale.map(([key]) => key)) } };
}

/** The accept time before the last change of each field of a patch that no longer has the digest which its form `had`. */
function shownUpTo(
  state: Claimed,
  batch: Batch,
  { key, operation }: Batch['parts'][number],
  had: readonly number[],
): number {
  const saw = batch.saw.times.get(key) ?? 0;
  const all = state.unseen.of({ ...batch, saw: { ...batch.saw, times: new Map() } }, key, null);
  const received = new UnseenFields();
  received.add({ ...all, changes: all.changes.filter(({ write }) => write && write.acceptTime <= saw) });

  const times = leavesOf(editOf(operation)).flatMap((field, at) => {
    const { holder, digest } = received.of(operation, field, had[at]);
    return holder === null || had[at] === undefined || digest === had[at] ? [] : holder.acceptTime - 1;
  });
  return Math.min(saw, ...times);
}
