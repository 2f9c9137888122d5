import { BaristaError } from '../../src/base/errors.js';
import type { Anomaly } from '../../src/lab/check/script-report.js';
import type { Cluster, ClusterOptions } from '../cluster/cluster.js';
import type { Command } from '../commands/command.js';
import { findCommand, restAt } from '../commands/commands.js';
import { isExpectation } from '../commands/expect-commands.js';
import { INSPECT_COMMANDS } from '../commands/inspect-commands.js';
import { WRITE_COMMANDS } from '../commands/write-commands.js';
import { formatSession } from '../output/format.js';
import { ADDED_COMMENT, ADDED_LINE } from '../parsing/added-line.js';
import { idsOf, sidesOf } from '../parsing/argument-syntax.js';
import { lexLine } from '../parsing/script.js';
import { DETAILS_MAX, ENTRIES_MAX, STEPS_MAX } from './limits.js';
import { Observer } from './observer.js';
import type { LineRange, Recording, Scene, Step } from './recording.js';
import { changesStage, Stage } from './stage.js';
import { clipped } from './text.js';
import { readableTime } from './times.js';

/** The commands that change no replica but those that they send requests to, unless replicas act on their own. */
const LOCAL_COMMANDS: ReadonlySet<string> = new Set([
  ...[...WRITE_COMMANDS, ...INSPECT_COMMANDS].map(({ name }) => name),
  'get',
  'breakConnection',
  'createConnection',
]);

/** The commands that let the group settle before they take effect. */
const FAULT_COMMANDS: ReadonlySet<string> = new Set([
  'breakConnection',
  'partition',
  'chain',
  'heal',
  'killServer',
  'pause',
]);

export interface RecorderOptions {
  readonly title: string;
  /** The words of the script's `options` lines. */
  readonly options: readonly string[];
  readonly range: LineRange | null;
  /** True to read each replica's log and store after each step. */
  readonly readsContents: boolean;
  readonly cluster: Pick<ClusterOptions, 'clock' | 'antiEntropyMs' | 'stability'>;
}

/** A script line that has a command, valid or not. */
export interface ScriptCommand {
  readonly line: number;
  readonly text: string;
  readonly words: readonly string[];
  readonly command: Command | undefined;
  readonly isDrawn: boolean;
}

/** Records a run. The caller announces each command with `begin`, and calls `catchUp` once those have completed. */
export class Recorder {
  readonly observer: Observer;
  /** The source of the clients' sessions; null until the script starts. */
  cluster: Pick<Cluster, 'session'> | null = null;
  readonly #options: RecorderOptions;
  readonly #stage = new Stage();
  readonly #steps: Step[] = [];
  /** The steps that began since the last `catchUp`, drawn or not. */
  #pending: { readonly step: Step; readonly isDrawn: boolean }[] = [];
  /** Holds the scene and the contents before the first step that is drawn; null until they are read. */
  #baseline: Step | null = null;
  #comments: string[] = [];
  #isFinished = false;
  /** The drawn step that each `expect` line checks. */
  readonly #checkedBy = new Map<number, Step>();

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.observer = new Observer(this.#stage, options.readsContents, options.cluster.stability === true);
  }

  get hasPending(): boolean {
    return this.#pending.length > 0;
  }

