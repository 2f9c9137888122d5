import { GROUP_VERSION } from '../machine/group-codec.js';
import type { GroupStatus } from './calls.js';
import { lineageOf } from './lineage.js';
import type { LocalMember, ServedGroupParts } from './local-member.js';

/** The group's status as this replica sees it. */
export function statusOf(local: LocalMember, parts: ServedGroupParts): GroupStatus {
  const { host, identity, fault, dormant, fenced, symptoms } = local;
  const silences = host?.idleTimes;
  const postgres = parts.postgres?.() ?? null;
  const awakeReason = host?.awakeReason ?? null;
  const copying = parts.databases?.copying ?? [];
  const lineage = identity === null ? null : lineageOf(identity);
  const revoked = local.revokedMembers();
  const missingServices = host === null ? [] : local.peers.missingServices;
  const outdated = host === null ? [] : local.peers.outdated;
  const leader = host?.leader ?? null;
  // A member with a failed disk receives no messages, so its leader is stale. So is a leader that it refuses.
  const isLeaderStale = fault !== null || (leader !== null && revoked.includes(leader));
  const order = identity === null ? parts.order : (identity.order ?? 'raft');

  return {
    group: parts.name,
    id: identity?.id ?? null,
    number: identity?.number ?? null,
    leader: isLeaderStale ? null : leader,
    members: [...(host?.members ?? [])].map(([number, member]) => ({
      number,
      part: member.part,
      ...local.peers.addresses.resolve(member),
    })),
    applied: host?.applied ?? 0,
    progress: [...(host?.matches ?? [])].map(([number, index]) => {
      const silentMs = silences?.get(number);
      return { number, index, ...(silentMs === undefined ? {} : { silentMs: Math.round(silentMs) }) };
    }),
    ...(host === null ? {} : { last: host.last.index, lastEpoch: host.last.epoch, flushMs: Math.round(host.flushMs) }),
    ...(fault === null ? {} : { fault: fault.code }),
    ...(postgres === null ? {} : { postgres }),
    ...(copying.length === 0 ? {} : { copying }),
    ...(order === undefined ? {} : { order }),
    version: GROUP_VERSION,
    ...(dormant === null ? {} : { dormant: dormant.state }),
    ...(lineage === null || lineage.ancestors.length === 0 ? {} : { lineage }),
    ...(fenced === null ? {} : { fencedBy: fenced.fencedBy }),
    ...(host === null || host.requiredVersion === 1 ? {} : { requiredVersion: host.requiredVersion }),
    ...(host?.isQuiet === true ? { isQuiet: true } : {}),
    ...(awakeReason === null ? {} : { awakeReason }),
    ...(revoked.length === 0 ? {} : { revoked }),
    ...(missingServices.length === 0 ? {} : { missingServices }),
    ...(parts.release === undefined ? {} : { release: parts.release }),
    ...(outdated.length === 0 ? {} : { outdated }),
    ...(symptoms.length === 0 ? {} : { symptoms }),
  };
}
