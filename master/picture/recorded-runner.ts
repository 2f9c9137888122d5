import type { BaristaError } from '../../src/base/errors.js';
import type { Cluster } from '../cluster/cluster.js';
import type { Output } from '../commands/command.js';
import { isExpectation } from '../commands/expect-commands.js';
import { type Remark, type Report, Runner } from '../runner.js';
import type { Recorder, ScriptCommand } from './recorder.js';

/**
 * Runs lines as `Runner` does, and records them. It waits for each command that is drawn, except for joins: on virtual
 * time, the stamps of the hybrid clock depend on their overlap.
 */
export class RecordedRunner extends Runner {
  readonly #recorder: Recorder;

  constructor(recorder: Recorder, cluster: Cluster, output: Output, report: Report, remark?: Remark) {
    const recorded: Output = {
      print: (text) => {
        recorder.printed(text);
        output.print(text);
      },
      drained: () => output.drained(),
      flush: () => output.flush(),
    };
    super(
      cluster,
      recorded,
      (line, error) => {
        recorder.failed(line, error);
        report(line, error);
      },
      (line, text) => {
        recorder.remarked(line, text);
        remark?.(line, text);
      },
    );
    this.#recorder = recorder;
    recorder.cluster = cluster;
  }

  override run(number: number, text: string): boolean | Promise<boolean> {
    const parsed = this.#recorder.parse(number, text);
    if (parsed === null) return true;
    // An expectation is drawn only if it is unmet, in the row of its command.
    if (isExpectation(parsed.command?.name)) return super.run(number, text);
    const mayOverlap = parsed.command?.pace === 'overlaps';
    if (!mayOverlap && (this.#recorder.hasPending || this.#recorder.isTracked(parsed))) {
      return this.#alone(parsed, () => super.run(number, text));
    }
    this.#recorder.begin(parsed);
    return super.run(number, text);
  }

  override async refuse(number: number, error: BaristaError): Promise<void> {
    const parsed = this.#recorder.parse(number, '(unreadable)') as ScriptCommand;
    await this.#alone(parsed, () => super.refuse(number, error));
  }

  async #alone<Result>(parsed: ScriptCommand, run: () => Result | Promise<Result>): Promise<Result> {
    await this.settle();
    await this.#recorder.catchUp(parsed.isDrawn);
    this.#recorder.begin(parsed);
    const result = await run();
    await this.settle();
    await this.#recorder.catchUp();
    return result;
  }
}
