import { type Argument, type Command, Help, type Option } from 'commander';
import { HELP_TOPICS } from './help.js';
import { commandNamed, indexOfAction } from './subcommands.js';

/** A possible completion. */
export interface Candidate {
  readonly word: string;
  readonly help: string;
}

/** Matches arguments and option values that name a file or a folder. */
const FILES = /\b(file|dir|script)\b/i;

/**
 * Finds the completions of the last word from the program's definitions. Returns `files` if a file name is expected.
 */
export function candidatesFor(program: Command, typed: readonly string[]): readonly Candidate[] | 'files' {
  // Bash splits --clock=hybrid into three words.
  const words = typed
    .filter((word, at) => word !== '=' || at === typed.length - 1)
    .map((word) => (word === '=' ? '' : word));
  const last = words.at(-1) ?? '';
  const matches = ({ word }: Candidate): boolean => word.startsWith(last);
  const named = words.slice(0, -1).find((word) => !word.startsWith('-'));
  const commands = program.createHelp().visibleCommands(program);
  if (named === undefined)
    return (last.startsWith('-') ? optionsOf(program) : commands.map(candidateOf)).filter(matches);
  const topics = Object.entries(HELP_TOPICS).map(([word, help]) => ({ word, help }));
  if (named === 'help') return [...commands.map(candidateOf), ...topics].filter(matches);
  const command = commandNamed(program, named);
  if (command === undefined) return [];
  if (command.commands.length === 0) return candidatesIn(command, words);
  const rest = words.slice(words.indexOf(named) + 1);
  const at = indexOfAction(command, rest.slice(0, -1));
  if (at < 0) return (last.startsWith('-') ? optionsOf(command) : command.commands.map(candidateOf)).filter(matches);
  const action = commandNamed(command, rest[at]);
  return action === undefined ? [] : candidatesIn(action, rest);
}

/** `words` have one that names the command. */
function candidatesIn(command: Command, words: readonly string[]): readonly Candidate[] | 'files' {
  const last = words.at(-1) ?? '';
  const matches = ({ word }: Candidate): boolean => word.startsWith(last);
  const before = optionNamed(command, words.at(-2));
  const found = before === null ? argumentAt(command, words) : valuesOf(before);
  if (before === null && last.startsWith('-')) return optionsOf(command).filter(matches);
  return found === 'files' ? found : found.filter(matches);
}

function candidateOf(command: Command): Candidate {
  return { word: command.name(), help: command.summary() || command.description() };
}

function optionsOf(command: Command): readonly Candidate[] {
  const options = new Help().visibleOptions(command);
  return options.map(({ long, short, description }) => ({ word: long ?? short ?? '', help: description }));
}

/** Returns the option of that name if it requires a value, else null. */
function optionNamed(command: Command, word: string | undefined): Option | null {
  return command.options.find((option) => option.long === word && option.required) ?? null;
}

/** Returns the choices that an option's or argument's parser accepts; empty if it accepts any word. */
function choicesOf({ parseArg }: { readonly parseArg?: unknown }): readonly Candidate[] {
  const { choices = [] } = (parseArg ?? {}) as { readonly choices?: readonly string[] };
  return choices.map((word) => ({ word, help: '' }));
}

function valuesOf(option: Option): readonly Candidate[] | 'files' {
  const { flags } = option;
  const choices = choicesOf(option);
  if (choices.length > 0) return choices;
  return FILES.test(flags.replace(/^\S+/, '')) ? 'files' : [];
}

/** Returns the possible values of the argument at the last word. */
function argumentAt(command: Command, words: readonly string[]): readonly Candidate[] | 'files' {
  const operands = words
    .slice(0, -1)
    .filter((word, at) => !word.startsWith('-') && optionNamed(command, words[at - 1]) === null);
  const { registeredArguments } = command;
  const argument: Argument | undefined =
    registeredArguments[operands.length - 1] ?? registeredArguments.find(({ variadic }) => variadic);
  if (argument === undefined) return [];
  if (argument.argChoices !== undefined) return argument.argChoices.map((word) => ({ word, help: '' }));
  const choices = choicesOf(argument as { readonly parseArg?: unknown });
  if (choices.length > 0) return choices;
  return FILES.test(argument.name()) ? 'files' : [];
}
