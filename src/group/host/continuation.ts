import type { MemberNumber, Members } from '../raft/entry.js';
import type { GroupRecords } from '../raft/records.js';

/*
 * A group that continues from old data has lost the end of its log, whose indexes were fencing tokens. So its log
 * continues at a higher index than the lost one can have reached.
 */

/** The indexes that are skipped if the clock is of no use. */
const SKIPPED = 2 ** 32;

/**
 * Returns the index after which a log that ends at `last` continues. `clock` is the Unix time in microseconds, or 0. No
 * log grows as fast as that, so it also exceeds the indexes of earlier continuations of the same data.
 */
export function indexAfterLoss(last: number, clock: number): number {
  return clock > Math.max(last, SKIPPED) ? clock : last + SKIPPED;
}

/** Moves a compacted log to `index`, with new members. It gets a new epoch, so no other member's log contains it. */
export function continued(compacted: GroupRecords, index: number, epoch: number, members: Members): GroupRecords {
  const snapshot = { index: Math.max(index, compacted.snapshot.index), epoch, members };
  return { ...compacted, state: { epoch, votedFor: null }, snapshot };
}

/** The membership after the last entry of the log. */
export function membersIn({ snapshot, entries }: GroupRecords): Members {
  return entries.findLast(({ members }) => members !== null)?.members ?? snapshot.members;
}

/** The membership in which one member of the log is the only voter. */
export function aloneIn(records: GroupRecords, self: MemberNumber): Members {
  const own = [...membersIn(records)].filter(([number]) => number === self);
  return new Map(own.map(([number, entry]) => [number, { ...entry, part: 'voter' }]));
}
