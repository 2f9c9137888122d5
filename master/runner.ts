import { BaristaError } from '../src/base/errors.js';
import { succeed } from '../src/base/outcome.js';
import type { ScriptSource } from '../src/formats/script-source.js';
import type { Cluster } from './cluster/cluster.js';
import { type Command, type CommandResult, type Finish, JOINS_IN_FLIGHT_MAX, type Output } from './commands/command.js';
import { argumentsOf, commandNamed, restAt } from './commands/commands.js';
import { EXPECTATIONS } from './commands/expect-commands.js';
import { type Expectation, expectationOf } from './output/expectation.js';
import { type Checked, type ExitStatus, Expectations } from './output/expectations.js';
import { lexLine } from './parsing/script.js';

/** Called once for each line that could not be run, and each unmet expectation, in the order of the lines. */
export type Report = (line: number, error: BaristaError) => void;

/**
 * The maximum number of pipelined commands whose results are not printed yet. This is enough to keep five replicas
 * busy.
 */
const PIPELINE_MAX = 1_024;

/** A pipelined command; `finish` is null until it has completed. For an `expect` line it is the expectation. */
interface Pipelined {
  readonly number: number;
  finish: Finish | Expectation | null;
}

/** Called for each line that ran, but perhaps not as intended. */
export type Remark = (line: number, text: string) => void;

/** Creates a runner, or one that also records the run. */
export type NewRunner = (cluster: Cluster, output: Output, report: Report, remark?: Remark) => Runner;

export const newRunner: NewRunner = (...parts) => new Runner(...parts);

/**
 * Runs lines against a cluster as if they were sequential, although joins overlap and reads and writes are pipelined.
 * Results and errors are printed in line order.
 */
export class Runner {
  readonly #cluster: Cluster;
  readonly #output: Output;
  readonly #expectations: Expectations;
  readonly #remark: Remark;
  /** Resolves when every join since the last `settle` has completed, and any failure was reported. */
  #joins: Promise<void> = Promise.resolve();
  #joining = 0;
  /** The pipelined commands, in line order. */
  #pipeline: Pipelined[] = [];
  /** The number of these commands whose results were printed. */
  #printed = 0;
  /** `done` is called when at most `left` results remain to be printed. */
  #waiting: { readonly left: number; readonly done: () => void } | null = null;

