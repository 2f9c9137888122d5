import { printable } from '../../src/base/printable.js';
import { asWord } from '../script.js';
import type { Counterexample } from './explore.js';
import { ADDED_LINE } from './play.js';
import { optionsOf, withSteps } from './schedule.js';
import type { TestScript } from './test-script.js';

/** Returns the lines of a script that replays a counterexample, and of its `.err` file. `options` are all those of the run. */
export function replayOf(
  script: TestScript,
  { seed, schedule }: Counterexample,
  options: readonly string[],
): { readonly lines: readonly string[]; readonly err: readonly string[] | null } {
  const lines = [
    `# Replays schedule ${seed} of ${printable(script.path)}.`,
    `options ${options.map(asWord).join(' ')}`,
  ];
  const moved = new Map<string, number>();
  for (const line of withSteps(script.lines, schedule)) {
    // A line that is not text becomes another one with a syntax error.
    const text = line.kind === 'text' ? line.text.replace(/\r$/, '') : '"';
    moved.set(`${line.number}`, lines.push(line.number === ADDED_LINE ? `${text}  # added by the schedule` : text));
  }
  const err = script.err?.map((problem) => problem.replace(/^\d+/, (number) => `${moved.get(number)}`)) ?? null;
  return { lines, err };
}

/** Describes what a schedule adds to its script, one line for each step. */
export function describeSchedule({ schedule }: Counterexample): readonly string[] {
  const options = optionsOf(schedule);
  const steps = schedule.flatMap((choice) =>
    choice.kind === 'step' ? [`before line ${choice.before}: ${choice.text}`] : [],
  );
  return [...(options.length === 0 ? [] : [`options ${options.join(' ')}`]), ...steps];
}
