import type { StampedWrite, Step } from './operation.js';

/** Every check, in the order of a report. docs/internals/testing/checks.md says what each one verifies. */
export const CHECKS = [
  'operations',
  'stamps',
  'order',
  'vectors',
  'prefix',
  'store',
  'oracle',
  'changes',
  'at-most-once',
  'deletes',
  'expiry',
  'durability',
  'convergence',
  'read-your-writes',
  'read-your-writes-set',
  'monotonic-reads',
  'monotonic-reads-set',
  'writes-follow-reads',
  'writes-follow-reads-set',
  'monotonic-writes',
  'monotonic-writes-set',
  'causal',
  'atomicity',
  'linearizable',
  'serializable',
] as const;

/** The checks of devices. A report lists them only if the history has devices. */
export const DEVICE_CHECKS = [
  'device-once',
  'device-batches',
  'device-monotonic',
  'device-permissions',
  'device-later-wins',
  'device-conflicts',
  'device-convergence',
  'device-content',
] as const;

export type CheckName = (typeof CHECKS | typeof DEVICE_CHECKS)[number];

/** The documented limits that can excuse a violation. docs/internals/testing/checks.md says what each excuses. */
export type Excuse =
  | 'late-write'
  | 'late-retry'
  | 'dropped-tombstone'
  | 'gap'
  | 'copied-replica'
  | 'hidden-early'
  | 'lost-disk'
  | 'reverted-disk'
  | 'given-up'
  | 'aged-content'
  | 'bounds-only'
  | 'presumed';

export interface Violation {
  readonly check: CheckName;
  /** Describes the violation, with the events concerned. */
  readonly message: string;
  /** The request that shows it; absent if there is none. */
  readonly request?: Pick<Step, 'begin' | 'replica'>;
}

/** The operation that breaks a session guarantee, and the write that it misses, if the history shows that. */
export interface Evidence {
  readonly step: Step;
  readonly needed: StampedWrite | undefined;
}

export interface CheckSummary {
  readonly check: CheckName;
  /** The number of operations, pairs or states that were checked. If it is 0, the check proves nothing. */
  readonly looked: number;
  readonly violations: number;
  /** The number of further cases that a documented limit excused. */
  readonly excused: number;
}

export interface CheckReport {
  /** True if nothing is wrong. */
  readonly ok: boolean;
  readonly reads: number;
  readonly writes: number;
  readonly states: number;
  readonly checks: readonly CheckSummary[];
  /** The first violations of each check, up to `VIOLATIONS_KEPT`. */
  readonly violations: readonly Violation[];
  /** The excused cases of all checks, counted by cause. */
  readonly excuses: Readonly<Partial<Record<Excuse, number>>>;
  /** The clients without a session line. No session guarantee was checked for them. */
  readonly withoutSession: readonly string[];
}

/** The most violations of one check that a report lists. A broken history may have thousands. */
export const VIOLATIONS_KEPT = 20;

/** Collects violations, and counts the items that each check has examined. */
export class Findings {
  readonly #checked = new Map<CheckName, number>();
  readonly #found = new Map<CheckName, number>();
  readonly #excused = new Map<CheckName, number>();
  readonly #violations: Violation[] = [];
  readonly excuses: Partial<Record<Excuse, number>> = {};

  /** Receives each violation that has evidence, even beyond `VIOLATIONS_KEPT`. */
  onEvidence: ((check: CheckName, evidence: Evidence) => void) | null = null;

  looked(check: CheckName, count = 1): void {
    this.#checked.set(check, (this.#checked.get(check) ?? 0) + count);
  }

  violated(check: CheckName, message: () => string, evidence?: Evidence): void {
    if (evidence !== undefined) this.onEvidence?.(check, evidence);
    const found = (this.#found.get(check) ?? 0) + 1;
    this.#found.set(check, found);
    if (found > VIOLATIONS_KEPT) return;
    const request = evidence && { begin: evidence.step.begin, replica: evidence.step.replica };
    this.#violations.push({ check, message: message(), ...(request && { request }) });
  }

  /** Counts a case as excused, or as a violation if it has no excuse. */
  judge(check: CheckName, excuse: Excuse | null, message: () => string, evidence?: Evidence): void {
    if (excuse === null) this.violated(check, message, evidence);
    else this.excused(check, excuse);
  }

  excused(check: CheckName, excuse: Excuse): void {
    this.#excused.set(check, (this.#excused.get(check) ?? 0) + 1);
    this.excuses[excuse] = (this.excuses[excuse] ?? 0) + 1;
  }

  get violations(): readonly Violation[] {
    return this.#violations;
  }

  get summaries(): readonly CheckSummary[] {
    const hasDevices = DEVICE_CHECKS.some((check) => this.#checked.has(check) || this.#found.has(check));
    return [...CHECKS, ...(hasDevices ? DEVICE_CHECKS : [])].map((check) => ({
      check,
      looked: this.#checked.get(check) ?? 0,
      violations: this.#found.get(check) ?? 0,
      excused: this.#excused.get(check) ?? 0,
    }));
  }
}
