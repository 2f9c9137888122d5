import { checkScript, NO_COMMAND } from '../../../master/check-script.js';
import { ScriptSize } from '../../../master/parsing/script-size.js';
import { Drawing, rangeAround } from '../../../master/picture/drawing.js';
import type { LineRange } from '../../../master/picture/recording.js';
import { playForAnomalies } from '../../../master/testing/anomalies.js';
import { type Counterexample, explore } from '../../../master/testing/explore.js';
import { idleCompactions, idleOptions, withoutIdle } from '../../../master/testing/idle.js';
import { type Failure, failedLines, failureOf, firstLineOf, judge, mistakeAt } from '../../../master/testing/judge.js';
import { DIFF_LINES_MAX } from '../../../master/testing/limits.js';
import { type Played, play, sourceOf } from '../../../master/testing/play.js';
import { describeSchedule, replayOf } from '../../../master/testing/replay.js';
import { optionsOf, Schedules, withSteps } from '../../../master/testing/schedule.js';
import { hasChecks, linesWith } from '../../../master/testing/test-script.js';
import { formatCount } from '../../base/printable.js';
import type { ScriptLine } from '../../formats/script-source.js';
import { describeUnjudged, NOTHING_JUDGED } from '../../lab/check/script-report.js';
import { checkerFor } from '../lab/checker-for.js';
import { checkSettings, type RunSettings, settingsOf, withPathsFrom } from '../lab/script-options.js';
import { FailureFolder, failedWith } from './failure-folder.js';
import type { Verdict } from './reporters.js';
import { type LoadedScript, loadScript, updateScript } from './script-files.js';
import type { TestRequest } from './test-command.js';

/** Tests one script at a time, as the request says. */
export class Tester {
  readonly #request: TestRequest;
  readonly #stop: AbortSignal;
  readonly #folder: FailureFolder;

  constructor(request: TestRequest, stop: AbortSignal) {
    this.#request = request;
    this.#stop = stop;
    this.#folder = new FailureFolder(request.failures);
  }

  /** True if testing the script starts replica processes. */
  startsProcesses(script: LoadedScript): boolean {
    return this.#request.check !== true && this.#settingsOf(script, []).world === 'processes';
  }

