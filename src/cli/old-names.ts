import type { EventEmitter } from 'node:events';
import type { Command } from 'commander';
import { RenamedOption } from './option-values.js';

/**
 * Other names of commands, which help does not list: earlier names, and the library's name for a command with an
 * option.
 */
const OTHER_NAMES: ReadonlyMap<string, readonly string[]> = new Map([
  ['set-add', ['add-to-set']],
  ['set-remove', ['remove-from-set']],
  ['put-if-absent', ['put', '--if-absent']],
]);

/** Replaces an alias with the command's current name. */
export function withCurrentName(words: readonly string[]): readonly string[] {
  const at = words[0] === 'help' ? 1 : 0;
  const meant = OTHER_NAMES.get(words[at] ?? '');
  return meant === undefined ? words : [...words.slice(0, at), ...meant, ...words.slice(at + 1)];
}

/** Earlier names of the actions of `barista group`, with their current names. */
export const OLD_GROUP_ACTIONS: ReadonlyMap<string, string> = new Map([
  ['found', 'init'],
  ['lead', 'move-leader'],
]);

/** The earlier name of each renamed option. It also works in configuration files and environment variables. */
export const OLD_OPTION_NAMES: ReadonlyMap<string, string> = new Map([
  ['replication-timeout', 'patience'],
  ['sequential', 'numbered'],
]);

/** Adds a hidden option for each earlier name, which forwards its value to the current option. */
export function addOldOptions(program: Command): void {
  for (const command of program.commands) {
    for (const option of [...command.options]) {
      const old = OLD_OPTION_NAMES.get(option.name());
      if (old === undefined) continue;
      command.addOption(new RenamedOption(option.flags.replace(option.name(), old)).hideHelp());
      command.on(`option:${old}`, (...values) =>
        (command as Command & EventEmitter).emit(`option:${option.name()}`, ...values),
      );
    }
  }
}
