import type { OrderName } from '../raft/election-policy.js';
import type { Members } from '../raft/entry.js';
import type { GroupRecords } from '../raft/records.js';
import { parseMember } from './address-book.js';
import type { DormantState } from './calls.js';
import { continued, indexAfterLoss, membersIn } from './continuation.js';
import { lineageOf, merged } from './lineage.js';
import type { Identity } from './ports.js';

/*
 * Group data that was copied, or restored from a backup, is dormant: the replica keeps it, but does not join the group.
 * The original may still be running, or may have voted and acknowledged entries since. Dormant data resumes only under
 * a new group id, which no member of the old group accepts.
 */

/** The log with which a dormant member resumes. */
export interface Resumption {
  /** Higher than every epoch that the resuming members have seen. */
  readonly epoch: number;
  /** The new configuration, for the member with the most recent log. Empty for the others, which receive it from that member. */
  readonly members: Members;
  /** The Unix time in microseconds, after which the log continues so that fencing tokens never repeat. */
  readonly index: number;
}

export function dormantStateOf({ id, number, dormant }: Identity, records: GroupRecords): DormantState {
  const { index: last, epoch: lastEpoch } = records.entries.at(-1) ?? records.snapshot;
  const members = [...membersIn(records)].map(([number, entry]) => ({
    number,
    part: entry.part,
    ...parseMember(entry),
  }));
  return { id, number, isBackup: dormant === 'backup', members, last, lastEpoch, epoch: records.state.epoch };
}

/** `order` is the replica's `--order`, which a group that is restored from a backup takes. `index` is as in `Resumption`. */
export function resumedIdentity(
  before: Identity,
  group: string,
  id: string,
  order: OrderName | undefined,
  index: number,
): Identity {
  const identity = { group, id, number: before.number };
  const { generation, ancestors } = lineageOf(before);
  if (before.dormant === 'backup') {
    // The index follows the clock, so of two restores of one backup the later one wins.
    const lineage = { generation: Math.max(index, generation + 1), ancestors: merged(ancestors, [before.id]) };
    return { ...identity, order: order ?? before.order ?? 'raft', ...(before.isClone === true ? {} : lineage) };
  }
  const rescuedFrom = [...(before.rescuedFrom ?? []), before.id];
  // An operator who resumes fenced data prefers it to the restored group, which is then fenced in turn.
  const raised = before.fencedBy === undefined ? generation : Math.max(index, before.fencedBy.generation + 1);
  return {
    ...identity,
    order: before.order ?? 'raft',
    rescuedFrom,
    ...(raised === 0 ? {} : { generation: raised, ancestors }),
  };
}

/** If the resumption has members, the log must be compacted. */
export function resumedRecords(records: GroupRecords, { epoch, members, index }: Resumption): GroupRecords {
  const state = { epoch: Math.max(epoch, records.state.epoch + 1), votedFor: null };
  if (members.size === 0) return { ...records, state };
  // The log is then more recent than any other, so that this member wins the first election.
  return continued(records, indexAfterLoss(records.snapshot.index, index), state.epoch, members);
}
