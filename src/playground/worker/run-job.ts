import { Drawing, rangeAround } from '../../../master/picture/drawing.js';
import { idleCompactions, idleOptions } from '../../../master/testing/idle.js';
import { type Failure, failedLines, failureOf } from '../../../master/testing/judge.js';
import { DIFF_LINES_MAX, FAILURES_SHOWN_MAX } from '../../../master/testing/limits.js';
import { linesOf, sourceOf } from '../../../master/testing/play.js';
import { describeSchedule, replayOf } from '../../../master/testing/replay.js';
import { optionsOf, type Schedule, Schedules } from '../../../master/testing/schedule.js';
import { hasChecks, linesWith, type TestScript, wordsIn } from '../../../master/testing/test-script.js';
import { readHeader } from '../../cli/lab/script-header.js';
import { settingsOf } from '../../cli/lab/script-options.js';
import type { ScriptLine } from '../../formats/script-source.js';
import { describeUnjudged, nameLines } from '../../lab/check/script-report.js';
import { type Job, NO_RESULT, type Outcome } from '../messages.js';
import { type Searched, search } from './search.js';
import { needsProcesses, problemOf, type Trial, tryUnder } from './trial.js';

/** Runs a script on simulated replicas, judges its expectations and its history, and draws it. */
export async function runJob({ text, schedules: count, room }: Job, onRun: (runs: number) => void): Promise<Outcome> {
  const typed = text.split('\n').map((line, i): ScriptLine => ({ kind: 'text', number: i + 1, text: line }));
  const { options, errors, body } = await readHeader(
    sourceOf(typed, () => false),
    '.',
  );
  const script: TestScript = { path: 'the playground', lines: await linesOf(body), options, out: null, err: null };
  const { cluster } = settingsOf(options, {});
  const common = { kind: 'outcome', guarantees: cluster.guarantees } as const;
  const invalid = [
    ...errors.map(({ line, error }) => failureOf(line, error)),
    ...linesWith(typed, 'options').flatMap(unsupported),
  ];
  if (invalid.length > 0) {
    const problems = invalid.slice(0, FAILURES_SHOWN_MAX).map((it) => problemOf(it, 'failure'));
    return {
      ...NO_RESULT,
      ...common,
      status: 'failed',
      summary: 'The script cannot run with these options.',
      problems,
    };
  }

  let drawing = drawingOf(script, [], 0);
  const written = await tryUnder(script, [], drawing);
  const schedules =
    count > 0 && written.finding !== 'failure'
      ? new Schedules(script.lines, failedLines(written.played), cluster)
      : null;
  let runs = 0;
  const run = (schedule: Schedule): Promise<Trial> => {
    onRun(++runs);
    return tryUnder(script, schedule);
  };
  const searched =
    schedules === null ? { best: written, seed: 0, varying: [] } : await search(written, schedules, count, run);

  const { best, seed, varying } = searched;
  const { schedule, problems } = best;
  const line = best.finding === 'nothing' ? 0 : (problems.find((it) => it.line !== null)?.line ?? 0);
  if (seed > 0 || rangeAround(line, typed.length) !== null) {
    drawing = drawingOf(script, schedule, line);
    await tryUnder(script, schedule, drawing);
  }

  const found = { seed, schedule, failures: [] };
  const replayOptions = [...options, '--world', 'simulated', ...optionsOf(schedule)];
  return {
    ...common,
    ...verdictOf(searched, count, hasChecks(script)),
    problems: problems.slice(0, FAILURES_SHOWN_MAX),
    added: describeSchedule(found).slice(0, DIFF_LINES_MAX),
    notes: [
      ...(varying.length > 0 ? [`The output of ${nameLines(varying)} depends on the schedule.`] : []),
      ...idleOptions(script.lines, options, cluster),
      ...idleCompactions(script.lines, cluster),
      ...describeUnjudged(best.report).map((text) => `Anomalies ${text}`),
      ...(seed === 0 ? (schedules?.coverage.describe() ?? []) : []),
    ],
    output: best.played.output,
    view: drawing.view(room),
    still: drawing.render(0, 'svg'),
    replay: seed === 0 ? null : replayOf(script, found, replayOptions).lines.join('\n'),
  };
}

function verdictOf(
  { best: { finding, report }, seed, varying }: Searched,
  count: number,
  hasExpectations: boolean,
): Pick<Outcome, 'status' | 'summary'> {
  if (finding === 'failure') {
    const asWritten = count === 0 ? 'The script fails.' : 'The script fails as written, with no step added.';
    return { status: 'failed', summary: seed === 0 ? asWritten : `Schedule ${seed} breaks the script. It adds:` };
  }
  if (finding === 'varies') {
    const added = seed === 0 ? 'The script replays one that misses an expect line.' : `Schedule ${seed} adds:`;
    return { status: 'varies', summary: `No anomaly, but the output depends on the schedule. ${added}` };
  }
  if (finding !== 'nothing') {
    const names = [...new Set(report.anomalies.map(({ guarantee }) => guarantee))].join(' and ');
    const what = `an anomaly that ${names} would have prevented.`;
    const luck = finding === 'latent' ? ' The output does not show it.' : '';
    return {
      status: 'anomaly',
      summary: seed === 0 ? `The run has ${what}${luck}` : `Schedule ${seed} has ${what} It adds:`,
    };
  }

  const scope = count === 0 ? 'as written. Explore tries other schedules.' : `under ${count} schedules.`;
  if (hasExpectations) return { status: 'passed', summary: `The script passes ${scope}` };
  if (report.served === 0)
    return {
      status: 'unchecked',
      summary: "There is nothing to judge. Add a client's put and get, or an expect line.",
    };
  if (varying.length > 0)
    return { status: 'varies', summary: `No anomaly ${scope} Some output depends on the schedule.` };
  return { status: 'passed', summary: `No anomaly ${scope}` };
}

/** The picture of a long script has the lines around `line`. */
function drawingOf(script: TestScript, schedule: Schedule, line: number): Drawing {
  const options = [...script.options, ...optionsOf(schedule)];
  const title = schedule.length === 0 ? 'The script as written' : 'The script under another schedule';
  const range = rangeAround(line, script.lines.length);
  return new Drawing('html', { title, options, range, cluster: settingsOf(options, {}).cluster });
}

function unsupported(line: ScriptLine): readonly Failure[] {
  const [option] = /--procedures|--world[ =]processes/.exec(wordsIn(line)?.join(' ') ?? '') ?? [];
  return option === undefined ? [] : [failureOf(line.number, needsProcesses(option))];
}