  constructor(cluster: Cluster, output: Output, report: Report, remark: Remark = () => undefined) {
    this.#remark = remark;
    this.#cluster = cluster;
    const expectations = new Expectations(report);
    this.#expectations = expectations;
    this.#output = {
      print: (line) => {
        expectations.printed(line);
        output.print(line);
      },
      drained: () => output.drained(),
      flush: () => output.flush(),
    };
  }

  /** The worst status so far. */
  get status(): ExitStatus {
    return this.#expectations.status;
  }

  /** Calls `listener` for each command, with its output and its `expect` lines. */
  onChecked(listener: (checked: Checked) => void): void {
    this.#expectations.onChecked = listener;
  }

  /**
   * Runs one line; false if it ends the script. Errors of the line or the cluster are reported, and the script may
   * continue. Rejects only for an internal error. Pipelined commands may still be in flight when it returns.
   */
  run(number: number, text: string): boolean | Promise<boolean> {
    let command: Command;
    let args: readonly string[];
    let expectation: Expectation | null = null;
    try {
      const words = lexLine(text, restAt);
      const [name] = words;
      if (name === undefined) return true;
      command = commandNamed(name);
      args = argumentsOf(command, words);
      if (EXPECTATIONS.includes(command)) expectation = expectationOf(number, text, name, args);
    } catch (thrown) {
      return this.#refuseWith(number, thrown);
    }
    if (expectation !== null) return this.#expect(expectation);
    if (command.begin !== undefined && this.#joining === 0 && this.#output.drained() === undefined) {
      if (this.#begin(number, command, args)) return this.#untilRoom();
    }
    return this.#run(number, command, args);
  }

  /** Checks an `expect` line when the command before it has completed. It does not stall the pipeline. */
  #expect(expectation: Expectation): boolean | Promise<boolean> {
    if (this.#joining > 0) return this.settle().then(() => this.#expect(expectation));
    if (this.#left > 0) this.#pipeline.push({ number: expectation.line, finish: expectation });
    else this.#expectations.expect(expectation);
    return this.#untilRoom();
  }

  #untilRoom(): boolean | Promise<boolean> {
    return this.#left < PIPELINE_MAX || this.#untilLeft(PIPELINE_MAX / 2);
  }

  async #run(number: number, command: Command, args: readonly string[]): Promise<boolean> {
    if (this.#left > 0) await this.#untilLeft(0);
    if (command.pace === 'overlaps') {
      if (this.#joining >= JOINS_IN_FLIGHT_MAX) await this.settle();
      this.#start(number, command, args);
      return true;
    }
    if (this.#joining > 0) await this.settle();
    this.#expectations.begin(number);
    if (command.pace === 'long') this.#output.flush();
    try {
      const ended = await command.run(this.#cluster, args, this.#output);
      if (ended === 'ends') return false;
      this.#note(number, ended);
    } catch (thrown) {
      this.#fail(thrown);
    }
    const slow = this.#output.drained();
    if (slow !== undefined) await slow;
    return true;
  }

  /** Reports a line that cannot be run. */
  async refuse(number: number, error: BaristaError): Promise<void> {
    await this.#refuseWith(number, error);
  }

  async #refuseWith(number: number, thrown: unknown): Promise<boolean> {
    await this.settle();
    this.#expectations.begin(number);
    this.#fail(thrown);
    return true;
  }

  /** Waits for the pipelined commands; undefined if there are none. */
  caughtUp(): Promise<boolean> | undefined {
    return this.#left > 0 ? this.#untilLeft(0) : undefined;
  }

  /** Waits for all commands that were started. */
  async settle(): Promise<void> {
    await this.caughtUp();
    await this.#joins;
    this.#joining = 0;
  }

  /** Ends the script: waits for all commands, and completes the checks of the last one. */
  async end(): Promise<void> {
    await this.settle();
    this.#expectations.end();
  }

  get #left(): number {
    return this.#pipeline.length - this.#printed;
  }

  #begin(number: number, command: Command, args: readonly string[]): boolean {
    const pipelined: Pipelined = { number, finish: null };
    this.#pipeline.push(pipelined);
    try {
      const isStarted = command.begin?.(this.#cluster, args, (finish) => {
        pipelined.finish = finish;
        if (this.#pipeline[this.#printed] === pipelined) this.#printCompleted();
      });
      if (isStarted === true) return true;
    } catch (thrown) {
      // The command has invalid arguments. `run` reports that in line order.
      if (!(thrown instanceof BaristaError)) throw thrown;
    }
    this.#pipeline.pop();
    return false;
  }

  /** Prints the results of completed commands, up to the first that is still in flight. */
  #printCompleted(): void {
    for (let next = this.#pipeline[this.#printed]; next !== undefined; next = this.#pipeline[this.#printed]) {
      if (next.finish === null) break;
      this.#printed += 1;
      if (typeof next.finish === 'object') {
        this.#expectations.expect(next.finish);
        continue;
      }
      this.#expectations.begin(next.number);
      try {
        this.#note(next.number, next.finish(this.#output));
      } catch (thrown) {
        this.#fail(thrown);
      }
    }
    if (this.#left === 0 || this.#printed >= PIPELINE_MAX) {
      this.#pipeline = this.#pipeline.slice(this.#printed);
      this.#printed = 0;
    }
    if (this.#waiting === null || this.#left > this.#waiting.left) return;
    const { done } = this.#waiting;
    this.#waiting = null;
    done();
  }

  async #untilLeft(left: number): Promise<true> {
    await this.#cluster.waitFor((done) => {
      this.#waiting = { left, done: () => done(succeed(undefined)) };
    });
    return true;
  }

  #note(number: number, ended: CommandResult): void {
    if (ended === 'failed') this.#expectations.failed(null);
    if (ended === 'refused') this.#expectations.refused();
    if (typeof ended !== 'object') return;
    for (const text of ended.remarks ?? []) {
      this.#expectations.remarked(text);
      this.#remark(number, text);
    }
  }

  #start(number: number, command: Command, args: readonly string[]): void {
    this.#joining++;
    // A failure is caught immediately, but reported in line order.
    const ending = command.run(this.#cluster, args, this.#output).then(
      (result) => ({ result }),
      (thrown: unknown) => ({ thrown }),
    );
    this.#joins = this.#joins.then(async () => {
      const ended = await ending;
      this.#expectations.begin(number);
      if ('thrown' in ended) this.#fail(ended.thrown);
      else this.#note(number, ended.result);
    });
  }

  #fail(thrown: unknown): void {
    if (!(thrown instanceof BaristaError)) throw thrown;
    this.#expectations.failed(thrown);
  }
}

/** Runs a script to its end, or to `done`. */
export async function runScript(source: ScriptSource, runner: Runner, output: Output): Promise<ExitStatus> {
  for (;;) {
    const line = source.take();
    if (line === null) {
      await runner.caughtUp();
      output.flush();
      if (!(await source.more())) break;
    } else if (line.kind === 'refused') {
      await runner.refuse(line.number, line.error);
    } else {
      const continues = runner.run(line.number, line.text);
      if (!(typeof continues === 'boolean' ? continues : await continues)) break;
    }
  }
  await runner.end();
  output.flush();
  return runner.status;
}
