import { RETRIED_MS, type Symptom, SymptomTimer } from '../host/symptoms.js';
import type { MemberState } from './failover/ports.js';
import type { WriteProgress } from './failover/term.js';

/** A standby stops streaming for a moment whenever its source changes, and starts for a moment in each failed attempt. */
const FLICKER_MS = 1_000;

export interface PostgresSample {
  /** The role of the local server; null if the replica is not a member that stores data. */
  readonly role: MemberState['role'] | null;
  /** The role that the primary at another member has recently reported. */
  readonly primaryRole: MemberState['role'] | undefined;
  /** True if the local server cannot serve clients, or finds damaged pages. */
  readonly hasFault: boolean;
  readonly writes: WriteProgress | null;
}

/** Notices the lasting failures that the clients of a member's PostgreSQL meet. It causes no failover. */
export class PostgresSymptoms {
  readonly #primary = new SymptomTimer('no-primary');
  readonly #reads = new SymptomTimer('unreadable', FLICKER_MS);
  readonly #writes = new SymptomTimer('writes-wait', RETRIED_MS);
  #mark: number | undefined;

  get symptoms(): readonly Symptom[] {
    return [this.#primary, this.#reads, this.#writes].flatMap(({ symptoms }) => symptoms);
  }

  sample({ role, primaryRole, hasFault, writes }: PostgresSample, now: number): void {
    const hasPrimary = role === 'serves' || primaryRole === 'serves';
    this.#primary.sample(role !== null && !hasPrimary, now);
    // Without a primary no standby serves reads, and the symptom above says so.
    this.#reads.sample(hasPrimary && (role === 'prepares' || hasFault), now);

    if (writes === null || writes.mark !== this.#mark) this.#writes.end();
    else this.#writes.sample(writes.isWaiting, now);
    this.#mark = writes?.mark;
  }
}
