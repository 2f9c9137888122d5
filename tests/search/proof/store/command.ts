import { type Command, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../../../src/base/errors.js';
import { count, listOf, RepeatedOption, span } from '../../../../src/cli/option-values.js';
import { FAULT_KINDS, type FaultKind, REPLICAS_MAX } from './bounds.js';
import type { Line } from './client-states.js';
import type { SearchLimits } from './search.js';
import type { WorldOptions } from './world.js';

/** The request of `npm run search -- store`. */
export interface ExploreRequest {
  readonly world: WorldOptions;
  readonly limits: SearchLimits;
  readonly minutesMax: number;
  /** The steps of a path to replay instead of searching; null to search. */
  readonly path: readonly string[] | null;
}

export interface ExploreOptions {
  readonly replicas: number;
  readonly program: readonly (readonly Line[])[];
  readonly faultCount: number;
  readonly faultKinds: readonly FaultKind[];
  readonly batch: number;
  readonly pulls: number;
  readonly attestations: number;
  readonly lives?: true;
  readonly statesMax: number;
  readonly stepsMax: number;
  readonly memory: number;
  readonly minutesMax: number;
  readonly path?: string;
}

const REPLICAS = 3;
const DEFAULT_PROGRAMS = program('delete k, get k', program('put k, get k, put k', []));
const MEBIBYTE = 1024 * 1024;

/** Adds the options for an exhaustive search of a small world. */
export function addExploreOptions(command: Command): Command {
  command
    .addOption(new Option('--replicas <n>', 'the number of replicas').argParser(count(REPLICAS_MAX)).default(REPLICAS))
    .addOption(
      new RepeatedOption(
        '--program <lines>',
        'the operations of one client, such as "put k, get k, delete k"; repeat for each client',
      )
        .argParser(program)
        .default([], '"put k, get k, put k" and "delete k, get k"'),
    )
    .addOption(new Option('--fault-count <n>', 'the maximum number of faults per run').argParser(upTo(100)).default(2))
    .addOption(
      new Option(
        '--fault-kinds <list>',
        'the fault kinds: an interrupted pull, a crash, a lost or delayed client request',
      )
        .argParser(listOf(FAULT_KINDS))
        .default(['cut', 'crash'], 'cut,crash'),
    )
    .addOption(new Option('--batch <n>', 'writes per batch').argParser(count(100)).default(1))
    .addOption(new Option('--pulls <n>', 'the maximum number of pulls in flight').argParser(count(100)).default(1))
    .addOption(
      new Option('--attestations <n>', 'the number of pulls that may request attestations, which enable compaction')
        .argParser(upTo(100))
        .default(0),
    )
    .addOption(new Option('--lives', 'enable detection of cloned replicas'))
    .addOption(
      new Option('--states-max <n>', 'stop after this many states').argParser(count(2 ** 32 - 2)).default(100_000_000),
    )
    .addOption(
      new Option('--steps-max <n>', 'the maximum number of steps per run').argParser(count(1_000_000)).default(10_000),
    )
    .addOption(
      new Option('--memory <mebibytes>', 'stop when the states use this much memory')
        .argParser(count(1_000_000))
        .default(4_096),
    )
    .addOption(new Option('--minutes-max <n>', 'stop after this duration').argParser(span).default(60))
    .addOption(new Option('--path <actions>', 'replay one run, given the path printed with a violation'));
  return command;
}

/** Converts the options to a request. */
export function exploreRequestOf(options: ExploreOptions): ExploreRequest {
  const {
    batch,
    pulls,
    attestations: reports,
    faultKinds,
    faultCount,
    statesMax,
    stepsMax,
    memory,
    minutesMax,
    path,
  } = options;
  if (reports > 0 && faultKinds.includes('lose')) {
    throw new BaristaError('ERR_OPTION', 'with --attestations there is no retry window, so no request may be lost', {
      advice: 'Remove --attestations, or remove "lose" from --fault-kinds.',
    });
  }
  return {
    world: {
      replicas: options.replicas,
      programs: options.program.length === 0 ? DEFAULT_PROGRAMS : options.program,
      guarantees: ['read-your-writes', 'monotonic-reads'],
      faults: faultCount,
      faultKinds,
      batch,
      pulls,
      reports,
      lives: options.lives === true,
      reduce: true,
    },
    limits: { statesMax, depthMax: stepsMax, bytesMax: memory * MEBIBYTE, violationsMax: 1 },
    minutesMax,
    path: path === undefined ? null : path.trim().split(/\s+/),
  };
}

function upTo(max: number): (text: string) => number {
  return (text) => {
    if (/^\d{1,9}$/.test(text) && Number(text) <= max) return Number(text);
    throw new InvalidArgumentError(`Expected an integer up to ${max}.`);
  };
}

/** Appends one client's program to the previous ones. */
function program(text: string, before: readonly (readonly Line[])[]): readonly (readonly Line[])[] {
  const lines = text.split(',').map((line): Line => {
    const [, kind, key] = /^\s*(put|delete|get)\s+(\S+)\s*$/.exec(line) ?? [];
    if (key === undefined) throw new InvalidArgumentError('Each operation is "put KEY", "delete KEY" or "get KEY".');
    return { kind: kind as Line['kind'], key };
  });
  return [...before, lines];
}
