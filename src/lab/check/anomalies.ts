import { findUncausalReads, type UncausalRead } from './causal-needs.js';
import type { Excuses } from './excuses.js';
import type { GuaranteeName, HistoryEvent } from './history.js';
import type { Client, Step } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import { checkReadGuarantees } from './read-guarantees.js';
import type { Recording } from './recording.js';
import { findRemovals } from './removals.js';
import { type CheckName, type Evidence, Findings } from './report.js';
import type { Anomaly, ScriptReport } from './script-report.js';
import { checkWriteGuarantees } from './write-guarantees.js';

/** The anomalies that are named for one guarantee while it is on, and as many while it is off. */
const ANOMALIES_MAX = 100;

const CHECK_OF = new Map<GuaranteeName, typeof checkReadGuarantees>([
  ['read-your-writes', checkReadGuarantees],
  ['monotonic-reads', checkReadGuarantees],
  ['writes-follow-reads', checkWriteGuarantees],
  ['monotonic-writes', checkWriteGuarantees],
]);

/** Names the findings of the session checks by the lines of a script. */
export class Anomalies {
  readonly #recording: Recording;
  /** The line of each request, by the time at which it began. The requests of a script do not overlap. */
  readonly #lines = new Map<number, number>();
  readonly #unjudged = new Map<string, number[]>();
  /** For each guarantee, on or off, the anomalies by their lines. */
  readonly #found = new Map<string, Map<number, Anomaly>>();
  readonly #counts = { served: 0, refused: 0, hasMore: false };

  /** `findings` are those of the guarantees that the clients asked for. */
  constructor(recording: Recording, findings: Findings) {
    this.#recording = recording;
    findings.onEvidence = (check, evidence) => this.#add(check, evidence, true);
  }

  take(event: HistoryEvent): void {
    if (event.type === 'unjudged') {
      const lines = this.#unjudged.get(event.why) ?? [];
      lines.push(event.line);
      this.#unjudged.set(event.why, lines);
    } else if ((event.type === 'read' || event.type === 'write') && !this.#lines.has(event.begin)) {
      this.#lines.set(event.begin, event.line ?? 0);
      if (event.outcome === 'missing') this.#counts.refused += 1;
      else if (event.outcome !== 'failed' && event.outcome !== 'unknown') this.#counts.served += 1;
    }
  }

