import { assert } from '../../src/base/outcome.js';
import type { Cluster } from '../cluster/cluster.js';
import type { Remarks } from '../cluster/results.js';

/** Receives results, line by line. */
export interface Output {
  print(line: string): void;
  /** If the reader is slow, returns a promise to await before printing more; otherwise undefined. */
  drained(): Promise<void> | undefined;
  flush(): void;
}

export interface Parameter {
  readonly name: string;
  /** The kind of ids that this parameter takes, for completion. `stores` are servers and devices. */
  readonly ids: 'servers' | 'clients' | 'devices' | 'stores' | 'all' | 'none';
  /** True if the argument may be omitted. Only the last one may. */
  readonly isOptional?: true;
}

/**
 * `failed`: the command printed a result that counts as a failure. `refused`: it printed a refusal, which only a test
 * must expect. `ends`: the script stops here. `remarks`: the command ran, but perhaps not as intended.
 */
export type CommandResult = 'ran' | 'failed' | 'refused' | 'ends' | { readonly remarks: Remarks };

/** Classifies a read by the kind of its result. */
export function resultOfRead(kind: string): CommandResult {
  if (kind === 'found' || kind === 'ERR_KEY') return 'ran';
  return kind === 'ERR_CONN' ? 'failed' : 'refused';
}

/** Finishes a pipelined command, in script order. Prints the result, and returns what `run` would. */
export type Finish = (output: Output) => CommandResult;

export interface Command {
  readonly name: string;
  readonly parameters: readonly Parameter[];
  /** True if the last parameter takes one word or more. */
  readonly repeats: boolean;
  /**
   * Returns, for the first words of a line, the index of the word that takes the rest of the line, with its spaces; -1
   * if none does.
   */
  restAt(words: readonly string[]): number;
  readonly help: string;
  /** Describes what the command prints; null if it prints nothing. */
  readonly prints: string | null;
  /**
   * `overlaps`: the runner waits for the command only before the next one that does not overlap. `long`: the command
   * may take arbitrarily long, so the runner flushes its output first.
   */
  readonly pace: 'overlaps' | 'quick' | 'long';
  /** Runs the command. `args` has a word for each of `parameters`, and may have more if the last one repeats. */
  run(cluster: Cluster, args: readonly string[], output: Output): Promise<CommandResult>;
  /**
   * Pipelines the command: starts it before earlier ones have completed, and calls `ended` with a function that
   * finishes it. Returns false, and does nothing, if the command must go through `run`. If absent, it always must.
   */
  readonly begin?: Begin<readonly string[]>;
}

type Begin<Words> = (cluster: Cluster, args: Words, ended: (finish: Finish) => void) => boolean;

type Args<P extends readonly Parameter[]> = readonly [
  ...{ readonly [K in keyof P]: P[K] extends { isOptional: true } ? string | undefined : string },
  ...string[],
];

interface Definition<P extends readonly Parameter[]> {
  readonly name: string;
  readonly parameters: P;
  readonly repeats?: true;
  readonly restAt?: Command['restAt'];
  readonly help: string;
  readonly prints?: string;
  readonly pace?: Command['pace'];
  run(cluster: Cluster, args: Args<P>, output: Output): Promise<CommandResult>;
  readonly begin?: Begin<Args<P>>;
}

/** Defines a command whose `run` takes its words as a tuple, one for each parameter. */
export function define<const P extends readonly Parameter[]>(definition: Definition<P>): Command {
  const {
    begin,
    name,
    parameters,
    repeats = false,
    restAt = () => -1,
    help,
    prints = null,
    pace = 'quick',
  } = definition;
  return {
    name,
    parameters,
    repeats,
    restAt,
    help,
    prints,
    pace,
    ...(begin === undefined ? {} : { begin: begin as Begin<readonly string[]> }),
    run(cluster, args, output) {
      assert(accepts({ parameters, repeats }, args.length), `${name} was given ${args.length} arguments`);
      return definition.run(cluster, args as unknown as Args<P>, output);
    },
  };
}

/** True if the command takes this number of arguments. */
export function accepts({ parameters, repeats }: Pick<Command, 'parameters' | 'repeats'>, count: number): boolean {
  if (count >= parameters.length) return repeats || count === parameters.length;
  return parameters[count]?.isOptional === true;
}

/** Prints a line for each item, no faster than the reader reads. */
export async function printEach<T>(
  items: AsyncIterable<T>,
  format: (item: T) => string,
  output: Output,
): Promise<void> {
  for await (const item of items) {
    output.print(format(item));
    const slow = output.drained();
    if (slow !== undefined) await slow;
  }
}

/** The maximum number of concurrent joins. Each may start a process, and too many would starve each other. */
export const JOINS_IN_FLIGHT_MAX = 32;

export const CLIENT: Parameter = { name: 'CLIENT', ids: 'clients' };
export const SERVER: Parameter = { name: 'SERVER', ids: 'servers' };
export const KEY: Parameter = { name: 'KEY', ids: 'none' };