  async test(script: LoadedScript): Promise<Verdict> {
    const settings = this.#settingsOf(script, []);
    checkSettings(settings);
    const { lines, options, optionErrors } = script;
    const size = new ScriptSize();
    for (const line of lines) {
      const excess = size.take(line);
      if (excess !== null) return { status: 'failed', failures: [failureOf(line.number, excess)], notes: [] };
    }

    const idle = idleOptions(lines, [...options, ...this.#request.given], settings.cluster);
    // The command line applies to many scripts, so an option is a mistake only if the script alone makes it idle.
    const own = idleOptions(lines, options, settingsOf(options, {}).cluster).filter((it) => idle.includes(it));
    const invalid =
      optionErrors.length > 0
        ? optionErrors.map(({ line, error }) => failureOf(line, error))
        : own.map((it) => mistakeAt(null, it));
    if (this.#request.check === true) return this.#check(script, settings, invalid);
    if (invalid.length > 0) return { status: 'failed', failures: invalid, notes: [] };
    const verdict = await this.#run(script, settings);
    return { ...verdict, notes: [...idle, ...idleCompactions(lines, settings.cluster), ...verdict.notes] };
  }

  async #run(script: LoadedScript, settings: RunSettings): Promise<Verdict> {
    // A second run on real replicas might not fail in the same way. A simulated one does, so it is drawn only if needed.
    const drawing = settings.world === 'processes' ? this.#drawingOf(script, settings) : undefined;
    const played = await this.#play(script.lines, settings, drawing);
    const isChecked = hasChecks(script);
    // A script without checks is judged as if it had its `.out` file, or else a refusal would prevent the file's creation.
    const mayFail = script.err === null && played.failed.some(({ status }) => status > 0);
    const failures = judge(isChecked || mayFail ? script : { ...script, out: played.output }, played);
    const isDue = failures.length > 0 || (!isChecked && played.output.length > 0);
    const isUpdatable = failures.every(({ isUpdatable }) => isUpdatable);
    if (this.#request.update === true && isDue && isUpdatable) {
      return { status: 'updated', failures, notes: updateScript(script, played).map((file) => `wrote ${file}`) };
    }
    if (failures.length > 0) {
      const refusal = 'not updated: --update accepts neither a failed command nor a broken guarantee';
      const notes = [...played.log.map((line) => `log: ${line}`), ...(this.#request.update === true ? [refusal] : [])];
      const line = firstLineOf(failures);
      return failedWith(failures, notes, this.#stop, async () =>
        this.#save(
          drawing ?? (await this.#redraw(script, settings, line)),
          this.#folder.nameFor(script.path, 'failed'),
          line,
        ),
      );
    }
    const report = played.judged?.report;
    const unjudged = report === undefined ? [] : [...describeUnjudged(report)];
    if (report?.served === 0) unjudged.push(NOTHING_JUDGED);
    if (!isChecked && report?.served === 0) return { status: 'unchecked', failures: [], notes: unjudged };
    if (!isChecked && report === undefined) {
      const advice =
        played.output.length > 0 ? 'add expect lines, or create its .out file with --update' : 'it prints nothing';
      return { status: 'unchecked', failures: [], notes: [`nothing to check: ${advice}`] };
    }
    if (this.#request.explore === undefined) return { status: 'passed', failures: [], notes: unjudged };
    const explored = await this.#explore(script, settings, played, this.#request.explore);
    return { ...explored, notes: [...explored.notes, ...unjudged] };
  }

  async #check(
    { lines, err }: LoadedScript,
    { world, cluster }: RunSettings,
    invalid: readonly Failure[],
  ): Promise<Verdict> {
    const failures = [...invalid];
    const expected = new Set(err);
    const commands = await checkScript(
      sourceOf(lines, () => this.#stop.aborted),
      world,
      cluster,
      (line, error) => {
        if (!expected.has(`${line}: ${error.code}`)) failures.push(failureOf(line, error));
      },
    );
    if (failures.length === 0 && commands === 0) return { status: 'unchecked', failures, notes: [NO_COMMAND] };
    return { status: failures.length === 0 ? 'passed' : 'failed', failures, notes: [], isComplete: true };
  }

  async #explore(script: LoadedScript, settings: RunSettings, written: Played, count: number): Promise<Verdict> {
    const schedules = new Schedules(script.lines, failedLines(written), settings.cluster);
    const found = await explore(script, schedules, count, (schedule) =>
      this.#play(withSteps(script.lines, schedule), this.#settingsOf(script, optionsOf(schedule))),
    );
    if (found === null)
      return { status: 'passed', failures: [], notes: schedules.coverage.describe(), schedules: count };
    const added = describeSchedule(found);
    const notes = [
      `It passes as written, but fails under schedule ${found.seed} of ${formatCount(count)}, which adds:`,
      ...[...added.slice(0, DIFF_LINES_MAX), ...(added.length > DIFF_LINES_MAX ? ['…'] : [])].map(
        (line) => `  ${line}`,
      ),
    ];
    return failedWith(found.failures, notes, this.#stop, () => this.#saveReplay(script, found));
  }

  async #saveReplay(script: LoadedScript, found: Counterexample): Promise<readonly string[]> {
    const options = [...script.options, ...withPathsFrom('.', this.#request.given), ...optionsOf(found.schedule)];
    const { lines, err, line } = replayOf(
      script,
      found,
      withoutIdle(options, script.lines, settingsOf(options, {}).cluster),
    );
    const name = this.#folder.nameFor(script.path, `schedule-${found.seed}`);
    const write = (extension: string, content: readonly string[]): string =>
      this.#folder.write(name + extension, content.map((line) => `${line}\n`).join(''));
    if (script.out !== null) write('.out', script.out);
    if (err !== null) write('.err', err);
    const replay = await loadScript(write('.txt', lines));
    const drawing = await this.#redraw(replay, settingsOf(replay.options, {}), line);
    return [`replay: ${replay.path}`, ...this.#save(drawing, name, line)];
  }

  #save(drawing: Drawing | undefined, name: string, line: number): readonly string[] {
    return drawing === undefined ? [] : [`picture: ${this.#folder.write(`${name}.html`, drawing.render(line))}`];
  }

  async #redraw(script: LoadedScript, settings: RunSettings, line: number): Promise<Drawing | undefined> {
    const drawing = this.#drawingOf(script, settings, rangeAround(line, script.lines.length));
    if (drawing !== undefined) await this.#play(script.lines, settings, drawing);
    return drawing;
  }

  #drawingOf(
    { path, options }: LoadedScript,
    { cluster }: RunSettings,
    range: LineRange | null = null,
  ): Drawing | undefined {
    return this.#request.pictures
      ? new Drawing('html', { title: `barista test ${path}`, options, range, cluster })
      : undefined;
  }

  #play(lines: readonly ScriptLine[], { world, cluster }: RunSettings, drawing?: Drawing): Promise<Played> {
    return (this.#request.anomalies === true ? playForAnomalies : play)(lines, {
      world,
      cluster: { ...cluster, checkerFor },
      timeLimitMs: this.#request.timeLimit,
      stop: this.#stop,
      drawing,
    });
  }

  #settingsOf({ options, lines }: LoadedScript, added: readonly string[]): RunSettings {
    return settingsOf([...options, ...this.#request.given, ...added], {
      web: linesWith(lines, 'joinDevice').length > 0,
    });
  }
}
