export interface MemberLimits {
  /**
   * The election timeout. A follower campaigns after this long without a leader; a leader steps down after this long
   * without a quorum.
   */
  readonly electionMs: number;
  readonly heartbeatMs: number;
  /** A leader quiesces its group after this long without a request. */
  readonly idleMs: number;
  /** The approximate limit on the command bytes in one message. */
  readonly messageBytes: number;
  /** The most messages with entries in flight to one follower. */
  readonly messagesMax: number;
}

export const MEMBER_LIMITS: MemberLimits = {
  electionMs: 500,
  heartbeatMs: 50,
  idleMs: 15_000,
  messageBytes: 1024 * 1024,
  messagesMax: 32,
};
