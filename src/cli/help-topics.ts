import { type Command, Help } from 'commander';
import { describeCommands } from '../../master/commands/commands.js';
import { CONNECTION_OPTIONS, HELP_LAYOUT, type HelpTopic } from './help.js';
import { simulationHelp } from './lab/simulation-help.js';
import { commandNamed } from './subcommands.js';

/** Returns the text of `barista help TOPIC`. */
export function topicHelp(topic: HelpTopic, program: Command): string {
  const help = Object.assign(new Help(), HELP_LAYOUT);
  switch (topic) {
    case 'connections': {
      const { options } = commandNamed(program, 'get') as Command;
      const shared = options.filter(({ helpGroupHeading }) => helpGroupHeading === CONNECTION_OPTIONS);
      const width = Math.max(...shared.map(({ flags }) => flags.length));
      const items = shared.map((option) => help.formatItem(option.flags, width, help.optionDescription(option), help));
      return `${CONNECTIONS}\n${CONNECTION_OPTIONS}\n${items.join('\n')}\n${ENVIRONMENT}`;
    }
    case 'scripts':
      return SCRIPTS;
    case 'script-commands':
      return `Script commands, and their results on standard output ("->"):\n${describeCommands()}\n${NOTATION}`;
    case 'script-options':
      return `${help.formatHelp(commandNamed(program, 'master') as Command, help)}${OPTIONS}`;
    case 'simulations':
      return simulationHelp();
  }
}

const CONNECTIONS = `A command that has --at connects to running replicas. Its help says how it uses
several addresses, and gives its default for --timeout. It also takes these
options.
`;

const ENVIRONMENT = `
Environment:
  BARISTA_AT     the default for --at, as a comma-separated list
  BARISTA_TOKEN  a user token, if neither --token-file nor --tls-cert is given
`;

const NOTATION = `
Servers and clients share one namespace of IDs. TIME is the timestamp assigned
by the replica that accepted a write. An incarnation distinguishes successive
stores under one ID. A value that is not UTF-8 is printed as 0x and hexadecimal
digits. Control characters are escaped, so each item is one line.
`;

const OPTIONS = `
A script can set the options of the first group itself, before its first
command: options --tie-break lower --clock hybrid
`;

const SCRIPTS = `Syntax:
  One command per line. Blank lines are skipped, and a "#" at the start of a
  word begins a comment. Arguments are separated by white space. An argument in
  double quotes is a JSON string; one in single quotes is literal. The value of
  put is the rest of the line, trimmed, including any "#" and quotes. If it is
  exactly one quoted string, it is unquoted, so "" is the empty value and " x "
  keeps its spaces. A line is at most 2 MiB. A script is UTF-8, or UTF-16 with a
  byte-order mark, with LF, CRLF or CR line endings.

  Commands run one at a time, in order; only joins run concurrently. A failed
  command is reported on standard error with its line number, and the script
  continues. Results are flushed before more input is read, so a program can
  write a command and read its result before it writes the next.

Options:
  Lines such as "options --tie-break lower" before the first command set the
  options of the run. The command line overrides them.

Expectations:
  "expect LINE" checks the next line of output of the command before it. The
  expect lines after a command must cover its whole output, and "expect" alone
  checks that there is none. "expect ERR_CONN" checks that the command failed
  with that code, which then does not count as a failure. LINE is quoted as the
  value of put is, and " # " after it may begin a comment.

  expectOneOf, expectMatch, expectNot and expectConverged state what must hold
  under every schedule. barista test also fails for a refusal or a remark that
  the script does not expect.

Exit status:
  0      all commands ran; ERR_KEY, ERR_DEP (of a read or a write) and
         ERR_NO_MAJORITY (of a read) are results, not failures
  1      a command failed: an unknown ID, a wrong number of arguments, an
         unreachable replica (get: ERR_CONN), or a violation found by check; or
         an expectation is not met; or --anomalies finds a violation; or the
         output cannot be written
  2      unknown command or option, or unreadable script
  128+N  terminated by signal N: 129 hang-up, 130 Ctrl-C, 141 broken pipe, 143
         SIGTERM

Environment:
  XDG_STATE_HOME  the prompt keeps its history in
                  $XDG_STATE_HOME/barista/history (default: ~/.local/state)

Examples:
  barista master examples/roaming-client.txt
  barista master --world simulated --tie-break lower script.txt
  echo 'joinServer s1' | barista master
`;
