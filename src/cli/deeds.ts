import type { Command } from 'commander';
import { BaristaError } from '../base/errors.js';

/**
 * Rejects options that do not apply to a subcommand. `owners` lists, by attribute name, the subcommands to which an
 * option applies.
 */
export function refuseIdleOptions<Deed extends string>(
  command: Command,
  deed: Deed,
  owners: Readonly<Record<string, readonly Deed[]>>,
): void {
  for (const option of command.options) {
    const name = option.attributeName();
    const deeds = owners[name];
    if (deeds === undefined || deeds.includes(deed) || command.getOptionValueSource(name) !== 'cli') continue;
    const message = `${command.name()} ${deed} has no option ${option.long}`;
    const advice = `Remove it: it applies only to ${command.name()} ${deeds.join(' and ')}.`;
    throw new BaristaError('ERR_OPTION', message, { advice });
  }
}
