import type { Command, Option } from 'commander';

/* A command such as `hub` only groups its actions, such as `hub put`. Each action is a command with its own options. */

/** Adds a command that has actions. */
export function addParent(program: Command, name: string, summary: string, description: string, help: string): Command {
  return program
    .command(name)
    .usage('ACTION [options]')
    .summary(summary)
    .description(description)
    .helpCommand(false)
    .commandsGroup('Actions:')
    .addHelpText(
      'after',
      `\nRun "barista ${name} ACTION --help" for the options and exit status\nof an action.\n${help}`,
    );
}

/** Adds an action. `syntax` is its name and its arguments, such as `get <KEY>`. `details` follow the summary in its help. */
export function addAction(parent: Command, syntax: string, summary: string, details = ''): Command {
  const sentence = `${summary.charAt(0).toUpperCase()}${summary.slice(1)}.`;
  return parent.command(syntax).summary(summary).description(`${sentence} ${details}`.trimEnd());
}

/** Returns the commands of a program, and their actions. */
export function commandsOf(program: Command): readonly Command[] {
  return program.commands.flatMap((command) => [command, ...command.commands]);
}

/** Returns the words that name a command, such as `put` or `hub put`. */
export function fullNameOf(command: Command): string {
  return command.parent?.parent == null ? command.name() : `${command.parent.name()} ${command.name()}`;
}

export function commandNamed(parent: Command, word = ''): Command | undefined {
  return parent.commands.find((known) => [known.name(), ...known.aliases()].includes(word));
}

/**
 * Finds the action among the words after a parent's name. Options may precede it, which Commander would take for the
 * parent's. Returns -1 if there is none.
 */
export function indexOfAction(parent: Command, words: readonly string[]): number {
  const options: readonly Option[] = parent.commands.flatMap((action) => action.options);
  for (let at = 0; at < words.length; at++) {
    const word = words[at] as string;
    if (word === '--') return at + 1 < words.length ? at + 1 : -1;
    if (!word.startsWith('-')) return at;
    const option = options.find(({ long }) => long === word);
    if (option?.required === true || (option?.optional === true && words[at + 1]?.startsWith('-') === false)) at++;
  }
  return -1;
}
