import { type Failure, judge } from './judge.js';
import { SHRINK_RUNS_MAX } from './limits.js';
import type { Played } from './play.js';
import type { Schedule, Schedules } from './schedule.js';
import type { TestScript } from './test-script.js';

/** A schedule under which a script fails. */
export interface Counterexample {
  readonly seed: number;
  readonly schedule: Schedule;
  readonly failures: readonly Failure[];
}

/** Runs a script under the schedules of the seeds 1 to `count`. Returns the first that fails, shrunk; else null. */
export async function explore(
  script: TestScript,
  schedules: Schedules,
  count: number,
  playUnder: (schedule: Schedule) => Promise<Played>,
): Promise<Counterexample | null> {
  for (let seed = 1; seed <= count; seed++) {
    const schedule = schedules.draw(seed);
    const played = await playUnder(schedule);
    const failures = judge(script, played);
    if (failures.length === 0) continue;
    const found = { seed, schedule, failures };
    // Each further run might take the whole time limit.
    if (played.incidents.length > 0) return found;
    return shrink(found, async (smaller) => judge(script, await playUnder(smaller)));
  }
  return null;
}

/** Removes ever smaller runs of choices, as long as the script still fails first at the same line. */
async function shrink(
  found: Counterexample,
  failuresUnder: (schedule: Schedule) => Promise<readonly Failure[]>,
): Promise<Counterexample> {
  let best = found;
  let runs = 0;
  for (let size = Math.ceil(found.schedule.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = 0; at < best.schedule.length && runs++ < SHRINK_RUNS_MAX; ) {
      const schedule = best.schedule.toSpliced(at, size);
      const failures = await failuresUnder(schedule);
      if (failures.length > 0 && failures[0]?.line === found.failures[0]?.line) best = { ...found, schedule, failures };
      else at += size;
    }
  }
  return best;
}
