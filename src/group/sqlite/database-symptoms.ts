import { RETRIED_MS, type Symptom, SymptomTimer } from '../host/symptoms.js';

/** A process that keeps exiting is open for a moment of each attempt. This many milliseconds span its pauses. */
const RESTART_MS = 3_000;

/** The state of a database at a member. */
export interface DatabaseSample {
  /** False while its process is not running, and while its file is in doubt or is being replaced. */
  readonly isComplete: boolean;
  readonly isDisputed: boolean;
  /** True if no member has a copy without damage. */
  readonly isDamaged: boolean;
  /** True if a read waits for the process to apply entries. */
  readonly hasWaitingReads: boolean;
  /** True if a write waits in the queue, or for the log. */
  readonly hasWaitingWrites: boolean;
  /** True if a write waits inside the process, behind another. */
  readonly hasPipelinedWrites: boolean;
  /** True if a new write would execute at once. */
  readonly isWritable: boolean;
}

/** Notices the lasting failures that the clients of a database meet at this member. */
export class DatabaseSymptoms {
  readonly #name: string;
  readonly #down = new SymptomTimer('unreadable', RESTART_MS);
  readonly #reads = new SymptomTimer('unreadable');
  readonly #writes = new SymptomTimer('writes-wait', RETRIED_MS);
  readonly #dispute = new SymptomTimer('disputed');
  /** No failover ends this condition, so it is reported with the second sample. */
  readonly #damage = new SymptomTimer('damaged', 0, 1);
  /** The events since the last sample. */
  readonly #events = new Set<'report' | 'crash' | 'queued'>();
  /** When SQLite last called the database malformed. */
  #malformedAt = Number.NEGATIVE_INFINITY;

  constructor(name: string) {
    this.#name = name;
  }

  get symptoms(): readonly Symptom[] {
    const unreadable = this.isDown ? this.#down : this.#reads;
    const symptoms = [this.#damage, unreadable, this.#writes, this.#dispute].flatMap((timer) => timer.symptoms);
    return symptoms.map((symptom) => ({ database: this.#name, ...symptom }));
  }

  /** True if the database has been unusable here for long. A slow disk or a long statement never causes that. */
  get isDown(): boolean {
    return this.#down.symptoms.length > 0;
  }

  note(event: 'report' | 'crash' | 'queued'): void {
    this.#events.add(event);
  }

  noteCommit(): void {
    this.#writes.end();
  }

  noteMalformed(now: number): void {
    this.#malformedAt = now;
  }

  sample(state: DatabaseSample, now: number): void {
    const events = this.#events;
    const isSilent = !events.has('report');
    // The file that SQLite rejected is being replaced.
    if (!state.isComplete) this.#malformedAt = Number.NEGATIVE_INFINITY;
    this.#down.sample(!state.isComplete || events.has('crash'), now);
    this.#reads.sample((state.hasWaitingReads && isSilent) || now < this.#malformedAt + RETRIED_MS, now);
    this.#dispute.sample(state.isDisputed, now);
    this.#damage.sample(state.isDamaged, now);

    const isWaiting = state.hasWaitingWrites || events.has('queued') || (state.hasPipelinedWrites && isSilent);
    if (state.isWritable) this.#writes.end();
    else this.#writes.sample(isWaiting, now);
    events.clear();
  }
}
