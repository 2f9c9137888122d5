import { ClientHistory } from '../../../master/output/client-history.js';
import type { Drawing } from '../../../master/picture/drawing.js';
import { type Failure, judge, mistakeAt } from '../../../master/testing/judge.js';
import { type Played, play } from '../../../master/testing/play.js';
import { isReplay } from '../../../master/testing/replay.js';
import { optionsOf, type Schedule, withSteps } from '../../../master/testing/schedule.js';
import type { TestScript } from '../../../master/testing/test-script.js';
import { BaristaError } from '../../base/errors.js';
import { advisedAt } from '../../cli/kv/command-advice.js';
import { settingsOf } from '../../cli/lab/script-options.js';
import { describeAnomaly, type ScriptReport } from '../../lab/check/script-report.js';
import type { Plan } from '../../lab/sim/plan.js';
import { checkPlan, type PlanChecker } from '../../lab/sim/verdict.js';
import { type Problem, RUN_MS_MAX } from '../messages.js';

/**
 * What a run can show, from the least to the most important:
 *
 * - `varies`: under a schedule, an exact `expect` line is not met.
 * - `latent` and `anomaly`: a guarantee that is off would have refused a request. In `anomaly`, the result shows that.
 * - `breach`: an anomaly also breaks what the script states for all schedules, such as with `expectOneOf`.
 */
export const FINDINGS = ['nothing', 'varies', 'latent', 'anomaly', 'breach', 'failure'] as const;

/** One run of a script, with its verdict. */
export interface Trial {
  readonly schedule: Schedule;
  readonly played: Played;
  readonly report: ScriptReport;
  readonly finding: (typeof FINDINGS)[number];
  /** The most important first. */
  readonly problems: readonly Problem[];
}

export async function tryUnder(script: TestScript, schedule: Schedule, drawing?: Drawing): Promise<Trial> {
  const cluster = { ...settingsOf([...script.options, ...optionsOf(schedule)], {}).cluster, checkerFor };
  const history = new ClientHistory(cluster);
  const played = await play(withSteps(script.lines, schedule), {
    world: 'simulated',
    cluster,
    // The page ends the worker before this.
    timeLimitMs: 2 * RUN_MS_MAX,
    stop: new AbortController().signal,
    drawing,
    history,
  });
  const { violations, script: whole } = await history.judge();
  // A lesson is about one guarantee. A missing write on another key, which no result shows, would distract from it.
  const anomalies = whole.anomalies.filter(({ guarantee, isVisible }) => guarantee !== 'causal' || isVisible);
  const report = { ...whole, anomalies };
  drawing?.mark(anomalies);

  // A schedule that was written into the script is judged as it was before.
  const isScheduled = schedule.length > 0 || isReplay(script);
  const kindOf = ({ benign, isUpdatable, line }: Failure): Problem['kind'] => {
    if (benign !== undefined) return 'remark';
    if (!isScheduled) return 'failure';
    if (isUpdatable) return 'varies';
    const unmet = played.failed.find((it) => it.unmet !== null && it.unmet === line && it.error === null);
    return unmet !== undefined && anomalies.some((it) => it.line <= unmet.line) ? 'anomaly' : 'failure';
  };
  const judged = [
    ...violations.map(({ check, message }) => mistakeAt(null, `violation ${check}: ${message}`)),
    ...judge(script, played),
  ]
    .filter(({ benign }) => benign !== 'refusal')
    .map((failure) => problemOf(failure, kindOf(failure)));
  const named = anomalies.map(
    (it): Problem => ({ kind: it.isOn ? 'failure' : 'anomaly', line: it.line, text: describeAnomaly(it) }),
  );
  const all = [...named, ...judged, ...refusalsIn(played)];
  const problems = ['failure', 'anomaly', 'varies', 'remark', 'guarantee'].flatMap((kind) =>
    all.filter((it) => it.kind === kind),
  );
  return { schedule, played, report, problems, finding: findingOf(judged, report) };
}

function findingOf(judged: readonly Problem[], { anomalies }: ScriptReport): Trial['finding'] {
  const has = (kind: Problem['kind']): boolean => judged.some((it) => it.kind === kind);
  if (has('failure')) return 'failure';
  if (has('anomaly')) return 'breach';
  if (anomalies.length > 0) return anomalies.some(({ isVisible }) => isVisible) ? 'anomaly' : 'latent';
  return has('varies') ? 'varies' : 'nothing';
}

function refusalsIn({ failed }: Played): readonly Problem[] {
  return failed
    .filter(({ isRefused }) => isRefused)
    .map(({ line, actual: [printed = ''] }) =>
      printed.endsWith(':ERR_DEP')
        ? {
            kind: 'guarantee',
            line,
            text: 'ERR_DEP is a guarantee at work: the replica lacks a write that the session needs, so it refuses.',
          }
        : { kind: 'remark', line, text: `The read was refused: ${printed}` },
    );
}

export function problemOf({ line, message, details, error }: Failure, kind: Problem['kind']): Problem {
  // The details of a remark say how a test accepts it.
  if (kind === 'remark') return { kind, line, text: message };
  // A page has no command line.
  const advice =
    error === undefined
      ? []
      : [advisedAt('master', error).advice.replace('`barista help script-commands`', 'The Commands button')];
  const title = kind === 'varies' ? 'This output depends on the schedule:' : message;
  return { kind, line, text: [title, ...advice, ...details].join('\n') };
}

async function checkerFor({ sql }: Plan): Promise<PlanChecker> {
  if (sql === 'on') throw needsProcesses('a simulation with SQL');
  return checkPlan;
}

export function needsProcesses(what: string): BaristaError {
  const advice = 'Download the script, and run it with barista test.';
  return new BaristaError('ERR_OPTION', `${what} needs real processes and files, which a page does not have`, {
    advice,
  });
}
