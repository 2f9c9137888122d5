import { printable } from '../../src/base/printable.js';
import { asWord } from '../parsing/script.js';
import type { Counterexample } from './explore.js';
import { firstLineOf } from './judge.js';
import { optionsOf, withSteps } from './schedule.js';
import type { TestScript } from './test-script.js';

const REPLAY_TITLE = '# Replays schedule';

/** True for a script that `replayOf` has made. */
export function isReplay({ lines: [first] }: TestScript): boolean {
  return first?.kind === 'text' && first.text.startsWith(REPLAY_TITLE);
}

/**
 * Returns the lines of a script that replays a counterexample, those of its `.err` file, and the line at which it fails.
 * `options` are all those of the run.
 */
export function replayOf(
  script: TestScript,
  { seed, schedule, failures }: Counterexample,
  options: readonly string[],
): { readonly lines: readonly string[]; readonly err: readonly string[] | null; readonly line: number } {
  const lines = [`${REPLAY_TITLE} ${seed} of ${printable(script.path)}.`, `options ${options.map(asWord).join(' ')}`];
  const moved = new Map<string, number>();
  for (const line of withSteps(script.lines, schedule)) {
    // A line that is not text becomes another one with a syntax error.
    const text = line.kind === 'text' ? line.text.replace(/\r$/, '') : '"';
    moved.set(`${line.number}`, lines.push(text));
  }
  const err = script.err?.map((problem) => problem.replace(/^\d+/, (number) => `${moved.get(number)}`)) ?? null;
  const failing = firstLineOf(failures);
  return { lines, err, line: failing === 0 ? 0 : (moved.get(`${failing}`) ?? 0) };
}

/** Describes what a schedule adds to its script, one line for each step. */
export function describeSchedule({ schedule }: Counterexample): readonly string[] {
  const options = optionsOf(schedule);
  const steps = schedule.flatMap((choice) =>
    choice.kind === 'step' ? [`before line ${choice.before}: ${choice.text}`] : [],
  );
  return [...(options.length === 0 ? [] : [`options ${options.join(' ')}`]), ...steps];
}
