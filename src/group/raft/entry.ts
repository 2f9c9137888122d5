/**
 * Names a member of a group. A number is given once: a member that lost its disk comes back under another one, so that
 * nobody counts on what it has forgotten.
 */
export type MemberNumber = number;

/**
 * The part that a member takes:
 *
 * - A `voter` holds the data, and may lead.
 * - A `witness` votes and holds the positions of the log, but no data, so it never leads. It serves people with two
 *   machines and a small third one.
 * - A `learner` holds the data, and is not counted.
 */
export type Part = 'voter' | 'witness' | 'learner';

export interface MemberEntry {
  readonly part: Part;
  /** Where others reach the member, as its caller writes it. Members need it to elect a leader, so it is in the log. */
  readonly name: string;
}

/** The members of a group, by number. */
export type Members = ReadonlyMap<MemberNumber, MemberEntry>;

/** The part of a member; null if there is none of this number. */
export function partOf(members: Members, number: MemberNumber): Part | null {
  return members.get(number)?.part ?? null;
}

/** A place in the log. Two logs that have the same position are equal up to there. */
export interface Position {
  readonly index: number;
  /** The epoch of the leader that gave the entry its place. */
  readonly epoch: number;
}

/** An entry of the log. */
export interface Entry extends Position {
  /** The command; null for an entry with which a leader begins, or which changes the members. */
  readonly command: Uint8Array | null;
  /** The members from this entry on; null if they stay. They count as soon as the entry is in the log. */
  readonly members: Members | null;
}

/** The position up to which a snapshot stands for the log, and the members there. */
export interface SnapshotHead extends Position {
  readonly members: Members;
}

/** True if a log that ends at `a` may lack entries that one which ends at `b` has. */
export function isBehind(a: Position, b: Position): boolean {
  return a.epoch === b.epoch ? a.index < b.index : a.epoch < b.epoch;
}

export function isSamePosition(a: Position, b: Position): boolean {
  return a.index === b.index && a.epoch === b.epoch;
}
