import { formatCount } from '../../base/printable.js';
import type { GuaranteeName } from './history.js';

/** The lines that are listed for one reason. */
const LINES_SHOWN_MAX = 10;

export const NOTHING_JUDGED = 'nothing was judged: the history has no read or write that a replica served';

/** A command of a script that breaks a session guarantee. */
export interface Anomaly {
  /** `causal` stands for all four together. */
  readonly guarantee: GuaranteeName | 'causal';
  /** True if the client had asked for the guarantee, so that Barista is at fault. */
  readonly isOn: boolean;
  /** False if the replica lacked a write, but the result of the read does not prove that. */
  readonly isVisible: boolean;
  readonly line: number;
  /** The line of the write that it misses; null if unknown. */
  readonly cause: number | null;
  readonly what: string;
}

export interface ScriptReport {
  /** In line order. */
  readonly anomalies: readonly Anomaly[];
  /** True if there are more than those. */
  readonly hasMore: boolean;
  /** The number of commands that a replica served, and that it refused with ERR_DEP. */
  readonly served: number;
  readonly refused: number;
  /** The lines that could not be judged, by reason. */
  readonly unjudged: ReadonlyMap<string, readonly number[]>;
}

export function describeAnomaly({ guarantee, isOn, what }: Anomaly): string {
  const name = guarantee === 'causal' ? 'causal consistency' : guarantee;
  return `${what} (${name} ${isOn ? 'is on, and was violated' : 'is off, and would have prevented this'})`;
}

export function nameLines(lines: readonly number[]): string {
  const more = lines.length > LINES_SHOWN_MAX ? ` and ${formatCount(lines.length - LINES_SHOWN_MAX)} more` : '';
  return `${lines.length === 1 ? 'line' : 'lines'} ${lines.slice(0, LINES_SHOWN_MAX).join(', ')}${more}`;
}

export function describeUnjudged({ unjudged }: ScriptReport): readonly string[] {
  return Array.from(unjudged, ([why, lines]) => `not judged: ${nameLines(lines)}: ${why}`);
}

export function describeScriptReport(report: ScriptReport): readonly string[] {
  const { anomalies, hasMore, served, refused } = report;
  const count = anomalies.length;
  const found = `${hasMore ? 'more than ' : ''}${count === 0 ? 'no' : count} ${count > 1 ? 'anomalies' : 'anomaly'}`;
  const refusals = refused === 0 ? '' : `; the guarantees refused ${formatCount(refused)} more with ERR_DEP`;
  return [
    ...anomalies.map((anomaly) => `line ${anomaly.line}: ${describeAnomaly(anomaly)}`),
    ...describeUnjudged(report),
    served === 0
      ? NOTHING_JUDGED
      : `${found} in ${formatCount(served)} ${served === 1 ? 'request' : 'requests'}${refusals}`,
  ];
}
