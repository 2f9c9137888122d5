import type { Message } from '../raft/message.js';

/** A member is stalled after this many election timeouts, as for etcd's `require-leader`. An election takes less. */
const STALL_TIMEOUTS = 3;

/**
 * Detects that the group may be committing entries which this member does not apply. Either the member knows no leader,
 * or it is behind the leader's commit index and makes no progress, as with a hung disk. The silence of a quiet group
 * does not count.
 */
export class StallTimer {
  readonly #stallMs: number;
  /** The highest commit index that a leader has reported. */
  #commitIndex = 0;
  #applied = 0;
  /** The last time at which the member was up to date or made progress. */
  #currentAt: number;

  constructor(electionMs: number, now: number) {
    this.#stallMs = STALL_TIMEOUTS * electionMs;
    this.#currentAt = now;
  }

  received(message: Message): void {
    if (message.kind === 'append') this.#commitIndex = Math.max(this.#commitIndex, message.commitIndex);
  }

  /** Returns true while the member is stalled. Call it at every tick. */
  check(hasLeader: boolean, applied: number, now: number): boolean {
    if (applied > this.#applied || (hasLeader && applied >= this.#commitIndex)) this.#currentAt = now;
    this.#applied = applied;
    return now - this.#currentAt >= this.#stallMs;
  }
}
