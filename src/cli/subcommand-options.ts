import type { Command } from 'commander';
import { BaristaError } from '../base/errors.js';

/**
 * Rejects options that do not apply to a subcommand. `owners` lists, by attribute name, the subcommands to which an
 * option applies.
 */
export function rejectInapplicableOptions<Subcommand extends string>(
  command: Command,
  subcommand: Subcommand,
  owners: Readonly<Record<string, readonly Subcommand[]>>,
): void {
  for (const option of command.options) {
    const name = option.attributeName();
    const subcommands = owners[name];
    if (subcommands === undefined || subcommands.includes(subcommand) || command.getOptionValueSource(name) !== 'cli')
      continue;
    const message = `${command.name()} ${subcommand} has no option ${option.long}`;
    const advice = `Remove it: it applies only to ${command.name()} ${subcommands.join(' and ')}.`;
    throw new BaristaError('ERR_OPTION', message, { advice });
  }
}
