import type { Command, CommanderError, Option } from 'commander';
import { BaristaError } from '../base/errors.js';
import { didYouMean, nearestOf } from '../base/nearest.js';
import { quoted } from '../base/printable.js';
import { argumentsOf } from './help.js';
import { commandNamed, fullNameOf } from './subcommands.js';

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

/** The error for a command whose action is absent or unknown. */
export function missingAction(parent: Command, word: string | undefined): BaristaError {
  const actions = parent.commands.map((action) => action.name());
  const message = word === undefined ? 'requires an action' : `has no action ${quoted(word)}`;
  const advice = `Expected ${actions.join(' or ')}${didYouMean(word ?? '', actions) || '.'}`;
  return new BaristaError('ERR_OPTION', `${parent.name()} ${message}`, { advice });
}

interface Explanation {
  readonly message: string;
  readonly advice: string;
}

function explain(program: Command, command: Command | undefined, thrown: CommanderError): Explanation {
  const original = thrown.message.replace(/^error: /, '').replace(/\n\(Did you mean .+\?\)$/s, '');
  if (command === undefined) return unknownCommand(program, original);
  const name = fullNameOf(command);
  const help = `\`barista ${name} --help\` lists all options.`;
  switch (thrown.code) {
    case 'commander.excessArguments':
      return tooManyArguments(command);
    case 'commander.missingArgument': {
      const missing = /'(.+)'$/.exec(original)?.[1] ?? 'an argument';
      // An option such as `--read [prefix]` takes the word after it.
      const order = command.options.some(({ optional }) => optional) ? `. Put ${missing} before the options.` : '';
      return { message: `${name} requires ${missing}`, advice: `Usage: ${usageOf(command)}${order}` };
    }
    case 'commander.unknownOption': {
      const flag = /^unknown option '(.*)'$/s.exec(original)?.[1] ?? '';
      const valued = command.options.find(({ long }) => long != null && flag.startsWith(`${long}=`));
      if (valued?.long != null) {
        return { message: `${valued.long} takes no value`, advice: `Its meaning: ${valued.description}.` };
      }
      const [long] = flag.split('=');
      const owners = (command.parent === program ? [] : (command.parent?.commands ?? []))
        .filter(({ options }) => options.some((option) => option.long === long))
        .map((action) => action.name());
      if (owners.length > 0) {
        const advice = `Remove it: it applies only to ${command.parent?.name()} ${owners.join(' and ')}.`;
        return { message: `${name} has no option ${long}`, advice };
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
      return { message: `${name}: ${argumentName} cannot be ${quoted(word)}`, advice: reason };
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

function unknownCommand(program: Command, original: string): Explanation {
  const word = /^unknown command '(.*)'$/s.exec(original)?.[1];
  const all = '`barista --help` lists the commands.';
  if (word === undefined) return { message: original, advice: all };
  const names = program.commands.flatMap((command) => [command.name(), ...command.aliases()]);
  const meant = FOREIGN_NAMES.get(word.toLowerCase()) ?? nearestOf(word, names);
  const command = commandNamed(program, meant ?? '');
  return {
    message: `unknown command ${quoted(word)}`,
    advice: command === undefined ? all : `Did you mean ${usageOf(command)}? ${all}`,
  };
}

/** Explains excess arguments. Usually the quotes around a value are missing. */
function tooManyArguments(command: Command): Explanation {
  const { args, registeredArguments } = command;
  const taken = registeredArguments.length;
  const name = fullNameOf(command);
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
  const options = command.options
    .filter(({ mandatory, envVar }) => mandatory && envVar === undefined)
    .map(({ flags }) => flags);
  return ['barista', fullNameOf(command), ...options, ...argumentsOf(command)].join(' ');
}

function longOf(flags: string): string {
  return /--[\w-]+/.exec(flags)?.[0] ?? flags;
}

function meaningOf(command: Command, flags: string): string {
  return command.options.find((option: Option) => option.flags === flags)?.description ?? 'a required value';
}
