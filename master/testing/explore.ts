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
    return shrink(found, async (smaller) => {
      const left = judge(script, await playUnder(smaller));
      return left.length > 0 && left[0]?.line === failures[0]?.line
        ? { seed, schedule: smaller, failures: left }
        : null;
    });
  }
  return null;
}

/** Removes ever smaller runs of choices, as long as `findUnder` still finds the same thing. It returns null otherwise. */
export async function shrink<Found extends { readonly schedule: readonly unknown[] }>(
  found: Found,
  findUnder: (schedule: readonly Found['schedule'][number][]) => Promise<Found | null>,
): Promise<Found> {
  let best = found;
  let runs = 0;
  for (let size = Math.ceil(found.schedule.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = 0; at < best.schedule.length && runs++ < SHRINK_RUNS_MAX;) {
      const smaller = await findUnder(best.schedule.toSpliced(at, size));
      if (smaller === null) at += size;
      else best = smaller;
    }
  }
  return best;
}
