import { type Command, Help, type HelpConfiguration, Option } from 'commander';

/** The group of the options that `barista help connections` explains, and that the help of a command omits. */
export const CONNECTION_OPTIONS = 'Connection options:';

/** Help is 80 columns wide, in a terminal and in a pipe. */
export const HELP_LAYOUT: HelpConfiguration = {
  helpWidth: 80,
  minWidthToWrap: 20,
  subcommandTerm: (command) =>
    command.parent?.parent == null ? command.name() : [command.name(), ...argumentsOf(command)].join(' '),
  visibleOptions: (command) =>
    new Help().visibleOptions(command).filter((option) => option.helpGroupHeading !== CONNECTION_OPTIONS),
};

/** Returns the arguments of a command as the manual writes them, such as `KEY` and `[FILE]`. */
export function argumentsOf({ registeredArguments }: Command): readonly string[] {
  return registeredArguments.map((argument) => {
    const name = `${argument.name()}${argument.variadic ? '...' : ''}`;
    return argument.required ? name : `[${name}]`;
  });
}

/** The names of the options under each heading, in order. */
export type OptionSections = Readonly<Record<string, readonly string[]>>;

/** The layout for a command with many options. Those that no section names come last. */
export function layoutWith(sections: OptionSections): HelpConfiguration {
  const entries = Object.entries(sections).flatMap(([heading, names]) => names.map((name) => ({ heading, name })));
  const rankOf = (option: Option): number => {
    const at = entries.findIndex(({ name }) =>
      name.endsWith('-') ? option.name().startsWith(name) : option.name() === name,
    );
    return at < 0 ? entries.length : at;
  };
  return {
    ...HELP_LAYOUT,
    groupItems: <Item extends Command | Option>(all: Item[], visible: Item[], headingOf: (item: Item) => string) => {
      const options = visible.filter((item): item is Item & Option => item instanceof Option);
      if (options.length === 0) return new Help().groupItems(all, visible, headingOf);
      options.sort((a, b) => rankOf(a) - rankOf(b));
      return new Help().groupItems<Item & Option>(
        options,
        options,
        (it) => entries[rankOf(it)]?.heading ?? 'Other options:',
      );
    },
  };
}

/** The pages of `barista help` that are not about one command. */
export const HELP_TOPICS = {
  connections: 'the options of every command that connects to a replica',
  scripts: 'syntax, expectations and exit status of scripts',
  'script-commands': 'the commands of scripts',
  'script-options': 'the options of scripts and of barista master',
  simulations: 'the settings and faults of scripted simulations',
} as const;

export type HelpTopic = keyof typeof HELP_TOPICS;

const QUICK_START = `
Quick start:
  barista cluster 3 --base-port 7070    # start three local replicas
  export BARISTA_AT=127.0.0.1:7070      # in another terminal
  barista put greeting hello
  barista get greeting`;

/** The sections of `barista --help`, in the order in which a new user needs them. */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  'Run replicas:': ['cluster', 'server', 'status', 'console'],
  'Read and write keys (eventually consistent):': [
    'put',
    'get',
    'delete',
    'keys',
    'store',
    'watch',
    'batch',
    'increment',
    'append',
    'add-to-set',
    'remove-from-set',
    'merge',
    'attachment',
  ],
  'Resolve conflicts:': ['conflicts', 'history', 'dismiss', 'undo'],
  'Use a Raft group (strongly consistent):': ['group', 'group-keys', 'tree', 'sql', 'postgres'],
  'Back up and transfer data:': ['backup', 'restore', 'dump', 'load', 'export', 'import'],
  'Maintain a cluster:': [
    'fleet',
    'invite',
    'link',
    'unlink',
    'throttle',
    'retire',
    'verify',
    'compact',
    'erase',
    'log',
    'repair',
  ],
  'Connect many clusters:': ['hub', 'drop'],
  'Control access:': ['certs', 'user', 'limit'],
  'Test and simulate:': ['master', 'test', 'playground', 'sim', 'check'],
  'Compatibility with other systems:': ['metadr', 'metadr-server', 'resqlite'],
};

/** Groups the commands of `barista --help` by task, below a quick start. */
export function arrangeHelp(program: Command): void {
  const order = Object.values(SECTIONS).flat();
  const rank = (command: Command): number =>
    order.includes(command.name()) ? order.indexOf(command.name()) : order.length;
  for (const command of program.commands) {
    const [heading = 'Other commands:'] =
      Object.entries(SECTIONS).find(([, names]) => names.includes(command.name())) ?? [];
    command.helpGroup(heading);
  }
  // Commander lists sections and commands in the order of this array.
  (program.commands as Command[]).sort((a, b) => rank(a) - rank(b));
  const topics = `Run "barista help TOPIC" for one of these topics:\n${Object.keys(HELP_TOPICS).join(', ')}.`;
  program
    .description(`${program.description()}\n${QUICK_START}`)
    .addHelpText('after', `\nRun "barista COMMAND --help" for the options and examples of a command.\n${topics}`);
}
