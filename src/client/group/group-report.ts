import type { Address } from '../../base/address.js';
import type { GroupStatus } from '../../group/host/calls.js';
import type { Position } from '../../group/raft/entry.js';

/** The states that a group's members reported in one poll. */
export interface GroupReport {
  /** The leader's state; without a leader, that of the member with the highest applied index. */
  readonly state: GroupStatus;
  /** The state of each responding member, by number. */
  readonly answers: ReadonlyMap<number, GroupStatus>;
  /** By number, the address of each member that responded at an address other than the one in `state`. */
  readonly elsewhere?: ReadonlyMap<number, Address>;
  /** By number, why the TLS handshake with a member was rejected. Such a member is running. */
  readonly rejections?: ReadonlyMap<number, string>;
  /** The addresses at which members of a different group with the same name responded. */
  readonly foreign?: readonly Address[];
  /** The addresses of replicas whose group was replaced by a restore. A replica is not fenced if the caller may not fence it. */
  readonly former?: readonly { readonly address: Address; readonly isFenced: boolean }[];
  /** The address of a member of the restored group, if `state` is of the group that it has replaced. */
  readonly successorAt?: Address;
}

/** True if any member of the group reports this member as revoked. */
export function isReportedRevoked({ state, answers }: GroupReport, member: number): boolean {
  return [state, ...answers.values()].some(({ id, revoked }) => id === state.id && revoked?.includes(member));
}

/** Returns the end of a member's log. */
export function endOf(own: GroupStatus | undefined): Position {
  return { index: own?.last ?? own?.applied ?? 0, epoch: own?.lastEpoch ?? 0 };
}
