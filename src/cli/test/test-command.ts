import { availableParallelism } from 'node:os';
import { type Command, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { addScriptOptions } from '../lab/script-options.js';
import { count, duration, oneOf } from '../option-values.js';

const JOBS_MAX = 256;
const SCHEDULES_MAX = 1_000_000;

/** The request of `barista test`. */
export interface TestRequest {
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
}

const HELP = `
Exit status:
  0  every script passed, or was updated
  1  a script failed, or has nothing to check
  2  an invalid option, or a path without scripts

Examples:
  barista test examples/bayou
  barista test --world simulated --reporter junit scripts > report.xml
  barista test --explore 200 scripts/checkout.txt
  barista test --anomalies --explore 200 scripts/checkout.txt

\`barista help scripts\` describes scripts and their expectations.`;

export function addTestCommand(program: Command, run: (request: TestRequest) => Promise<void>): void {
  const command = program
    .command('test')
    .summary('run scripts, and check their output')
    .description(
      'Runs each script on a temporary cluster of its own, and checks its expect lines and the .out and .err files beside it.',
    )
    .argument('<SCRIPT...>', 'a script, or a folder to search for *.txt scripts')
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
        .default(300_000, '5m'),
    )
    .option('--failures <dir>', 'the folder for pictures and replays of failing runs (default: a new temporary folder)')
    .option('--no-pictures', 'do not draw failing runs')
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
      await run({
        ...options,
        paths,
        given: options.explore === undefined ? given : [...given, '--world', 'simulated'],
      });
    });
}
