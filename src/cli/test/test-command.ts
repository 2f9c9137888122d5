import { availableParallelism } from 'node:os';
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Rules } from '../../../master/program/value-judge.js';
import { BaristaError } from '../../base/errors.js';
import { addScriptOptions } from '../lab/script-options.js';
import { count, duration, oneOf } from '../option-values.js';

const JOBS_MAX = 256;
const SCHEDULES_MAX = 1_000_000;
const PROGRAM_TIME_LIMIT_MS = 60_000;

/** The request of `barista test`. */
export interface TestRequest extends Rules {
  /** Empty: generate scripts for `program`. */
  readonly paths: readonly string[];
  /** The script options on the command line, which override those of each script. */
  readonly given: readonly string[];
  readonly update?: true;
  readonly check?: true;
  readonly anomalies?: true;
  /** The number of schedules for each script. */
  readonly explore?: number;
  readonly reporter: 'text' | 'junit' | 'tap';
  readonly jobs: number;
  readonly timeLimit: number;
  /** The folder for pictures and replays; absent: a new temporary one. */
  readonly failures?: string;
  readonly pictures: boolean;
  /** The shell command of another store's master, which runs the scripts. */
  readonly program?: string;
  /** The number of generated scripts, and the seed of the first; absent: a random one. */
  readonly scripts: number;
  readonly seed?: number;
}

const HELP = `
Exit status:
  0  every script passed, or was updated
  1  a script failed, or has nothing to check
  2  an invalid option, a path without scripts, or a program that cannot run a
     trivial script

Examples:
  barista test examples/bayou
  barista test --world simulated --reporter junit scripts > report.xml
  barista test --explore 200 scripts/checkout.txt
  barista test --anomalies --explore 200 scripts/checkout.txt
  barista test --program 'python3 master.py'

\`barista help scripts\` describes scripts and their expectations.`;

export function addTestCommand(program: Command, run: (request: TestRequest) => Promise<void>): void {
  const command = program
    .command('test')
    .summary('run scripts, and check their output')
    .description(
      'Runs each script on a temporary cluster of its own, and checks its expect lines and the .out and .err files beside it. With --program, it tests another Bayou-style store.',
    )
    .argument('[SCRIPT...]', 'a script, or a folder to search for *.txt scripts')
    .option('--update', 'accept the actual output: rewrite unmet expect lines, or write the .out file')
    .addOption(
      new Option('--check', 'only report typos and unknown names, without starting replicas').conflicts([
        'update',
        'explore',
      ]),
    )
    .addOption(
      new Option(
        '--explore <count>',
        'run each script in the simulator, under this many schedules of background sync and message delay',
      )
        .argParser(count(SCHEDULES_MAX))
        .conflicts('update'),
    )
    .addOption(
      new Option('--anomalies', 'also fail each request that a session guarantee would have refused').conflicts([
        'update',
        'check',
      ]),
    )
    .addOption(
      new Option('--reporter <format>', 'text, junit or tap')
        .argParser(oneOf(['text', 'junit', 'tap']))
        .default('text'),
    )
    .addOption(
      new Option('--jobs <count>', 'the number of scripts that run concurrently on real replicas')
        .argParser(count(JOBS_MAX))
        .default(Math.max(2, availableParallelism()), 'the number of cores, at least 2'),
    )
    .addOption(
      new Option('--time-limit <duration>', 'how long one run of a script may take')
        .argParser(duration)
        .default(300_000, '5m, and 1m with --program'),
    )
    .option('--failures <dir>', 'the folder for pictures and replays of failing runs (default: a new temporary folder)')
    .option('--no-pictures', 'do not draw failing runs')
    .optionsGroup('Testing another store:')
    .addOption(
      new Option(
        '--program <command>',
        'a shell command that reads a script from standard input, and prints its results; it runs with your rights. Without SCRIPT, scripts are generated from --seed',
      )
        .argParser(shellCommand)
        .conflicts(['update', 'check', 'explore', 'anomalies', 'jobs']),
    )
    .addOption(
      new Option('--scripts <count>', 'the number of scripts to generate').argParser(count(SCHEDULES_MAX)).default(200),
    )
    .option('--allow-err-key', 'accept ERR_KEY, in place of ERR_DEP, for a key that the client has written or read')
    .option('--forbid-err-dep', 'reject ERR_DEP for a key that the client has never used')
    .optionsGroup('Options that override those of the scripts:');
  const given = addScriptOptions(command);
  command
    .addHelpText('after', HELP)
    .action(async (paths: string[], options: Omit<TestRequest, 'paths' | 'given'> & { readonly world: string }) => {
      if (options.explore !== undefined && options.world === 'processes' && given.includes('--world')) {
        throw new BaristaError('ERR_OPTION', '--explore runs only simulated replicas', {
          advice: 'Remove --world processes.',
        });
      }
      checkProgramOptions(command, paths, given);
      const isDefault = options.program !== undefined && command.getOptionValueSource('timeLimit') === 'default';
      await run({
        ...options,
        timeLimit: isDefault ? PROGRAM_TIME_LIMIT_MS : options.timeLimit,
        paths,
        given: options.explore === undefined ? given : [...given, '--world', 'simulated'],
      });
    });
}

function shellCommand(text: string): string {
  if (text.trim() === '') throw new InvalidArgumentError('Expected a command, such as ./master.');
  return text;
}

/** Refuses an option that would have no effect. `given` has the words of the script options. */
function checkProgramOptions(command: Command, paths: readonly string[], given: readonly string[]): void {
  const refuse = (message: string, advice: string): never => {
    throw new BaristaError('ERR_OPTION', message, { advice });
  };
  const among = (...flags: readonly string[]): string | undefined =>
    command.options.find(
      (it) => flags.includes(it.long ?? '') && command.getOptionValueSource(it.attributeName()) === 'cli',
    )?.long;
  if (among('--program') === undefined) {
    const idle = among('--scripts', '--allow-err-key', '--forbid-err-dep');
    if (idle !== undefined) refuse(`${idle} requires --program`, 'Name the store to test, as in --program ./master.');
    if (paths.length === 0) refuse('test needs SCRIPT, or --program', 'Name a script, or a folder with *.txt scripts.');
    return;
  }
  const own = among(...given.filter((word) => word !== '--seed'));
  if (own !== undefined)
    refuse(`${own} configures Barista's replicas, and not a program`, 'Put its options into the command.');
  const generating = paths.length > 0 ? among('--scripts', '--seed') : undefined;
  if (generating !== undefined)
    refuse(`${generating} applies only to generated scripts`, 'Remove it, or name no script.');
}
