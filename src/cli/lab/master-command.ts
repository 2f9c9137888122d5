import { type Command, Option } from 'commander';
import { port } from '../option-values.js';
import { type TlsFlags, tlsCaOption, tlsCertOption, tlsOfReplicas } from '../tls-options.js';
import type { MasterRequest, ScriptOrigin } from './master-request.js';
import { pictureOption } from './picture-option.js';
import { addScriptOptions, checkSettings, hasDevices, settingsOf } from './script-options.js';

interface Options extends TlsFlags {
  readonly basePort?: number;
  readonly dataDir?: string;
  readonly check?: true;
  readonly anomalies?: true;
  readonly record?: string;
  readonly picture?: string;
  readonly pictureLines?: string;
}

/** Fits a screen of 24 lines. The topics have the rest. */
const HELP = `Usage: barista master [options] [SCRIPT]

Runs a script on a temporary cluster, and prints what its clients read. Without
SCRIPT, reads standard input, with a prompt in a terminal. An example:

  joinServers a b
  joinClient ana a
  put ana greeting hello
  sync a b
  printStore b

Common options:
  --world simulated  run the replicas in one process, on virtual time
  --picture FILE     draw the run, in a .svg or .html file
  --anomalies        name the lines that break a session guarantee
  --check            find typos and unknown names, without running the script

Exit status: 0 success, 1 a command or an expectation failed, 2 invalid input.
  barista help scripts          syntax, expectations and exit status
  barista help script-commands  all commands, and what they print
  barista help script-options   all options
  barista help simulations      settings and faults for simulate, at and check
  barista test --help           run scripts as tests
`;

export function addMasterCommand(program: Command, run: (request: MasterRequest) => Promise<void>): Command {
  const command = program
    .command('master')
    .summary('run a test script against a temporary cluster')
    .argument('[SCRIPT]', 'the script file; "-" is standard input')
    .configureHelp({ formatHelp: () => HELP });
  const given = addScriptOptions(command);
  return command
    .optionsGroup('Options of barista master alone:')
    .option('--check', 'report typos and unknown names, without starting replicas')
    .addOption(new Option('--base-port <port>', 'the first replica port (default: free ports)').argParser(port))
    .option('--data-dir <dir>', 'store replica data here, in one subdirectory per run (default: in memory)')
    .addOption(tlsCertOption('replicas'))
    .addOption(tlsCaOption())
    .addOption(
      new Option(
        '--anomalies',
        'name the lines that break a session guarantee, on standard error; fail if that guarantee is on',
      ).conflicts('check'),
    )
    .option(
      '--record <file>',
      'write the history of the clients, or of the last simulation, to this file, for `barista check`',
    )
    .option('--picture <file>', 'draw the run as a space-time diagram, in a .svg or .html file')
    .option('--picture-lines <range>', 'draw only these lines of the script, such as 200-260')
    .action(async (script: string | undefined, options: Options) => {
      const { basePort = null, dataDir = null } = options;
      const settings = settingsOf(given, { basePort, dataDir, tls: tlsOfReplicas(options), web: hasDevices(script) });
      // A script may still choose the simulated world, but cannot leave it.
      if (settings.world === 'simulated') checkSettings(settings);
      await run({
        ...(options.record === undefined ? {} : { historyFile: options.record }),
        ...pictureOption(options.picture, options.pictureLines),
        ...(options.check && { check: true }),
        ...(options.anomalies && { anomalies: true }),
        script: scriptOrigin(script),
        ...settings,
        given,
      });
    });
}

function scriptOrigin(script: string | undefined): ScriptOrigin {
  if (script === undefined) return { kind: 'terminal' };
  return script === '-' ? { kind: 'standard-input' } : { kind: 'file', path: script };
}
