import type { Address } from '../../base/address.js';
import type { GroupStatus } from '../../group/host/calls.js';
import type { Position } from '../../group/raft/entry.js';

/** All that members have said of a group at one time. */
export interface GroupReport {
  /** The state at the leader; without one, at the member that has applied most. */
  readonly state: GroupStatus;
  /** By number, the members that answered, each with its own state. */
  readonly answers: ReadonlyMap<number, GroupStatus>;
  /** By number, the address of each member that answered at another address than `state` has for it. */
  readonly elsewhere?: ReadonlyMap<number, Address>;
  /** The addresses at which members of another group of the same name answered. */
  readonly foreign?: readonly Address[];
}

/** Returns the end of a member's log. */
export function endOf(own: GroupStatus | undefined): Position {
  return { index: own?.last ?? own?.applied ?? 0, epoch: own?.lastEpoch ?? 0 };
}
