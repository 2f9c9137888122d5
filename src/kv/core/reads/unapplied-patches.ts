import type { StateMachine } from '../../../base/state-machine.js';
import { dateOf, type Write } from '../model/write.js';

/** The date from which a key is known to be absent: 0 if it has no value, or else the expiry of that value. */
export type AbsentFrom = number;

export const NEVER_ABSENT: AbsentFrom = Number.POSITIVE_INFINITY;

/**
 * Finds the patches among some consecutive writes on a key that found no record. It follows only whether the key exists, since
 * a replay would parse the value for each write. `before` and `after` describe the key on both sides of the writes.
 */
export function unappliedAmong<Op, Value>(
  writes: readonly Write<Op>[],
  before: AbsentFrom,
  machine: StateMachine<Op, Value>,
): { readonly unapplied: ReadonlySet<Write<Op>>; readonly after: AbsentFrom } {
  const unapplied = new Set<Write<Op>>();
  let absentFrom = before;
  for (const write of writes) {
    const { operation } = write;
    const isBlind = machine.isBlind(operation);
    if (!isBlind && dateOf(write) < absentFrom) continue;

    const folding = machine.begin(undefined);
    // A merge procedure may read other keys, so it is assumed to create the value.
    const isKnown = isBlind || machine.isPatch(operation) || machine.isIdempotent(operation);
    if (!isKnown || folding.apply(operation, dateOf(write)))
      absentFrom = machine.isDelete(operation) ? 0 : (folding.expires ?? NEVER_ABSENT);
    else if (machine.isPatch(operation)) unapplied.add(write);
  }
  return { unapplied, after: absentFrom };
}
