import { crc32 } from 'node:zlib';
import type { ErrorCode } from '../../base/errors.js';
import type { GenerateOptions } from '../../lab/sim/generate.js';
import type { MergeSamples } from '../../lab/sim/merging.js';
import type { Plan } from '../../lab/sim/plan.js';
import { replicasOf } from '../../lab/sim/plan-names.js';
import { writeSettings } from '../../lab/sim/script.js';
import { shrink } from '../../lab/sim/shrink.js';
import { TimelineObserver } from '../../lab/sim/timeline/observer.js';
import type { RunTimeline } from '../../lab/sim/timeline/timeline.js';
import type { PlanChecker, Verdict, Violation } from '../../lab/sim/verdict.js';
import { HistoryFile } from './history-file.js';
import type { Merging } from './sim-merging.js';
import type { ShrinkLimits, SimWorld } from './sim-request.js';

/** One seed to run. A task, its notes and its result are plain data, since a worker thread runs it. */
export interface SimTask {
  readonly seed: number;
  readonly world: SimWorld;
  /** The file for the recorded history; null: none. */
  readonly historyFile: string | null;
  readonly shrinking: ShrinkLimits;
  /** True to record the timeline of the run. */
  readonly isTraced?: boolean;
}

/** The progress of a task. */
export type SimNote =
  | { readonly kind: 'running'; readonly virtualMs: number }
  | { readonly kind: 'shrinking'; readonly runs: number; readonly actions: number };

export interface SimResult {
  readonly seed: number;
  readonly replicas: number;
  readonly clients: number;
  /** The settings drawn from the seed, in script syntax. */
  readonly settings: string;
  readonly verdict: Verdict;
  /** Absent unless the task asked for it. */
  readonly timeline?: RunTimeline;
  readonly realMs: number;
  /** The part of that time that the checks took. */
  readonly checkMs: number;
  readonly failure: SimFailure | null;
}

/** The plan to which a failing seed was shrunk. */
export interface SimFailure {
  /** The violation that the shrunk plan shows. */
  readonly violation: Violation;
  readonly plan: Plan;
  readonly actionsBefore: number;
  readonly runs: number;
}

/** A message from the thread that runs a task. */
export type SimMessage =
  | { readonly kind: 'note'; readonly note: SimNote }
  | { readonly kind: 'result'; readonly result: SimResult }
  | { readonly kind: 'refused'; readonly code: ErrorCode; readonly message: string; readonly advice: string };

export interface SimTools {
  readonly merging: Merging;
  readonly makePlan: (seed: number, world: GenerateOptions, samples: readonly MergeSamples[]) => Plan;
  readonly judge: PlanChecker;
  readonly now: () => number;
  readonly notify: (note: SimNote) => void;
}

const checksum = (bytes: Uint8Array): number => crc32(bytes);

/** Runs a seed, checks it, and shrinks it if it failed. */
export function runTask(task: SimTask, tools: SimTools): SimResult {
  const { seed, world, historyFile, shrinking } = task;
  const began = tools.now();
  const { procedures, samples } = tools.merging;
  const plan = tools.makePlan(seed, world, samples);
  const history = historyFile === null ? null : new HistoryFile(historyFile);
  const observer = task.isTraced === true ? new TimelineObserver(plan) : undefined;
  let ran = began;
  const verdict = tools.judge(plan, {
    checksum,
    procedures,
    timeline: observer,
    onRan: () => {
      ran = tools.now();
    },
    onMinute: (virtualMs) => tools.notify({ kind: 'running', virtualMs }),
    ...(history === null ? {} : { onHistory: (line) => history.add(line) }),
  });
  history?.close();
  const ended = tools.now();
  const [violation] = verdict.violations;
  const failure = violation === undefined ? null : shrinkFailure(plan, violation, shrinking, tools);
  const settings = writeSettings(plan).join(' ');
  const sizes = world.progress ? { replicas: replicasOf(plan).length, clients: plan.clients.length } : world;
  const { replicas, clients } = sizes;
  const times = { realMs: ended - began, checkMs: ended - ran };
  return {
    seed,
    replicas,
    clients,
    settings,
    verdict,
    failure,
    ...times,
    ...(observer && { timeline: observer.timeline }),
  };
}

/** Shrinks a plan as long as the same check fails. */
function shrinkFailure(
  plan: Plan,
  first: Violation,
  limits: ShrinkLimits,
  { judge, now, notify, merging }: SimTools,
): SimFailure {
  let violation = first;
  let runs = 0;
  let actions = plan.actions.length;
  const fails = (smaller: Plan): boolean => {
    runs += 1;
    notify({ kind: 'shrinking', runs, actions });
    const same = judge(smaller, { checksum, procedures: merging.procedures }).violations.find(
      ({ check }) => check === first.check,
    );
    if (same === undefined) return false;
    violation = same;
    actions = smaller.actions.length;
    return true;
  };
  const end = now() + limits.minutesMax * 60_000;
  const shrunk = shrink(plan, fails, (count) => count < limits.runsMax && now() < end);
  return { violation, plan: shrunk.plan, actionsBefore: plan.actions.length, runs: shrunk.runs };
}
