import { shrink } from '../../../master/testing/explore.js';
import type { Played } from '../../../master/testing/play.js';
import type { Schedule, Schedules } from '../../../master/testing/schedule.js';
import { FINDINGS, type Trial } from './trial.js';

export interface Searched {
  /** The first run with the most important finding. Its seed is 0 if that is the script as written. */
  readonly best: Trial;
  readonly seed: number;
  /** The lines whose output differed between the runs. */
  readonly varying: readonly number[];
}

/** Runs a script under `count` schedules. Only a failure ends the search early, so that no lesser finding hides one. */
export async function search(
  written: Trial,
  schedules: Schedules,
  count: number,
  run: (schedule: Schedule) => Promise<Trial>,
): Promise<Searched> {
  const usual = outputByLine(written.played);
  const varying = new Set<number>();
  let [best, seed] = [written, 0];
  for (let next = 1; next <= count && best.finding !== 'failure'; next++) {
    const trial = await run(schedules.draw(next));
    const output = outputByLine(trial.played);
    for (const line of [...usual.keys(), ...output.keys()]) if (usual.get(line) !== output.get(line)) varying.add(line);
    if (FINDINGS.indexOf(trial.finding) > FINDINGS.indexOf(best.finding)) [best, seed] = [trial, next];
  }

  const { finding, problems, played } = best;
  // After an incident, each further run might take the whole time limit.
  if (played.incidents.length === 0) {
    best = await shrink(best, async (schedule) => {
      const trial = await run(schedule);
      return trial.finding === finding && trial.problems[0]?.line === problems[0]?.line ? trial : null;
    });
  }
  return { best, seed, varying: [...varying].sort((a, b) => a - b) };
}

function outputByLine({ output, printedBy }: Played): ReadonlyMap<number, string> {
  const byLine = new Map<number, string>();
  for (const [i, line] of printedBy.entries()) byLine.set(line, `${byLine.get(line) ?? ''}${output[i]}\n`);
  return byLine;
}