  /** Returns the command of a line; null for a blank line or a comment, which becomes the caption of the next one. */
  parse(line: number, text: string): ScriptCommand | null {
    const { from, to } = this.#options.range ?? { from: 1, to: Number.POSITIVE_INFINITY };
    // An added line has no number, and is drawn if the line before it is.
    const at = line === ADDED_LINE ? this.observer.totals.lastLine : line;
    const isOver = at > to || this.#steps.length >= STEPS_MAX;
    const isDrawn = at >= from && !isOver;
    this.observer.totals.lastLine = at;
    const words = wordsOf(text);
    if (words?.length === 0) {
      // Only the comment directly above a command belongs to it.
      const comment = text.trim().replace(/^#+\s*/, '');
      if (text.trim() === '' || !isDrawn) this.#comments = [];
      else if (comment !== '' && this.#comments.length < DETAILS_MAX) this.#comments.push(clipped(comment));
      return null;
    }
    this.observer.remembersWrites = !isOver;
    const command = findCommand(words?.[0] ?? '');
    if (isExpectation(command?.name)) {
      const { step } = this.observer.running;
      if (step !== null) this.#checkedBy.set(line, step);
      this.#comments = [];
    }
    return { line, text, words: words ?? [], command, isDrawn };
  }

  /** True if the command needs a `catchUp` after it. Others are only counted, and so can be pipelined. */
  isTracked({ command, isDrawn }: ScriptCommand): boolean {
    return isDrawn || changesStage(command?.name ?? '');
  }

  begin(parsed: ScriptCommand): void {
    const { line, words, command, isDrawn } = parsed;
    const name = command?.name ?? 'invalid';
    const { commands } = this.observer.totals;
    commands.set(name, (commands.get(name) ?? 0) + 1);
    let step: Step | null = null;
    if (this.isTracked(parsed)) {
      const args = words.slice(1);
      step = this.#newStep(line, name, clipped(withoutComment(parsed)), args, actorsOf(command, args));
      step.isAdded = parsed.text.trimEnd().endsWith(ADDED_COMMENT);
      this.#pending.push({ step, isDrawn });
      if (isDrawn) this.#steps.push(step);
    }
    if (this.#comments.length > 0) this.#comments = [];
    const text = step?.text ?? parsed.text;
    this.observer.running = { line, text, step: isDrawn ? step : null, hasWritten: false };
  }

  printed(text: string): void {
    const { step } = this.observer.running;
    if (step === null) return;
    if (step.output.length < DETAILS_MAX) step.output.push(clipped(text));
    else step.omitted.output += 1;
  }

  failed(line: number, { code, message, advice }: BaristaError): void {
    if (code === 'ERR_EXPECT') {
      this.observer.incident('unmet expectation', line);
      (this.#checkedBy.get(line) ?? this.#pendingAt(line))?.unmet.push(
        ...advice.split('\n').map((text) => clipped(text.trim())),
      );
      return;
    }
    this.observer.incident(`command failed with ${code}`, line);
    const step = this.#pendingAt(line);
    if (step !== undefined) step.error = clipped(`${code}: ${message}`);
  }

  remarked(line: number, text: string): void {
    const remarks = this.#pendingAt(line)?.remarks;
    if (remarks !== undefined && remarks.length < DETAILS_MAX) remarks.push(clipped(text));
  }

  mark(anomaly: Anomaly): void {
    this.observer.incident('anomaly', anomaly.line);
    this.#steps.find(({ line }) => line === anomaly.line)?.anomalies.push(anomaly);
  }

  /** Completes the steps that have run, by reading the replicas. `isNextDrawn` announces a step that is drawn. */
  async catchUp(isNextDrawn = false): Promise<void> {
    const pending = this.#pending;
    this.#pending = [];
    const drawn = pending.filter(({ isDrawn }) => isDrawn).map(({ step }) => step);
    let opening: Scene | null = null;
    for (const { step, isDrawn } of pending) {
      if (isDrawn) opening ??= this.#scene();
      if (FAULT_COMMANDS.has(step.command)) {
        this.observer.noteFollowers(step);
        step.earlier.push(...step.events.splice(0).filter((event) => event !== null));
      }
      if (step.error === null) this.#stage.apply(step.command, step.args);
      if (isDrawn) step.scene = this.#scene();
    }
    const last = drawn.at(-1);
    if (this.#baseline === null && (isNextDrawn || last !== undefined)) {
      this.#baseline = this.#newStep(0, '', '', [], []);
      await this.observer.read(this.observer.replicas, this.#baseline, true);
      this.#baseline.scene = opening ?? this.#scene();
      this.#readSessions(this.#baseline, [...this.#baseline.scene.lives.keys()]);
    }
    if (last === undefined) return;
    await this.observer.read(this.#affectedBy(last), last, false);
    last.scene = this.#scene();
    for (const step of drawn) if (step.error === null) this.#readSessions(step, step.actors);
    // Joins overlap, so their replicas were read together. Each one's contents belong to the step that started it.
    for (const { actors, contents } of drawn) {
      const [id = ''] = actors;
      const read = last.contents.get(id);
      if (read !== undefined) contents.set(id, read);
    }
  }

  #readSessions({ sessions }: Step, ids: readonly string[]): void {
    const { cluster } = this;
    if (cluster === null || !this.#options.readsContents) return;
    for (const { id, role } of this.#stage.lanes) {
      if (role !== 'client' || !ids.includes(id)) continue;
      const lines = formatSession(cluster.session(id), readableTime);
      const note = lines.length > ENTRIES_MAX ? `the first ${ENTRIES_MAX} lines` : '';
      sessions.set(id, { lines: lines.slice(0, ENTRIES_MAX).map((line) => clipped(line)), note });
    }
  }

  /** Completes the recording. The script must have ended. */
  async finish(): Promise<void> {
    await this.catchUp();
    await this.observer.readVectors();
    this.#isFinished = true;
  }

  /** Returns what was recorded so far. */
  recording(): Recording {
    const { title, options, range } = this.#options;
    const [first] = this.#steps;
    for (const [id, contents] of this.#baseline?.contents ?? []) {
      if (first?.contents.has(id) === false) first.contents.set(id, contents);
    }
    for (const [id, session] of this.#baseline?.sessions ?? []) {
      if (first?.sessions.has(id) === false) first.sessions.set(id, session);
    }
    const opening = this.#baseline?.scene ?? this.#scene();
    return {
      title,
      options,
      range,
      opening,
      lanes: this.#stage.lanes,
      steps: this.#steps,
      totals: this.observer.totals,
      isFinished: this.#isFinished,
    };
  }

  #affectedBy({ command, events }: Step): readonly string[] {
    const { clock, antiEntropyMs } = this.#options.cluster;
    const isPassive = clock === 'logical' && antiEntropyMs === null && !this.observer.totals.commands.has('initGroup');
    const hasDevice = events.some((event) => event?.kind === 'device');
    if (!isPassive || hasDevice || !LOCAL_COMMANDS.has(command)) return this.observer.replicas;
    return [...new Set(events.flatMap((event) => (event?.kind === 'request' && event.isWrite ? [event.replica] : [])))];
  }

  #newStep(line: number, command: string, text: string, args: readonly string[], actors: readonly string[]): Step {
    return {
      line,
      command,
      text,
      comments: [...this.#comments],
      args,
      actors,
      events: [],
      earlier: [],
      output: [],
      remarks: [],
      omitted: { events: 0, output: 0, conflicts: 0 },
      contents: new Map(),
      sessions: new Map(),
      unmet: [],
      anomalies: [],
      isAdded: false,
      error: null,
      scene: this.#steps.at(-1)?.scene ?? this.#scene(),
    };
  }

  #scene(): Scene {
    return this.#stage.scene(this.observer.leaders);
  }

  #pendingAt(line: number): Step | undefined {
    return this.#pending.findLast(({ step }) => step.line === line)?.step;
  }
}

/** Returns the words of a line; null if it has a syntax error. */
function wordsOf(text: string): readonly string[] | null {
  try {
    return lexLine(text, restAt);
  } catch (thrown) {
    if (thrown instanceof BaristaError) return null;
    throw thrown;
  }
}

function actorsOf(command: Command | undefined, args: readonly string[]): readonly string[] {
  if (command === undefined) return [];
  try {
    if (command.name === 'partition') return sidesOf(args).flat();
    if (['joinServers', 'chain', 'expectConverged'].includes(command.name)) return idsOf(args);
  } catch (thrown) {
    if (thrown instanceof BaristaError) return [];
    throw thrown;
  }
  return args.filter((_, i) => namesParticipant(command, i));
}

function namesParticipant({ name, parameters }: Command, index: number): boolean {
  // The ID that a command introduces is not among those that it completes.
  if (index === 0 && changesStage(name)) return true;
  return (parameters[Math.min(index, parameters.length - 1)]?.ids ?? 'none') !== 'none';
}

/** Returns the line as it was written, without a trailing comment. */
function withoutComment({ text, words }: ScriptCommand): string {
  const comment = [...text.slice(0, 1_024).matchAll(/\s#/g)].find(({ index }) => {
    const before = wordsOf(text.slice(0, index));
    return before?.length === words.length && before.every((word, i) => word === words[i]);
  });
  return text.slice(0, comment?.index).trim();
}
