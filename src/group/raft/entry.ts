/**
 * Identifies a member of a group. Numbers are never reused: a member that lost its disk rejoins under a new one, so
 * that no quorum relies on the votes and entries that it has forgotten.
 */
export type MemberNumber = number;

/**
 * The role of a member:
 *
 * - A `voter` stores the data, and may lead.
 * - A `witness` votes and stores log positions, but no data, so it never leads. It is the tiebreaker for two full-size
 *   machines.
 * - A `learner` stores the data, and does not count towards a quorum.
 */
export type MemberRole = 'voter' | 'witness' | 'learner';

export interface MemberEntry {
  readonly part: MemberRole;
  /** The member's address, opaque to Raft. It is in the log because members need it to elect a leader. */
  readonly name: string;
}

/** The members of a group, by number. */
export type Members = ReadonlyMap<MemberNumber, MemberEntry>;

/** The role of a member; null if there is no such member. */
export function roleOf(members: Members, number: MemberNumber): MemberRole | null {
  return members.get(number)?.part ?? null;
}

/** A log position. Two logs that contain the same position are identical up to it (Log Matching). */
export interface Position {
  readonly index: number;
  /** The epoch (Raft's term) of the leader that appended the entry. */
  readonly epoch: number;
}

export interface Entry extends Position {
  /** Null for a new leader's no-op entry, and for a membership change. */
  readonly command: Uint8Array | null;
  /** The new membership; null if it is unchanged. It takes effect when the entry is appended, not when it commits. */
  readonly members: Members | null;
}

/** The last position that a snapshot covers, and the membership at that position. */
export interface SnapshotHead extends Position {
  readonly members: Members;
}

/** True if a log that ends at `a` is less up-to-date than one that ends at `b` (Raft, section 5.4.1). */
export function isBehind(a: Position, b: Position): boolean {
  return a.epoch === b.epoch ? a.index < b.index : a.epoch < b.epoch;
}

export function isSamePosition(a: Position, b: Position): boolean {
  return a.index === b.index && a.epoch === b.epoch;
}
