import { Drawing, rangeAround } from '../../../master/picture/drawing.js';
import { explore } from '../../../master/testing/explore.js';
import { idleCompactions, idleOptions } from '../../../master/testing/idle.js';
import { type Failure, failedLines, failureOf, firstLineOf, judge, mistakeAt } from '../../../master/testing/judge.js';
import { DIFF_LINES_MAX, FAILURES_SHOWN_MAX } from '../../../master/testing/limits.js';
import { linesOf, type Played, play, sourceOf } from '../../../master/testing/play.js';
import { describeSchedule, replayOf } from '../../../master/testing/replay.js';
import { optionsOf, type Schedule, Schedules, withSteps } from '../../../master/testing/schedule.js';
import { hasChecks, linesWith, type TestScript, wordsIn } from '../../../master/testing/test-script.js';
import { BaristaError } from '../../base/errors.js';
import { advisedAt } from '../../cli/kv/command-advice.js';
import { readHeader } from '../../cli/lab/script-header.js';
import { settingsOf } from '../../cli/lab/script-options.js';
import type { ScriptLine } from '../../formats/script-source.js';
import type { Plan } from '../../lab/sim/plan.js';
import { checkPlan, type PlanChecker } from '../../lab/sim/verdict.js';
import { type Job, type Outcome, type Problem, RUN_MS_MAX } from '../messages.js';

type Shown = Pick<Outcome, 'output' | 'view'>;

/** Tests a script as `barista test --world simulated` does, and draws it. */
export async function runJob({ text, schedules: count, room }: Job, onRun: (runs: number) => void): Promise<Outcome> {
  const typed = text.split('\n').map((line, i): ScriptLine => ({ kind: 'text', number: i + 1, text: line }));
  const { options, errors, body } = await readHeader(
    sourceOf(typed, () => false),
    '.',
  );
  const script: TestScript = { path: 'the playground', lines: await linesOf(body), options, out: null, err: null };
  const { cluster } = settingsOf(options, {});
  const outcome = (
    summary: string,
    failures: readonly Failure[],
    shown: Shown,
    notes: readonly string[] = [],
  ): Outcome => ({
    kind: 'outcome',
    status: failures.length > 0 ? 'failed' : hasChecks(script) ? 'passed' : 'unchecked',
    summary,
    problems: failures.slice(0, FAILURES_SHOWN_MAX).map(problemOf),
    notes: [...notes, ...idleCompactions(script.lines, cluster)],
    guarantees: cluster.guarantees,
    replay: null,
    output: shown.output,
    view: shown.view,
  });
  const invalid = [
    ...errors.map(({ line, error }) => failureOf(line, error)),
    ...linesWith(typed, 'options').flatMap(unsupported),
  ];
  if (invalid.length > 0)
    return outcome('The script cannot run with these options.', invalid, { output: [], view: null });

  const written = await draw(room, script, []);
  const failures = [
    ...judge(script, written),
    ...idleOptions(script.lines, options, cluster).map((it) => mistakeAt(null, it)),
  ];
  if (failures.length > 0) {
    const range = rangeAround(firstLineOf(failures), typed.length);
    const summary = count === 0 ? 'The script fails.' : 'The script fails as written, with no step added.';
    return outcome(summary, failures, range === null ? written : await draw(room, script, [], firstLineOf(failures)));
  }
  if (!hasChecks(script)) return outcome('The script checks nothing. Add an expect line.', [], written);
  if (count === 0) return outcome('The script passes as written. Explore tries other schedules.', [], written);

  const schedules = new Schedules(script.lines, failedLines(written), cluster);
  let runs = 0;
  const found = await explore(script, schedules, count, (schedule) => {
    onRun(++runs);
    return playUnder(script, schedule);
  });
  if (found === null)
    return outcome(`The script passes under ${count} schedules.`, [], written, schedules.coverage.describe());
  const shown = await draw(room, script, found.schedule, firstLineOf(found.failures));
  const summary = `Schedule ${found.seed} breaks the script. It adds:`;
  const { lines } = replayOf(script, found, [...options, '--world', 'simulated', ...optionsOf(found.schedule)]);
  return {
    ...outcome(summary, found.failures, shown, describeSchedule(found).slice(0, DIFF_LINES_MAX)),
    replay: lines.join('\n'),
  };
}

/** The picture of a long script has the lines around `line`. */
async function draw(room: number, script: TestScript, schedule: Schedule, line = 0): Promise<Played & Shown> {
  const options = [...script.options, ...optionsOf(schedule)];
  const title = schedule.length === 0 ? 'The script as written' : 'The script with the schedule that breaks it';
  const range = rangeAround(line, script.lines.length);
  const drawing = new Drawing('html', { title, options, range, cluster: settingsOf(options, {}).cluster });
  return { ...(await playUnder(script, schedule, drawing)), view: drawing.view(room) };
}

function playUnder({ lines, options }: TestScript, schedule: Schedule, drawing?: Drawing): Promise<Played> {
  return play(withSteps(lines, schedule), {
    world: 'simulated',
    cluster: { ...settingsOf([...options, ...optionsOf(schedule)], {}).cluster, checkerFor },
    // The page ends the worker before this.
    timeLimitMs: 2 * RUN_MS_MAX,
    stop: new AbortController().signal,
    drawing,
  });
}

async function checkerFor({ sql }: Plan): Promise<PlanChecker> {
  if (sql === 'on') throw needsProcesses('a simulation with SQL');
  return checkPlan;
}

function unsupported(line: ScriptLine): readonly Failure[] {
  const [option] = /--procedures|--world[ =]processes/.exec(wordsIn(line)?.join(' ') ?? '') ?? [];
  return option === undefined ? [] : [failureOf(line.number, needsProcesses(option))];
}

function needsProcesses(what: string): BaristaError {
  const advice = 'Save the script, and run it with barista test.';
  return new BaristaError('ERR_OPTION', `${what} needs real processes and files, which a page does not have`, {
    advice,
  });
}

function problemOf({ line, message, details, error }: Failure): Problem {
  return {
    line,
    text: [message, ...(error === undefined ? [] : [advisedAt('master', error).advice]), ...details].join('\n'),
  };
}
