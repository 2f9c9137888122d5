import type { Lsn, Position } from '../failover/timeline.js';

/** A standby is stranded after its replay has crashed this often in a row, or has read the same invalid record this often. */
const CRASHES_MAX = 3;
const INVALID_READS_MAX = 50;

/** PostgreSQL's startup process performs the replay. Signal 9 comes from outside, as when memory is short. */
const REPLAY_CRASH = /startup process \(PID \d+\) (?:exited with|was terminated by signal (?!9))/;
/** A new copy would not remove these causes: a lack of resources, or a setting. */
const OTHER_CAUSE =
  /No space left|quota exceeded|out of (?:shared )?memory|Too many open|parameter settings|FATAL: .*recovery[ _](?:target|stop)/;

export interface ReplaySample {
  readonly replayed: Lsn;
  /** True if the standby has WAL beyond that, and yet waits to try again. */
  readonly isRetrying: boolean;
  /** The position of the replay, if the record that it retries has arrived whole; null otherwise. */
  readonly gap: Position | null;
  readonly isStreaming: boolean;
  /** How often the replay has met an invalid record. */
  readonly invalidReads: number;
}

/**
 * Notices a standby that cannot replay its WAL. PostgreSQL exits at a record that it cannot apply, and reads an invalid
 * one again for ever. Clients can write to the log, so that counts only together with an exit or a stalled replay.
 */
export class ReplayWatch {
  /** The last gap that a sample has shown. It outlasts the server, which may exit before the gap is recorded. */
  gap: Position | null = null;
  #crashes = 0;
  #isStuck = false;
  /** The first sample at the current position. */
  #first: ReplaySample | null = null;

  get isStranded(): boolean {
    return this.#crashes >= CRASHES_MAX || this.#isStuck;
  }

  /** Takes the end of the log of a standby that has exited unexpectedly. */
  exited(log: string): void {
    this.#crashes = REPLAY_CRASH.test(log) && !OTHER_CAUSE.test(log) ? this.#crashes + 1 : 0;
  }

  observe(sample: ReplaySample): void {
    this.gap = sample.gap ?? this.gap;

    const first = this.#first;
    if (first === null || sample.replayed > first.replayed) {
      // Without a stream, the server may only be repeating the replay that has crashed.
      if (sample.isStreaming) this.#crashes = 0;
      this.#isStuck = false;
      this.#first = sample;
    } else if (sample.isRetrying && sample.invalidReads >= first.invalidReads + INVALID_READS_MAX) this.#isStuck = true;
  }

  /** Notes that the replay cannot continue, for a reason that no sample shows. */
  strand(): void {
    this.#isStuck = true;
  }

  /** Call it when the data was replaced, and while a full disk explains the failures. */
  reset(): void {
    this.gap = null;
    this.#crashes = 0;
    this.#isStuck = false;
    this.#first = null;
  }
}
