import { readFileSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import type { ClusterOptions } from '../../../master/cluster/cluster.js';
import type { WorldName } from '../../../master/cluster/open-cluster.js';
import { parseGuarantees } from '../../../master/parsing/argument-syntax.js';
import { PAUSED_TIMEOUT_MS } from '../../../master/worlds/patience.js';
import { DURATIONS } from '../../base/duration.js';
import { BaristaError } from '../../base/errors.js';
import { DEFAULT_GUARANTEES, GUARANTEES, type Guarantee } from '../../kv/core/sessions/session.js';
import {
  duration,
  durationOr,
  historyOption,
  oneOf,
  proceduresOption,
  retryWindowOption,
  seed,
} from '../option-values.js';
import { clockOption, tieBreakOption } from '../order-options.js';
import { usageError } from '../usage-error.js';

/*
 * The options that both a command line and a script's `options` lines can set. They are passed on as words. Of two
 * values the later one wins, so those of the command line go last.
 */

/** A larger script needs --web to have devices. */
const SEARCHED_BYTES_MAX = 1024 * 1024;

interface Flags {
  readonly world: WorldName;
  readonly tieBreak: 'higher' | 'lower';
  readonly clock: 'logical' | 'hybrid';
  readonly retryWindow: number;
  readonly history: 'pruned' | 'whole';
  readonly maxDrift?: number | 'off';
  readonly antiEntropy: number | 'off';
  readonly updateNotices: 'on' | 'off';
  readonly stability?: true;
  readonly guarantees: readonly Guarantee[];
  readonly durable?: true;
  readonly procedures: readonly string[];
  readonly timeout?: number;
  readonly web?: true;
  readonly delay?: number;
  readonly seed?: number;
}

export interface RunSettings {
  readonly world: WorldName;
  readonly cluster: ClusterOptions;
}

/** The settings that concern the machine, and that a script therefore cannot choose. `web`: the script has devices. */
export type HostSettings = Partial<Pick<ClusterOptions, 'basePort' | 'dataDir' | 'tls' | 'web'>>;

/** Adds the options to a command. Returns the words of those that it is given, which parsing fills in. */
export function addScriptOptions(command: Command): readonly string[] {
  const before = command.options.length;
  command
    .addOption(
      new Option('--world <world>', '"processes": one process per replica; "simulated": one process, on virtual time')
        .argParser(oneOf(['processes', 'simulated']))
        .default('processes' satisfies WorldName),
    )
    .addOption(tieBreakOption())
    .addOption(clockOption('logical'))
    .addOption(
      new Option(
        '--anti-entropy <duration>',
        'the interval of periodic sync, in addition to immediate sync of new writes; "off": sync only on sync and stabilize',
      )
        .argParser(durationOr('off', DURATIONS.antiEntropy))
        .default('off'),
    )
    .addOption(
      new Option(
        '--update-notices <state>',
        '"off": no immediate sync of new writes, so --anti-entropy is purely periodic',
      )
        .argParser(oneOf(['on', 'off']))
        .default('on'),
    )
    .option(
      '--stability',
      'sync and stabilize also exchange stability reports, and printLog marks each write as stable or tentative',
    )
    .addOption(
      new Option(
        '--max-drift <duration>',
        'with the hybrid clock, how far ahead a timestamp may be; "off": no limit (default: as for barista server)',
      ).argParser(durationOr('off', DURATIONS.drift)),
    )
    .addOption(retryWindowOption())
    .addOption(historyOption())
    .addOption(
      new Option(
        '--guarantees <list>',
        `the session guarantees, comma-separated: ${GUARANTEES.join(', ')}; or none, or all, also named causal`,
      )
        .argParser(guaranteeList)
        .default(DEFAULT_GUARANTEES, DEFAULT_GUARANTEES.join(',')),
    )
    .option('--durable', 'store replica data in a temporary directory, so that restartServer works')
    .addOption(proceduresOption())
    .option(
      '--timeout <duration>',
      'how long a client waits for one replica (default: 2s if the script has paused it, otherwise 2m)',
      duration,
    )
    .option('--web', 'let replica processes serve devices (default: if the script file has joinDevice)')
    .option('--delay <duration>', 'give each link between simulated replicas a random delay, up to this', duration)
    .option('--seed <seed>', 'the seed of the random delays of simulated replicas (default: 1)', seed);
  const words: string[] = [];
  for (const option of command.options.slice(before)) {
    command.on(`option:${option.name()}`, (text: string) =>
      words.push(`--${option.name()}`, ...(option.required ? [text] : [])),
    );
  }
  return words;
}

function guaranteeList(text: string): readonly Guarantee[] {
  const chosen = parseGuarantees(text);
  if (typeof chosen === 'string') throw new InvalidArgumentError(chosen);
  return chosen;
}

/** Throws ERR_OPTION if the words are not valid options. `given` has them in a normal form. */
function parse(words: readonly string[]): { readonly flags: Flags; readonly given: readonly string[] } {
  const command = new Command('options')
    .helpOption(false)
    .exitOverride()
    .configureOutput({ outputError: () => {} });
  const given = addScriptOptions(command);
  try {
    return { flags: command.parse(words, { from: 'user' }).opts<Flags>(), given };
  } catch (thrown) {
    if (!(thrown instanceof CommanderError)) throw thrown;
    const error = usageError(command, command, thrown);
    if (!/unknownOption|excessArguments/.test(thrown.code)) throw error;
    const advice =
      'Write options as on the command line: options --tie-break lower. `barista help script-options` lists them.';
    throw new BaristaError('ERR_OPTION', error.message.replace(/^options has no/, 'a script cannot set the'), {
      advice,
    });
  }
}

/** Validates the arguments of an `options` line. Returns them with the paths resolved from the script's folder. */
export function optionsOfLine(args: readonly string[], folder: string): readonly string[] {
  return withPathsFrom(folder, parse(args).given);
}

export function withPathsFrom(folder: string, words: readonly string[]): readonly string[] {
  return words.map((word, at) => (words[at - 1] === '--procedures' ? resolve(folder, word) : word));
}

/** Converts valid options. Whether they fit together is left to `checkSettings`. */
export function settingsOf(words: readonly string[], host: HostSettings): RunSettings {
  const { flags } = parse(words);
  const { basePort = null, dataDir = null, tls = null } = host;
  return {
    world: flags.world,
    cluster: {
      tieBreak: flags.tieBreak,
      clock: flags.clock,
      retryWindowMs: flags.retryWindow,
      history: flags.history,
      guarantees: flags.guarantees,
      maxDriftMs: flags.maxDrift === 'off' ? null : flags.maxDrift,
      antiEntropyMs: flags.antiEntropy === 'off' ? null : flags.antiEntropy,
      timeoutMs: flags.timeout ?? PAUSED_TIMEOUT_MS,
      ...(flags.timeout === undefined && { isPatient: true }),
      basePort,
      dataDir,
      procedureFiles: [...new Set(flags.procedures)],
      tls,
      ...(tls === null && flags.world === 'processes' && (flags.web ?? host.web) === true && { web: true }),
      ...(flags.updateNotices === 'off' && { updateNotices: false }),
      ...(flags.stability && { stability: true }),
      ...(flags.durable && { durable: true }),
      ...(flags.delay !== undefined && { delayMs: flags.delay }),
      ...(flags.seed !== undefined && { seed: flags.seed }),
    },
  };
}

/** Throws ERR_OPTION if the world does not support one of the settings. */
export function checkSettings({ world, cluster }: RunSettings): void {
  if (world === 'simulated' && cluster.tls != null) {
    const advice = 'Remove --tls-cert or --world simulated.';
    throw new BaristaError('ERR_OPTION', 'simulated replicas do not support TLS', { advice });
  }
  if (world === 'processes' && (cluster.delayMs ?? cluster.seed) !== undefined) {
    const advice = 'Run the script with --world simulated.';
    throw new BaristaError('ERR_OPTION', '--delay and --seed work only with simulated replicas', { advice });
  }
}

/** The web port slows the start of a replica, so only scripts with devices get it. A pipe cannot be read ahead. */
export function hasDevices(script: string | undefined): boolean {
  try {
    if (script === undefined || script === '-') return false;
    const stats = statSync(script);
    // In UTF-16, zero bytes stand between the letters.
    return (
      stats.isFile() &&
      stats.size <= SEARCHED_BYTES_MAX &&
      /j\0?o\0?i\0?n\0?D\0?e\0?v/.test(readFileSync(script, 'latin1'))
    );
  } catch {
    // Running the script reports the error.
    return false;
  }
}
