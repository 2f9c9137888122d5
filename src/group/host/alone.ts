import type { MemberEntry, MemberNumber, Members } from '../raft/entry.js';
import type { GroupRecords } from '../raft/member.js';

/**
 * Returns the records that make a member the only one of its group. It keeps its whole log, including uncommitted
 * entries. The membership change gets a new epoch, so no other member's log contains it.
 */
export function forceSingleMember(records: GroupRecords, self: MemberNumber, entry: MemberEntry): GroupRecords {
  const { state, snapshot, entries } = records;
  const { index } = entries.at(-1) ?? snapshot;
  const epoch = state.epoch + 1;
  const members = new Map([[self, { ...entry, part: 'voter' as const }]]);
  const change = { index: index + 1, epoch, command: null, members };
  return { ...records, state: { epoch, votedFor: null }, entries: [...entries, change] };
}

/** The membership after the last entry of the log. */
export function membersIn({ snapshot, entries }: GroupRecords): Members {
  return entries.findLast(({ members }) => members !== null)?.members ?? snapshot.members;
}
