import type { PrimaryStatus } from './ports.js';
import type { Lsn } from './timeline.js';

/** A shorter hold of the responses is routine, and delays no write for long. In milliseconds. */
const ROUTINE_HOLD_MS = 1_000;

/** One way in which writes can wait at a primary. */
export interface WriteWait {
  readonly isWaiting: boolean;
  /** Changes whenever the progress is made that ends this kind of wait. */
  readonly mark: number;
}

export const WAIT_KINDS = ['commit', 'disk', 'standbys'] as const;

/**
 * `commit`: writes wait for other transactions, and only a commit is progress. `disk`: they wait for the WAL's disk.
 * `standbys`: the only writer waits for the standbys. An import often does the last two, and the WAL then advances.
 */
export type WriteWaits = Readonly<Record<(typeof WAIT_KINDS)[number], WriteWait>>;

/** Derives from a primary's status samples whether its clients' writes wait, and whether they make progress. */
export class WriteWaitTracker {
  #waits: PrimaryStatus['waits'] | null = null;
  #flushed: Lsn = 0;
  #stored: Lsn = 0;
  /** The end of the WAL at the oldest sample with a commit that a quorum does not store yet. */
  #unstoredCommit: Lsn | null = null;
  #progress = 0;
  /** Since when the responses have been held; null while they are not. */
  #heldSince: number | null = null;

  /** `stored` is the WAL that a quorum has flushed; null while too few standbys stream. */
  observe({ waits, hasCommitted, flushed }: PrimaryStatus, stored: Lsn | null): void {
    this.#waits = waits;
    this.#flushed = flushed;
    this.#stored = Math.max(this.#stored, stored ?? 0);

    // A commit whose wait was cancelled is only local, and no progress.
    if (this.#unstoredCommit !== null && this.#stored >= this.#unstoredCommit) this.#noteProgress();
    if (hasCommitted) this.#unstoredCommit ??= flushed;
  }

  hold(now: number): void {
    this.#heldSince ??= now;
  }

  release(now: number): void {
    if (this.#isHeldLong(now)) this.#noteProgress();
    this.#heldSince = null;
  }

  at(now: number): WriteWaits {
    const { writers = 0, forLock = false, forDisk = false, forStandbys = false } = this.#waits ?? {};
    const isBlocked = forLock || (forStandbys && writers > 1) || this.#isHeldLong(now);
    return {
      commit: { isWaiting: isBlocked, mark: this.#progress },
      disk: { isWaiting: forDisk, mark: this.#flushed },
      standbys: { isWaiting: forStandbys, mark: this.#stored },
    };
  }

  #noteProgress(): void {
    this.#progress += 1;
    this.#unstoredCommit = null;
  }

  #isHeldLong(now: number): boolean {
    return this.#heldSince !== null && now >= this.#heldSince + ROUTINE_HOLD_MS;
  }
}
