import type { MemberEntry, MemberNumber, Members } from '../raft/entry.js';
import type { GroupRecords } from '../raft/member.js';

/**
 * Returns the records with which a member goes on as the only one, with all that it holds: also the entries on which
 * the others may not have agreed. The change of the members has an epoch of its own, so no log of the others has it.
 */
export function aloneWith(records: GroupRecords, self: MemberNumber, entry: MemberEntry): GroupRecords {
  const { state, snapshot, entries } = records;
  const { index } = entries.at(-1) ?? snapshot;
  const epoch = state.epoch + 1;
  const members = new Map([[self, { ...entry, part: 'voter' as const }]]);
  const change = { index: index + 1, epoch, command: null, members };
  return { ...records, state: { epoch, supports: null }, entries: [...entries, change] };
}

/** The members after the last entry of the log. */
export function membersIn({ snapshot, entries }: GroupRecords): Members {
  return entries.findLast(({ members }) => members !== null)?.members ?? snapshot.members;
}
