import type { Command, CommanderError, Option } from 'commander';
import { BaristaError } from '../base/errors.js';
import { nearestOf } from '../base/nearest.js';
import { quoted } from '../base/printable.js';

/** Maps the names of commands in other stores to those of Barista. */
const FOREIGN_NAMES: ReadonlyMap<string, string> = new Map([
  ['write', 'put'],
  ['read', 'get'],
  ['cat', 'get'],
  ['rm', 'delete'],
  ['remove', 'delete'],
  ['list', 'keys'],
  ['scan', 'keys'],
  ['incr', 'increment'],
  ['add', 'increment'],
  ['sadd', 'add-to-set'],
  ['srem', 'remove-from-set'],
  ['subscribe', 'watch'],
  ['info', 'status'],
  ['start', 'server'],
  ['serve', 'server'],
  ['run', 'server'],
  ['join', 'link'],
  ['grant', 'user'],
  ['revoke', 'limit'],
  ['script', 'master'],
]);

/**
 * Builds the error for an invalid command line, with advice on what to type instead. `command` is undefined if none was
 * named.
 */
export function usageError(program: Command, command: Command | undefined, thrown: CommanderError): BaristaError {
  const { message, advice } = explain(program, command, thrown);
  return new BaristaError('ERR_OPTION', message, { cause: thrown, advice });
}

interface Explanation {
  readonly message: string;
  readonly advice: string;
}

function explain(program: Command, command: Command | undefined, thrown: CommanderError): Explanation {
  const original = thrown.message.replace(/^error: /, '').replace(/\n\(Did you mean .+\?\)$/s, '');
  if (command === undefined) return unknownCommand(program, original);
  const name = command.name();
  const help = `\`barista ${name} --help\` lists all options.`;
  switch (thrown.code) {
    case 'commander.excessArguments':
      return tooManyArguments(command);
    case 'commander.missingArgument': {
      const missing = /'(.+)'$/.exec(original)?.[1] ?? 'an argument';
      const choice = choiceOf(missing);
      const what = choice === null ? `${missing}` : `one of ${choice}`;
      return { message: `${name} requires ${what}`, advice: `Usage: ${usageOf(command)}` };
    }
    case 'commander.unknownOption': {
      const flag = /^unknown option '(.*)'$/s.exec(original)?.[1] ?? '';
      const valued = command.options.find(({ long }) => long != null && flag.startsWith(`${long}=`));
      if (valued?.long != null) {
        return { message: `${valued.long} takes no value`, advice: `Its meaning: ${valued.description}.` };
      }
      const known = command.options.flatMap(({ long, hidden }) => (long == null || hidden ? [] : [long]));
      const nearest = flag.startsWith('--') ? nearestOf(flag, [...known, '--help']) : null;
      const dashed = `To pass an argument that starts with "-", put "--" before it, after all options: barista ${name} ... -- ${flag}`;
      return {
        message: `${name} has no option ${quoted(flag)}${nearest === null ? '' : `; did you mean ${nearest}?`}`,
        advice: flag.startsWith('--') || command.registeredArguments.length === 0 ? help : dashed,
      };
    }
    case 'commander.invalidArgument': {
      // The message names an option or an argument, perhaps from the environment. The parser's sentence on what is
      // valid follows.
      const [, flags, value = '', env, why = ''] =
        /^option '(.+?)' (?:argument|value) '(.*?)'(?: from env '(\w+)')? is invalid\. (.*)$/s.exec(original) ?? [];
      if (flags !== undefined) return { message: `${env ?? longOf(flags)} cannot be ${quoted(value)}`, advice: why };
      const [, word = '', argumentName = 'it', reason = original] =
        /^command-argument value '(.*?)' is invalid for argument '(.+?)'\. (.*)$/s.exec(original) ?? [];
      const message =
        choiceOf(argumentName) === null
          ? `${name}: ${argumentName} cannot be ${quoted(word)}`
          : `${name} has no action ${quoted(word)}`;
      return { message, advice: reason };
    }
    case 'commander.missingMandatoryOptionValue': {
      const flags = /'(.+)'/.exec(original)?.[1] ?? '';
      return { message: `${name} requires ${flags}`, advice: `It specifies ${meaningOf(command, flags)}. ${help}` };
    }
    case 'commander.optionMissingArgument': {
      const flags = /'(.+)'/.exec(original)?.[1] ?? '';
      return {
        message: `${longOf(flags)} requires a value`,
        advice: `Usage: ${flags} (${meaningOf(command, flags)}).`,
      };
    }
    case 'commander.conflictingOption': {
      const [one = '', other = ''] = [...original.matchAll(/'(.+?)'/g)].map(([, flags = '']) => longOf(flags));
      return { message: `${one} and ${other} cannot be used together`, advice: 'Remove one of them.' };
    }
    default:
      return { message: original, advice: help };
  }
}

/** Describes an argument's choices, such as `init or add` for `init|add`; null if it accepts any word. */
function choiceOf(argument: string): string | null {
  return /^[a-z]+(?:\|[a-z]+)+$/.test(argument) ? argument.replaceAll('|', ' or ') : null;
}

function unknownCommand(program: Command, original: string): Explanation {
  const word = /^unknown command '(.*)'$/s.exec(original)?.[1];
  const all = '`barista --help` lists the commands.';
  if (word === undefined) return { message: original, advice: all };
  const names = program.commands.flatMap((command) => [command.name(), ...command.aliases()]);
  const meant = FOREIGN_NAMES.get(word.toLowerCase()) ?? nearestOf(word, names);
  const command = program.commands.find((known) => known.name() === meant || known.aliases().includes(meant ?? ''));
  return {
    message: `unknown command ${quoted(word)}`,
    advice: command === undefined ? all : `Did you mean ${usageOf(command)}? ${all}`,
  };
}

/** Explains excess arguments. Usually the quotes around a value are missing. */
function tooManyArguments(command: Command): Explanation {
  const { args, registeredArguments } = command;
  const taken = registeredArguments.length;
  const name = command.name();
  const names = registeredArguments.map((argument) => argument.name()).join(' and ');
  const counted = taken === 0 ? 'no arguments' : `${taken} ${taken === 1 ? 'argument' : 'arguments'}, ${names},`;
  const message = `${name} takes ${counted} but was given ${args.length}`;
  if (taken === 0) return { message, advice: `Usage: ${usageOf(command)}` };
  const words = [...args.slice(0, taken - 1), args.slice(taken - 1).join(' ')];
  const meant = words.map(inShell).join(' ');
  const isShort = meant.length <= 200;
  return {
    message,
    advice: `Quote an argument that contains spaces${isShort ? `: barista ${name} ${meant}` : '.'}`,
  };
}

/** Quotes a word for a shell if necessary. */
export function inShell(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** Returns the usage of a command, such as `barista put KEY VALUE`, with its mandatory options. */
function usageOf(command: Command): string {
  const words = command.registeredArguments.map((argument) =>
    argument.required ? argument.name() : `[${argument.name()}]`,
  );
  const options = command.options.filter(({ mandatory }) => mandatory).map(({ flags }) => flags);
  return ['barista', command.name(), ...options, ...words].join(' ');
}

function longOf(flags: string): string {
  return /--[\w-]+/.exec(flags)?.[0] ?? flags;
}

function meaningOf(command: Command, flags: string): string {
  return command.options.find((option: Option) => option.flags === flags)?.description ?? 'a required value';
}
