import { Anomalies } from './anomalies.js';
import { checkAtMostOnce } from './at-most-once.js';
import { checkAtomicity } from './atomicity.js';
import { checkCausal } from './causal.js';
import { checkChanges } from './changes.js';
import { checkConvergence } from './convergence.js';
import { checkDevices } from './device/check.js';
import { checkDurability } from './durability.js';
import { checkExpiry } from './expiry.js';
import { checkGroup } from './group/check.js';
import type { Header, History, HistoryEvent } from './history.js';
import type { Merges } from './merge.js';
import { checkOperations } from './operations.js';
import { checkOracle, checkTombstones } from './oracle.js';
import { checkOrder } from './order.js';
import { PossibleStamps } from './possible-stamps.js';
import { checkPrefix } from './prefix.js';
import { PresumedExcuses } from './presumed-excuses.js';
import { checkReadGuarantees } from './read-guarantees.js';
import { RecordedExcuses } from './recorded-excuses.js';
import { Recording } from './recording.js';
import { findRemovals } from './removals.js';
import { type CheckReport, Findings } from './report.js';
import type { ScriptReport } from './script-report.js';
import { checkStore } from './store.js';
import { checkTransactions } from './transactions/check.js';
import { checkVectors } from './vectors.js';
import { checkWriteGuarantees } from './write-guarantees.js';

const NONE: Merges = () => undefined;

/**
 * Checks a recorded history against Barista's guarantees. The checker knows the cluster only from the history, and
 * shares no code with it: it has its own definitions of the total order, of what a vector covers, and of which write
 * replaces another.
 *
 * A correct history has no violations. Where the history has too little information, nothing is reported.
 */
export function checkHistory({ header, events }: History, merges: Merges = NONE): Verdict {
  const checker = new HistoryChecker(header, merges);
  for (const event of events) checker.take(event);
  return checker.report();
}

/** `script` is set for the history of a script. */
export type Verdict = CheckReport & { readonly script?: ScriptReport };

/** Checks a history that arrives event by event. */
export class HistoryChecker {
  readonly #findings = new Findings();
  readonly #recording: Recording;
  /** Null unless the history is that of a script. */
  readonly #anomalies: Anomalies | null;

  /** `merges` looks up merge procedures. Values that depend on an unknown one are not checked. */
  constructor(header: Header, merges: Merges = NONE) {
    this.#recording = new Recording(header, this.#findings, merges);
    this.#anomalies = header.script ? new Anomalies(this.#recording, this.#findings) : null;
  }

  take(event: HistoryEvent): void {
    this.#recording.take(event);
    this.#anomalies?.take(event);
  }

  /** Runs all checks. Call it once, after the last event. */
  report(): Verdict {
    const findings = this.#findings;
    const recording = this.#recording;
    recording.end();
    const stamps = new PossibleStamps(recording);
    const excuses = recording.isComplete ? new RecordedExcuses(recording) : new PresumedExcuses(recording, stamps);
    checkOperations(recording, findings);
    checkOrder(recording, findings);
    checkVectors(recording, excuses, findings);
    checkPrefix(recording, stamps, excuses, findings);
    checkStore(recording, findings);
    checkOracle(recording, stamps, excuses, findings);
    checkChanges(recording, stamps, excuses, findings);
    checkAtMostOnce(recording, excuses, findings);
    checkTombstones(recording, findings);
    checkExpiry(recording, findings);
    checkDurability(recording, stamps, findings);
    checkConvergence(recording, excuses, findings);
    const removals = findRemovals(recording, stamps, excuses);
    checkReadGuarantees(recording, stamps, removals, excuses, findings);
    checkWriteGuarantees(recording, stamps, removals, excuses, findings);
    checkCausal(recording, stamps, removals, excuses, findings);
    checkAtomicity(recording, stamps, findings);
    checkGroup(recording.ofGroup, findings);
    checkTransactions(recording.transactions, findings);
    checkDevices(recording, findings);
    const { reads, writes, states } = recording;
    const checks = findings.summaries;
    const ok = checks.every(({ violations }) => violations === 0);
    const clients = [...recording.clients.values()];
    const withoutSession = clients
      .filter(({ hasSession, steps }) => !hasSession && steps.length > 0)
      .map(({ id }) => id);
    const counts = { reads, writes, states: states.length };
    const named = this.#anomalies === null ? {} : { script: this.#anomalies.report(stamps, excuses) };
    return {
      ok,
      ...counts,
      ...named,
      checks,
      violations: findings.violations,
      excuses: findings.excuses,
      withoutSession,
    };
  }
}
