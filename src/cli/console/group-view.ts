import { type Address, formatAddress } from '../../base/address.js';
import { MemberFinder } from '../../client/group/member-finder.js';
import type { GroupView } from '../../console/calls.js';
import type { GroupStatus } from '../../group/host/calls.js';
import { groupStatusLines, isReplaced, summaryOf } from '../group/group-status.js';
import { describePostgres } from '../postgres/postgres-status.js';
import type { Probe } from './probe.js';

interface Member {
  readonly probe: Probe;
  readonly state: GroupStatus;
}

/** Returns the responding replicas that run a group. The leader is first, or else the one that has applied most. */
export function membersAmong(probes: readonly Probe[]): readonly Member[] {
  const rank = ({ state }: Member): number => (state.id === null || state.fencedBy ? 0 : leads(state) ? 2 : 1);
  return probes
    .flatMap((probe) => (probe.state === 'up' && probe.reading?.group ? [{ probe, state: probe.reading.group }] : []))
    .sort(
      (a, b) =>
        rank(b) - rank(a) || (b.state.lastEpoch ?? 0) - (a.state.lastEpoch ?? 0) || b.state.applied - a.state.applied,
    );
}

function leads({ leader, number }: GroupStatus): boolean {
  return leader !== null && leader === number;
}

/** Describes the group as `barista group status` does, but from the last polls: it sends nothing, and fences nobody. */
export async function groupView(probes: readonly Probe[]): Promise<GroupView | null> {
  const responding = membersAmong(probes);
  const latest = responding[0]?.state ?? probes.find(({ reading }) => reading?.group)?.reading?.group;
  if (latest == null) return null;
  const states = new Map(responding.map(({ probe, state }) => [formatAddress(probe.address), state]));
  const stateAt = async (address: Address): Promise<GroupStatus> =>
    states.get(formatAddress(address)) ??
    Promise.reject(probes.find((probe) => formatAddress(probe.address) === formatAddress(address))?.error);
  const addresses = responding.map(({ probe }) => probe.address);
  const state = responding.length > 0 ? latest : { ...latest, leader: null, progress: [] };
  const report = await new MemberFinder(addresses, stateAt).report(state);
  const { group: name, id, applied, dormant } = report.state;
  if (id === null || dormant !== undefined || isReplaced(report)) {
    const notices = groupStatusLines(report).map((line) => line.replace(/^notice +/, ''));
    return { name, leader: null, applied, members: [], notices };
  }
  const { members, notices } = summaryOf(report);
  return {
    name,
    leader: members.find(({ isLeader }) => isLeader)?.replica ?? null,
    applied,
    members: members.map(({ replica, address, part, isLeader, holds, behind, trouble, number }) => ({
      id: replica,
      at: formatAddress(address),
      part,
      isLeader,
      matchIndex: holds,
      behind,
      trouble,
      postgres: describePostgres(report.answers.get(number)?.postgres),
    })),
    notices,
  };
}