  /** Repeats the check of each guarantee for the clients that lack it, as if they had asked for it too. */
  report(stamps: PossibleStamps, excuses: Excuses): ScriptReport {
    const recording = this.#recording;
    const asked = Array.from(recording.clients.values(), (client) => [client, client.guarantees] as const);
    for (const [guarantee, run] of CHECK_OF) {
      for (const [client, own] of asked) client.guarantees = new Set(own.has(guarantee) ? [] : [...own, guarantee]);
      const findings = new Findings();
      findings.onEvidence = (check, evidence) => {
        if (guaranteeOf(check) === guarantee) this.#add(check, evidence, false);
      };
      run(recording, stamps, findRemovals(recording, stamps, excuses), excuses, findings);
    }
    const uncausal = asked.flatMap(([client, own]) => (own.size < CHECK_OF.size ? [client] : []));
    for (const [client] of asked) client.guarantees = new Set(CHECK_OF.keys());
    this.#addUncausal(findUncausalReads(uncausal, recording, stamps, excuses));
    for (const [client, own] of asked) client.guarantees = own;

    const anomalies = [...this.#found.values()].flatMap((byLine) => [...byLine.values()]);
    return { anomalies: anomalies.sort((a, b) => a.line - b.line), unjudged: this.#unjudged, ...this.#counts };
  }

  /** Adds the reads that no single guarantee explains, since the missing write is on another key or of another client. */
  #addUncausal(reads: readonly UncausalRead[]): void {
    const byLine = new Map<number, Anomaly>();
    const named = [...this.#found.values()];
    for (const { step, needed, isVisible } of reads.toSorted((a, b) => a.step.begin - b.step.begin)) {
      const line = this.#lineOf(step) ?? 0;
      if (named.some((it) => it.has(line))) continue;
      this.#counts.hasMore ||= byLine.size === ANOMALIES_MAX;
      if (byLine.size === ANOMALIES_MAX) break;

      const cause = this.#lineOf(needed.operation);
      const write = `write ${cause === null ? `to ${needed.key}` : `of line ${cause}`}`;
      const readAt = this.#lineOf(readOf({ step, needed }));
      const which = readAt === null ? 'precedes a write that it has read' : `it read in line ${readAt}`;
      const missed = needed.operation?.client === step.client ? `its own ${write}` : `the ${write}, which ${which}`;
      const what = `${step.client.id} ${isVisible ? 'does not read' : `reads at ${step.replica} without`} ${missed}`;
      byLine.set(line, { guarantee: 'causal', isOn: false, isVisible, line, cause, what });
    }
    this.#found.set('causal false', byLine);
  }

  /** Several checks may object to one command. It keeps one anomaly for each guarantee, a visible one if possible. */
  #add(check: CheckName, evidence: Evidence, isOn: boolean): void {
    const guarantee = guaranteeOf(check);
    const line = this.#lineOf(evidence.step) ?? 0;
    const byLine = this.#found.get(`${guarantee} ${isOn}`) ?? new Map<number, Anomaly>();
    this.#found.set(`${guarantee} ${isOn}`, byLine);
    const known = byLine.get(line);
    if (known === undefined && byLine.size === ANOMALIES_MAX) {
      this.#counts.hasMore = true;
      return;
    }

    const isVisible = check === guarantee || this.#showsLack(evidence);
    if (known !== undefined && (known.isVisible || !isVisible)) return;
    const cause = this.#lineOf(evidence.needed?.operation);
    byLine.set(line, { guarantee, isOn, isVisible, line, cause, what: this.#describe(check, evidence, isVisible) });
  }

  /** A missing delete does not show if the key is absent anyway, and no missing write shows behind a later put. */
  #showsLack({ step, needed }: Evidence): boolean {
    if (step.kind === 'write' || needed === undefined) return true;
    if (step.found === null) return needed.value !== null;
    return step.found.change !== null || this.#recording.order(step.found, needed) < 0;
  }

  #describe(check: CheckName, evidence: Evidence, isVisible: boolean): string {
    const { step, needed } = evidence;
    const { id } = clientOf(step);
    if (needed === undefined) return `${id} reads an expired value, after it has seen that time pass`;

    const guarantee = guaranteeOf(check);
    const cause = this.#lineOf(needed.operation);
    const write = `write ${cause === null ? `to ${needed.key}` : `of line ${cause}`}`;
    const isOwn = guarantee === 'read-your-writes' || guarantee === 'monotonic-writes';
    const readAt = isOwn ? null : this.#lineOf(readOf(evidence));
    const missed = isOwn
      ? `its own ${write}`
      : `the ${write}${readAt === null ? '' : `, which it read in line ${readAt}`}`;
    if (step.kind === 'read') {
      return isVisible ? `${id} does not read ${missed}` : `${id} reads at ${step.replica} without ${missed}`;
    }
    return check === guarantee
      ? `${id} gets a stamp before ${missed}`
      : `${id} writes at ${step.replica} without ${missed}`;
  }

  #lineOf(request: { readonly begin: number } | null | undefined): number | null {
    return request == null ? null : (this.#lines.get(request.begin) ?? null);
  }
}

function guaranteeOf(check: CheckName): Anomaly['guarantee'] {
  return check.replace(/-set$/, '') as Anomaly['guarantee'];
}

function clientOf(step: Step): Client {
  return step.kind === 'read' ? step.client : step.operation.client;
}

/** Returns the last earlier read that showed the needed write to the client. */
function readOf({ step, needed }: Evidence): Step | undefined {
  return clientOf(step).steps.findLast(
    (it) =>
      it.kind === 'read' &&
      it.begin < step.begin &&
      (it.found === needed || it.basis.some((write) => write === needed)),
  );
}
