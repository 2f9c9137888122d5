import type { ClusterOptions } from '../cluster/cluster.js';
import { findCommand } from '../commands/commands.js';
import { WRITE_COMMANDS } from '../commands/write-commands.js';
import type { Stage } from '../picture/stage.js';

/** Says what the schedules of a script have varied, and what else its output may depend on. */
export class Coverage {
  readonly #options: ClusterOptions;
  /** The commands of the script, and the commands and options that schedules have added. */
  readonly #ran = new Set<string>();
  readonly #added = new Set<string>();
  #delayMs = 0;
  #hasChoice = false;

  constructor(options: ClusterOptions) {
    this.#options = options;
  }

  /** Notes a command of the script, with the stage on which it runs. */
  ran(name: string, [actor = '']: readonly string[], stage: Stage): void {
    const command = findCommand(name);
    this.#ran.add(command?.name ?? name);
    this.#hasChoice ||= command?.parameters[0]?.ids === 'clients' && stage.serversOf(actor).length > 1;
  }

  added([name = '', value = '']: readonly string[]): void {
    this.#added.add(name);
    if (name === '--delay') this.#delayMs = Math.max(this.#delayMs, Number.parseInt(value, 10));
  }

  describe(): readonly string[] {
    const { clock, antiEntropyMs } = this.#options;
    const [ran, added] = [this.#ran, this.#added];
    const varied = [
      (added.has('sync') || added.has('--anti-entropy')) && 'when replicas sync',
      added.has('--delay') && `the delay of their links (up to ${this.#delayMs} ms)`,
      added.has('sleep') && 'the time between commands',
      added.has('delayDevice') && 'when devices sync',
    ].filter(Boolean);
    const hasWrites = WRITE_COMMANDS.some(({ name }) => ran.has(name));
    const fixed = [
      hasWrites &&
        (clock === 'logical'
          ? 'the logical clock; servers default to --clock hybrid, which may order and expire writes differently'
          : 'the hybrid clock, and its error at each replica'),
      ran.has('initGroup') && 'elections, and the lag of followers; the group settles before each of its commands',
      ran.has('joinDevice') && !added.has('delayDevice') && 'when devices sync',
      this.#hasChoice && 'which of its linked replicas a client or device asks first',
      antiEntropyMs !== null && 'the period of anti-entropy',
      ran.has('check') && 'the simulation of check, which has its own seed',
      'crashes and lost messages',
    ].filter(Boolean);
    return [`varied: ${varied.join(', ') || 'nothing'}`, ...fixed.map((it) => `not varied: ${it}`)];
  }
}
