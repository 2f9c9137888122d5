import { BaristaError, messageOf } from '../../base/errors.js';
import { CORE_LIMITS } from '../../kv/core/model/limits.js';
import { acceptTimeSpan } from '../../kv/core/time/clock.js';
import type { Procedures } from '../../kv/machine/procedures.js';
import { HistoryChecker } from '../check/check.js';
import type { Header, HistoryEvent } from '../check/history.js';
import type { CheckReport } from '../check/report.js';
import { DeterminismChecker, mergesOf } from './merging.js';
import type { Plan } from './plan.js';
import { replicasOf } from './plan-names.js';
import { type RunPorts, type RunResult, runPlan } from './run.js';
import { SIM_LIMITS } from './small-limits.js';

/** A violated guarantee. */
export interface Violation {
  /** The check that found it, or a short name of the failure if the run itself recorded it. */
  readonly check: string;
  /** The message of the first one. */
  readonly message: string;
  /** The number of violations of this kind. */
  readonly count: number;
  /** The virtual time and the replica of the first one, as far as they are known. Set only in a run with a timeline. */
  readonly place?: { readonly at?: number; readonly replica?: string };
}

export type Counts = Readonly<Record<string, number>>;

/** The result of a run that was checked. Plain data, which can be sent between threads. */
export interface Verdict {
  /** A hash over all events and their times. The same plan has the same hash. */
  readonly hash: string;
  readonly virtualMs: number;
  /** The rounds of anti-entropy until the replicas converged, after the faults had ended; null if they did not. */
  readonly rounds: number | null;
  /** The operations of clients, counted by outcome. */
  readonly operations: Counts;
  /** The faults that took effect, counted by kind. */
  readonly faults: Counts;
  /** The number of items that each check examined. */
  readonly checked: Counts;
  /** The number of these that a documented limit excused, by check and by cause. */
  readonly excused: Counts;
  readonly excuses: Counts;
  /** The situations that the progress check has met, by kind; absent if the run has no such check. */
  readonly reached?: Counts;
  /** One for each check that found any. */
  readonly violations: readonly Violation[];
}

export interface CheckPorts {
  /** The merge procedures of all replicas; absent: the built-in ones. */
  readonly procedures?: Procedures;
  /** Returns a checksum, such as CRC-32. */
  readonly checksum: (bytes: Uint8Array) => number;
  readonly onHistory?: (line: Header | HistoryEvent) => void;
  readonly onMinute?: (virtualMs: number) => void;
  readonly makeDatabases?: RunPorts['makeDatabases'];
  readonly timeline?: RunPorts['timeline'];
  /** Called when the plan has run, before the final checks. */
  readonly onRan?: () => void;
}

/** Runs a plan to its end and checks the result. */
export type PlanChecker = (plan: Plan, ports: CheckPorts) => Verdict;

const CRASHED = {
  hash: '-',
  virtualMs: 0,
  rounds: null,
  operations: {},
  faults: {},
  checked: {},
  excused: {},
  excuses: {},
};

export const checkPlan: PlanChecker = (plan, ports) => {
  const {
    checksum,
    procedures = new DeterminismChecker(),
    onHistory,
    onMinute,
    onRan,
    makeDatabases,
    timeline,
  } = ports;
  const { tombstonesMax, aloneWritesMax, trailBytesMax } = SIM_LIMITS[plan.limits].core;
  const header: Header = {
    type: 'history',
    version: 1,
    complete: true,
    bases: true,
    ...(plan.clock === 'hybrid' && { dated: true }),
    tieBreak: plan.tieBreak,
    retryWindow: acceptTimeSpan(plan.clock, plan.retryWindowMs),
    ...(tombstonesMax === undefined ? {} : { tombstonesMax }),
    trailBytesMax: trailBytesMax ?? CORE_LIMITS.trailBytesMax,
    ...(aloneWritesMax === undefined ? {} : { aloneWritesMax }),
  };
  // The checker takes each event as it comes, since keeping them all would cost more than checking them.
  const checker = new HistoryChecker(header, mergesOf(procedures));
  onHistory?.(header);
  const sink = (event: HistoryEvent): void => {
    checker.take(event);
    onHistory?.(event);
  };
  let run: RunResult;
  let report: CheckReport;
  try {
    run = runPlan(plan, {
      checksum,
      procedures,
      sink,
      makeDatabases,
      timeline,
      ...(onMinute === undefined ? {} : { onMinute }),
    });
    onRan?.();
    report = checker.report();
  } catch (thrown) {
    // The bug may be in Barista, the simulator, a check or a merge procedure. In any case this plan reproduces it.
    const isMistake = thrown instanceof Error && !(thrown instanceof BaristaError);
    const message = isMistake ? `${thrown.stack}` : messageOf(thrown);
    return { ...CRASHED, violations: [{ check: slugOf(messageOf(thrown)), message, count: 1 }] };
  }
  const violations = violationsIn(run, report);
  return {
    hash: run.hash,
    virtualMs: run.virtualMs,
    rounds: run.rounds,
    operations: { ...run.operations },
    faults: Object.fromEntries(run.faults),
    checked: Object.fromEntries([...report.checks.map(({ check, looked }) => [check, looked]), ...run.checked]),
    excused: Object.fromEntries(report.checks.map(({ check, excused }) => [check, excused])),
    excuses: report.excuses,
    ...(plan.progressFromMs !== undefined && { reached: Object.fromEntries(run.reached) }),
    violations: timeline === undefined ? violations : violations.map((it) => withPlace(it, plan, report)),
  };
};

function violationsIn({ failures }: RunResult, { checks, violations }: CheckReport): readonly Violation[] {
  const counts = new Map<string, number>(checks.map(({ check, violations: count }) => [check, count]));
  const firsts = new Map<string, string>();
  for (const message of failures) {
    const check = slugOf(message);
    counts.set(check, (counts.get(check) ?? 0) + 1);
    if (!firsts.has(check)) firsts.set(check, message);
  }
  for (const { check, message } of violations) if (!firsts.has(check)) firsts.set(check, message);
  return Array.from(firsts, ([check, message]) => ({ check, message, count: counts.get(check) ?? 1 }));
}

/** Adds the place of the request that shows the violation. Without one, the message names the time and the replica first. */
function withPlace(violation: Violation, plan: Plan, { violations }: CheckReport): Violation {
  const request = violations.find(({ check }) => check === violation.check)?.request;
  const message = violation.message.replace(/"(?:[^"\\]|\\.)*"/g, '');
  const at = request?.begin ?? Number(/(\d+)(?: to \S+)? ms\b/.exec(message)?.[1]);
  const replicas = new Set(replicasOf(plan));
  const replica = request?.replica ?? message.split(/[\s,:;()#]+/).find((word) => replicas.has(word));
  return { ...violation, place: { ...(Number.isFinite(at) && { at }), ...(replica !== undefined && { replica }) } };
}

const SLUG_WORDS_MAX = 6;

/** Names a failure by its first words without numbers, so that it is recognized with other ids and times. */
function slugOf(message: string): string {
  const words = message.replace(/^at \d+ ms: /, '').match(/[\p{L}\p{N}_]+/gu) ?? [];
  return words
    .filter((word) => !/\d/.test(word))
    .slice(0, SLUG_WORDS_MAX)
    .join('-')
    .toLowerCase();
}
