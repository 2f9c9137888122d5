import { seededRandom } from '../../base/random.js';
import type { Procedures } from '../../kv/machine/procedures.js';
import type { HistoryEvent } from '../check/history.js';
import { settleGroup } from './group/liveness.js';
import { checkProgress } from './group/progress.js';
import { converge } from './liveness.js';
import { DeterminismChecker } from './merging.js';
import type { Plan } from './plan.js';
import type { OperationCounts } from './recorder.js';
import type { SimDatabases } from './sqlite/sim-databases.js';
import { settleDatabases } from './sqlite/sql-end.js';
import type { TimelineObserver } from './timeline/observer.js';
import { World } from './world.js';

/** The most events between two actions of the plan. More indicate a livelock. */
const EVENTS_MAX = 3_000_000;
/** The number of moments at which the state of replicas is recorded. */
const OBSERVED_TIMES = 4;
/** The longest log, in writes, of a replica whose state is recorded. */
const OBSERVED_WRITES_MAX = 1_000;

const MINUTE_MS = 60_000;

export interface RunPorts {
  /** Returns a checksum, such as CRC-32. */
  readonly checksum: (bytes: Uint8Array) => number;
  /** The merge procedures of all replicas; absent: the built-in ones. */
  readonly procedures?: Procedures;
  /** Receives the events of the history as they occur; absent: they are dropped. */
  readonly sink?: (event: HistoryEvent) => void;
  /** Called every virtual minute with the virtual time. */
  readonly onMinute?: (virtualMs: number) => void;
  /** Records the timeline of the run. */
  readonly timeline?: TimelineObserver | undefined;
  /** Makes the SQL databases of a disk. A plan with `sql` needs it. */
  readonly makeDatabases?: ((seed: number) => SimDatabases) | undefined;
}

export interface RunResult {
  /** A hash over all events and their times. Runs that did the same have the same hash. */
  readonly hash: string;
  /** The operations of clients, counted by outcome. */
  readonly operations: Readonly<OperationCounts>;
  /** The faults that took effect, counted by kind. */
  readonly faults: ReadonlyMap<string, number>;
  /** The errors of replicas and clients, counted by code. */
  readonly codes: ReadonlyMap<string, number>;
  /** As in `Recorder`. */
  readonly checked: ReadonlyMap<string, number>;
  readonly reached: ReadonlyMap<string, number>;
  readonly messages: number;
  readonly virtualMs: number;
  /**
   * The rounds of anti-entropy until the replicas converged, after the faults had ended; null if they did not in time.
   */
  readonly rounds: number | null;
  /** The failures that the run recorded; empty if there were none. */
  readonly failures: readonly string[];
}

/** Runs a plan to its end. The same plan always gives the same run. */
export function runPlan(plan: Plan, ports: RunPorts): RunResult {
  const { checksum, procedures = new DeterminismChecker(), timeline } = ports;
  const sink = (event: HistoryEvent): void => {
    ports.sink?.(event);
    timeline?.take(event);
  };
  const world = new World(plan, { checksum, procedures, sink, makeDatabases: ports.makeDatabases });
  const { scheduler, recorder } = world;
  timeline?.begin(world);
  const moments = momentsOf(plan);
  let nextMinute = MINUTE_MS;
  const advance = (to: number): void => {
    while (moments[0] !== undefined && moments[0] <= to) {
      scheduler.runUntil(moments.shift() ?? to, EVENTS_MAX);
      world.observe(OBSERVED_WRITES_MAX);
    }
    if (!scheduler.runUntil(to, EVENTS_MAX)) recorder.failed(`more than ${EVENTS_MAX} events, and no end`);
    for (; nextMinute <= to; nextMinute += MINUTE_MS) ports.onMinute?.(nextMinute);
  };
  for (const { at, action } of plan.actions) {
    if (at > scheduler.now) advance(at);
    world.do(action);
    if (!('client' in action || 'device' in action)) timeline?.changed();
  }
  advance(plan.durationMs);
  world.routines.endAll();
  const rounds = converge(world, plan, (hasAgreed) => timeline?.end(hasAgreed));
  if (rounds !== null) world.progress?.end();
  settleGroup(world);
  if (plan.sql === 'on') settleDatabases(world);
  world.observeEnd();
  checkProgress(world, plan);
  return {
    hash: recorder.hash.digest,
    operations: recorder.operations,
    faults: recorder.faults,
    codes: recorder.codes,
    checked: recorder.checked,
    reached: recorder.reached,
    messages: recorder.messages,
    virtualMs: scheduler.now,
    rounds,
    failures: recorder.failures,
  };
}

/** Draws the moments at which the state of replicas is recorded, ascending. */
function momentsOf({ seed, durationMs }: Plan): number[] {
  const random = seededRandom(seed + 2);
  return Array.from({ length: OBSERVED_TIMES }, () => random.below(durationMs + 1)).sort((a, b) => a - b);
}
