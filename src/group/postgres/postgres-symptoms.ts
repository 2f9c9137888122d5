import { RETRIED_MS, type Symptom, SymptomTimer } from '../host/symptoms.js';
import type { MemberState } from './failover/ports.js';
import { WAIT_KINDS, type WriteWaits } from './failover/write-waits.js';

/** A standby stops streaming for a moment whenever its source changes, and starts for a moment in each failed attempt. */
const FLICKER_MS = 1_000;

export interface PostgresSample {
  /** The role of the local server; null if the replica is not a member that stores data. */
  readonly role: MemberState['role'] | null;
  /** The role that the primary at another member has recently reported. */
  readonly primaryRole: MemberState['role'] | undefined;
  /** True if the local server cannot start or serve clients, or finds damaged pages. */
  readonly hasFault: boolean;
  readonly writes: WriteWaits | null;
}

/** Notices the lasting failures that the clients of a member's PostgreSQL meet. It causes no failover. */
export class PostgresSymptoms {
  readonly #primary = new SymptomTimer('no-primary');
  readonly #reads = new SymptomTimer('unreadable', FLICKER_MS);
  readonly #writes = WAIT_KINDS.map((kind) => ({ kind, timer: new SymptomTimer('writes-wait', RETRIED_MS) }));
  #lastWrites: WriteWaits | null = null;

  get symptoms(): readonly Symptom[] {
    const waits = this.#writes.flatMap(({ timer }) => timer.symptoms).sort((a, b) => b.ms - a.ms);
    return [...this.#primary.symptoms, ...this.#reads.symptoms, ...waits.slice(0, 1)];
  }

  sample({ role, primaryRole, hasFault, writes }: PostgresSample, now: number): void {
    const hasPrimary = role === 'serves' || primaryRole === 'serves';
    this.#primary.sample(role !== null && !hasPrimary, now);
    // Without a primary no standby serves reads, and the symptom above says so.
    this.#reads.sample(role !== null && (hasFault || (hasPrimary && role === 'prepares')), now);

    for (const { kind, timer } of this.#writes) {
      if (writes === null || writes[kind].mark !== this.#lastWrites?.[kind].mark) timer.end();
      else timer.sample(writes[kind].isWaiting, now);
    }
    this.#lastWrites = writes;
  }
}
