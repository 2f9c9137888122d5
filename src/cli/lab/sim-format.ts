import { formatCount } from '../../base/printable.js';
import { divideFaults } from '../../lab/sim/fault-counts.js';
import type { Counts, Verdict } from '../../lab/sim/verdict.js';

const HOUR_MS = 3_600_000;
const MINUTE_MS = 60_000;
const YEAR_MS = 365 * 24 * HOUR_MS;

/**
 * Formats the results of one or many runs with one fact per line, as `barista sim --help` documents it. `processorMs`
 * is the total CPU time; null if unknown.
 */
export function formatSummary(
  { virtualMs, operations, faults: counts, checked, excused, excuses, reached }: Totals,
  realMs: number,
  checkMs: number,
  processorMs: number | null,
): readonly string[] {
  const done = sum(operations);
  const { faults, messages } = divideFaults(counts);
  const perCore = processorMs === null ? '' : `, ${formatCount((done / processorMs) * MINUTE_MS)} a minute of one core`;
  return [
    `time ${formatDuration(virtualMs)} in ${formatDuration(realMs)}, ${formatCount(virtualMs / realMs)} times real time; checks took ${formatDuration(checkMs)}`,
    `operations ${formatCount(done)}, ${formatCount((done / realMs) * MINUTE_MS)} a minute${perCore}: ${formatCounts(operations)}`,
    `faults ${formatCount(sum(faults))}: ${formatCounts(mostFirst(faults))}`,
    ...(sum(messages) === 0
      ? []
      : [`messages ${formatCount(sum(messages))} disturbed: ${formatCounts(mostFirst(messages))}`]),
    `checked ${formatCounts(checked, excused)}`,
    ...(sum(excuses) === 0 ? [] : [`excused ${formatCount(sum(excuses))}: ${formatCounts(mostFirst(excuses))}`]),
    ...(reached === undefined ? [] : [`reached ${formatCounts(mostFirst(reached))}`]),
  ];
}

export const NO_OPERATION = 'nothing was judged: no client made a request; raise --hours, --minutes or --clients';

/** False if the runs had no request, so that they prove nothing. */
export function hasJudged({ operations }: Totals): boolean {
  return sum(operations) > 0;
}

export type Totals = Pick<
  Verdict,
  'virtualMs' | 'operations' | 'faults' | 'checked' | 'excused' | 'excuses' | 'reached'
>;

export function addTotals(a: Totals, b: Totals): Totals {
  return {
    virtualMs: a.virtualMs + b.virtualMs,
    operations: addCounts(a.operations, b.operations),
    faults: addCounts(a.faults, b.faults),
    checked: addCounts(a.checked, b.checked),
    excused: addCounts(a.excused, b.excused),
    excuses: addCounts(a.excuses, b.excuses),
    ...((a.reached ?? b.reached) && { reached: addCounts(a.reached ?? {}, b.reached ?? {}) }),
  };
}

export const NO_TOTALS: Totals = { virtualMs: 0, operations: {}, faults: {}, checked: {}, excused: {}, excuses: {} };

function addCounts(a: Counts, b: Counts): Counts {
  const sums: Record<string, number> = { ...a };
  for (const [name, count] of Object.entries(b)) sums[name] = (sums[name] ?? 0) + count;
  return sums;
}

function sum(counts: Counts): number {
  return Object.values(counts).reduce((total, count) => total + count, 0);
}

/** Sorts the counts in descending order, independently of the input order. */
function mostFirst(counts: Counts): Counts {
  return Object.fromEntries(Object.entries(counts).sort(([a, m], [b, n]) => n - m || (a < b ? -1 : 1)));
}

/** Formats counts like `prefix 1,200 (2 excused), store 800`; `none` if there are none. */
function formatCounts(counts: Counts, excused: Counts = {}): string {
  const format = ([name, count]: [string, number]): string =>
    `${name} ${formatCount(count)}${formatExcused(excused[name] ?? 0)}`;
  const some = Object.entries(counts).filter(([, count]) => count > 0);
  return some.length === 0 ? 'none' : some.map(format).join(', ');
}

/** Formats the number of excused cases, to follow the number of checked ones. */
export function formatExcused(count: number): string {
  return count === 0 ? '' : ` (${formatCount(count)} excused)`;
}

/** Formats a duration like `1.5 s`, `12 min`, `3 h` or `2.1 years`. */
export function formatDuration(ms: number): string {
  if (ms < MINUTE_MS) return `${rounded(ms / 1000)} s`;
  if (ms < HOUR_MS) return `${rounded(ms / MINUTE_MS)} min`;
  return ms < YEAR_MS ? `${rounded(ms / HOUR_MS)} h` : `${rounded(ms / YEAR_MS)} years`;
}

function rounded(number: number): string {
  return String(Math.round(number * 100) / 100);
}
