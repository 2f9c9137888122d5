import type { StateLimits } from '../machine/group-state.js';
import { MEMBER_LIMITS, type MemberLimits } from '../raft/limits.js';

export interface GroupLimits extends MemberLimits {
  /** The log is compacted once this many entries, or command bytes, follow the last snapshot. */
  readonly entriesKept: number;
  readonly bytesKept: number;
  /** The size limit of a snapshot chunk. */
  readonly chunkBytes: number;
  /** The most uncommitted proposals at one member. */
  readonly waitingMax: number;
  /** The liveness timeout for a member that is preparing a database copy, in milliseconds. */
  readonly silenceMs: number;
  /** Replaces limits of the state machine, at all members alike. */
  readonly state?: Partial<StateLimits>;
}

export const GROUP_LIMITS: GroupLimits = {
  ...MEMBER_LIMITS,
  entriesKept: 100_000,
  bytesKept: 64 * 1024 * 1024,
  chunkBytes: 1024 * 1024,
  waitingMax: 10_000,
  silenceMs: 5_000,
};
