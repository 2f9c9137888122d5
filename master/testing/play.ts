import { setImmediate as nextTurn } from 'node:timers/promises';
import { BaristaError, toBaristaError } from '../../src/base/errors.js';
import { formatCount } from '../../src/base/printable.js';
import type { ScriptLine, ScriptSource } from '../../src/formats/script-source.js';
import type { Violation } from '../../src/lab/check/report.js';
import type { ScriptReport } from '../../src/lab/check/script-report.js';
import type { Cluster, ClusterOptions } from '../cluster/cluster.js';
import { openCluster, type WorldName } from '../cluster/open-cluster.js';
import type { Output } from '../commands/command.js';
import { UNOBSERVED } from '../instrument.js';
import type { ClientHistory } from '../output/client-history.js';
import type { Checked } from '../output/expectations.js';
import { formatProblem } from '../output/format.js';
import { ADDED_LINE } from '../parsing/added-line.js';
import type { Drawing } from '../picture/drawing.js';
import { type Report, runScript } from '../runner.js';
import type { LogSink } from '../worlds/processes/replica-log.js';
import { LOG_LINES_MAX, OUTPUT_CHARS_MAX } from './limits.js';

/** A run on virtual time waits for nothing, so it yields to signals and timers after this many lines. */
const LINES_PER_TURN = 4_096;

export interface PlayOptions {
  readonly world: WorldName;
  readonly cluster: ClusterOptions;
  readonly timeLimitMs: number;
  /** Ends the run early. */
  readonly stop: AbortSignal;
  readonly drawing?: Drawing | undefined;
  readonly history?: ClientHistory;
}

/** The results of one run of a script. */
export interface Played {
  readonly output: string[];
  /** The script line that printed each line of `output`. */
  readonly printedBy: number[];
  /** The errors and remarks of commands, and then the warnings, as the lines of an `.err` file. */
  readonly problems: string[];
  /** What went wrong outside of any command's result: a merge procedure that threw, or a device's refused write. */
  readonly warnings: Set<string>;
  /** The commands that failed, were refused, had a remark, or did not meet their expectations. */
  readonly failed: Checked[];
  /** The errors that belong to no command, such as a replica that died. */
  readonly incidents: BaristaError[];
  /** The last lines that the replicas logged. */
  readonly log: string[];
  /** The last command that has completed. */
  lastLine: number;
  /** Set if its history was judged (anomalies.ts). */
  readonly judged?: { readonly report: ScriptReport; readonly violations: readonly Violation[] };
}

export function nothingPlayed(): Played {
  return {
    output: [],
    printedBy: [],
    problems: [],
    warnings: new Set(),
    failed: [],
    incidents: [],
    log: [],
    lastLine: 0,
  };
}

/** Runs a script on a cluster of its own. Never rejects, and resolves only when all its replicas have exited. */
export async function play(lines: readonly ScriptLine[], options: PlayOptions): Promise<Played> {
  const { world, timeLimitMs, stop, drawing, history } = options;
  const { tap, newRunner } = history?.around(drawing ?? UNOBSERVED) ?? drawing ?? UNOBSERVED;
  const played = nothingPlayed();
  let isOver = false;
  const incident = (error: BaristaError): void => void (isOver || played.incidents.push(error));
  let resolve = (): void => {};
  const aborted = new Promise<void>((done) => {
    resolve = done;
  });
  const abort = (error: BaristaError): void => {
    incident(error);
    isOver = true;
    resolve();
  };
  const onStop = (): void => abort(new BaristaError('ERR_CLOSED', 'the run was interrupted'));
  const timer = setTimeout(() => abort(timeLimitError(timeLimitMs, played.lastLine)), timeLimitMs);
  if (stop.aborted) onStop();
  stop.addEventListener('abort', onStop);

  const output = collect(played.output, abort);
  const log = logInto(played);
  let cluster: Cluster | null = null;
  try {
    const warn = (message: string): void => void log.write(`${message}\n`);
    cluster = await openCluster(world, options.cluster, { report: incident, warn, log }, tap);
    const problem = (line: number, text: string): void =>
      void (line === ADDED_LINE || played.problems.push(`${line}: ${text}`));
    // No file can accept an unmet expectation.
    const report: Report = (line, { code }) => (code === 'ERR_EXPECT' ? undefined : problem(line, code));
    const runner = newRunner(cluster, output, report, problem);
    runner.onChecked((checked) => {
      while (played.printedBy.length < played.output.length) played.printedBy.push(checked.line);
      if (isOver || checked.line === ADDED_LINE) return;
      played.lastLine = checked.line;
      const { status, unmet, isRefused, remarks } = checked;
      if (status > 0 || unmet !== null || isRefused || remarks.length > 0) played.failed.push(checked);
    });
    const running = runScript(
      sourceOf(lines, () => isOver),
      runner,
      output,
    ).then(() => drawing?.finish());
    await Promise.race([running, aborted]);
    for (const id of cluster.ids().devices ?? []) {
      for (const it of cluster.devices.get(id).unreported) played.warnings.add(`device ${id}: ${formatProblem(it)}`);
    }
  } catch (thrown) {
    if (thrown instanceof Error && !(thrown instanceof BaristaError)) log.write(`${thrown.stack}\n`);
    incident(toBaristaError(thrown));
  }
  isOver = true;
  clearTimeout(timer);
  stop.removeEventListener('abort', onStop);
  await cluster?.close();
  // The logs of replica processes are complete only now.
  played.problems.push(...[...played.warnings].sort());
  return played;
}

/** Serves lines from memory, until they end or `isOver`. */
export function sourceOf(lines: readonly ScriptLine[], isOver: () => boolean): ScriptSource {
  let [at, until] = [0, 0];
  return {
    take: () => (at < until && !isOver() ? (lines[at++] ?? null) : null),
    async more() {
      await nextTurn();
      until = at + LINES_PER_TURN;
      return at < lines.length && !isOver();
    },
  };
}

/** Reads a script to its end. */
export async function linesOf(source: ScriptSource): Promise<readonly ScriptLine[]> {
  const lines: ScriptLine[] = [];
  do for (let line = source.take(); line !== null; line = source.take()) lines.push(line);
  while (await source.more());
  return lines;
}

function collect(lines: string[], abort: (error: BaristaError) => void): Output {
  let chars = 0;
  const print = (line: string): void => {
    chars += line.length + 1;
    if (chars <= OUTPUT_CHARS_MAX) return void lines.push(line);
    const advice = 'Print less, or run it with barista master.';
    abort(
      new BaristaError('ERR_OUTPUT', `the script prints more than ${formatCount(OUTPUT_CHARS_MAX)} characters`, {
        advice,
      }),
    );
  };
  return { print, drained: () => undefined, flush: () => undefined };
}

function logInto({ log, warnings }: Played): LogSink {
  return {
    writableLength: 0,
    write(text) {
      for (const [warning] of text.matchAll(/merge procedure \S+ threw(?=: )/g)) warnings.add(warning);
      log.push(...text.trimEnd().split('\n'));
      log.splice(0, log.length - LOG_LINES_MAX);
    },
  };
}

function timeLimitError(ms: number, lastLine: number): BaristaError {
  const message = `the script did not end within ${formatCount(ms)} ms, in the command after line ${lastLine}`;
  return new BaristaError('ERR_TIMEOUT', message, { advice: 'Shorten it, or raise --time-limit.' });
}
