import { writePictureFile } from '../../../master/picture/picture-file.js';
import { drawTimeline } from '../../../master/picture/timeline.js';
import { describeViolation } from '../../../master/worlds/simulation.js';
import { formatCount, printable } from '../../base/printable.js';
import { summarize } from '../../lab/sim/timeline/summary.js';
import { formatDuration, formatSummary, hasJudged, NO_OPERATION } from './sim-format.js';
import type { SimRunRequest } from './sim-request.js';
import { INTERRUPTED_STATUS, type SimScreen } from './sim-screen.js';
import { commandLine, writeScript } from './sim-scripts.js';
import type { SimNote } from './sim-task.js';
import type { SimRunner } from './sim-threads.js';

const HOUR_MS = 3_600_000;

/** Runs one seed and prints the result. Returns the exit status. */
export async function runSeed(request: SimRunRequest, runner: SimRunner, screen: SimScreen): Promise<number> {
  const { seed, world, historyFile, picture, onFailure } = request;
  let last = '';
  const onNote = (note: SimNote): void => {
    last = describeNote(note, world.progress ? null : world.hours * HOUR_MS);
    screen.progress(() => `seed ${seed}: ${last}`);
  };
  const result = await runner.run({ seed, world, historyFile, shrinking: onFailure.shrinking, isTraced: true }, onNote);
  if (result === null) {
    screen.print(`seed ${seed} stopped${last === '' ? '' : ` at ${last}`}`);
    return INTERRUPTED_STATUS;
  }
  const { replicas, clients, settings, verdict, realMs, checkMs, failure, timeline } = result;
  const outcome = failure !== null ? 'failed' : hasJudged(verdict) ? 'ok' : 'unchecked';
  screen.print(`seed ${seed} ${outcome}`);
  screen.print(`hash ${verdict.hash}`);
  screen.print(`world ${replicas} replicas, ${clients} clients; ${settings}`);
  for (const line of formatSummary(verdict, realMs, checkMs, null)) screen.print(line);
  screen.print(`agreement ${verdict.rounds === null ? 'none' : `after ${verdict.rounds} rounds`}`);
  for (const line of timeline === undefined ? [] : summarize(timeline)) screen.print(line);
  for (const violation of verdict.violations) screen.print(printable(describeViolation(violation)));
  if (outcome === 'unchecked') screen.print(NO_OPERATION);
  if (failure !== null)
    screen.print(describeScript(writeScript(onFailure.out, seed, world, failure), failure.plan.actions.length));
  if (picture !== undefined && timeline !== undefined) {
    const run = {
      title: commandLine(seed, world),
      timeline,
      violations: verdict.violations,
      hasJudged: hasJudged(verdict),
    };
    writePictureFile(picture.path, drawTimeline(run, picture.format));
  }
  return outcome === 'ok' ? 0 : 1;
}

function describeNote(note: SimNote, durationMs: number | null): string {
  if (note.kind === 'shrinking') return `failed; ${formatCount(note.actions)} actions after ${note.runs} runs`;
  return `${formatDuration(note.virtualMs)}${durationMs === null ? '' : ` of ${formatDuration(durationMs)}`}`;
}

export function describeScript(path: string, actions: number): string {
  return printable(`script ${path}: ${formatCount(actions)} actions`);
}
