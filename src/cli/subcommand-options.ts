import { type Command, Help, type Option } from 'commander';
import { BaristaError } from '../base/errors.js';

/**
 * Restricts options to the actions of a command. `owners` lists, by attribute name, the actions to which an option
 * applies. Any other action rejects the option, and omits it from its help.
 */
export function restrictOptions<Action extends string>(
  command: Command,
  owners: Readonly<Record<string, readonly Action[]>>,
): void {
  const ownersOf = (option: Option): readonly string[] | undefined => owners[option.attributeName()];
  const actionOf = (): string | undefined =>
    command.registeredArguments[0]
      ?.name()
      .split('|')
      .find((action) => action === command.args[0]);
  const applies = (option: Option): boolean => {
    const action = actionOf();
    return action === undefined || (ownersOf(option)?.includes(action) ?? true);
  };
  command.configureHelp({
    ...command.configureHelp(),
    visibleOptions: (it) => new Help().visibleOptions(it).filter(applies),
  });
  command.hook('preAction', () => {
    const other = command.options.find(
      (it) => !applies(it) && command.getOptionValueSource(it.attributeName()) === 'cli',
    );
    if (other === undefined) return;
    const message = `${command.name()} ${actionOf()} has no option ${other.long}`;
    const advice = `Remove it: it applies only to ${command.name()} ${ownersOf(other)?.join(' and ')}.`;
    throw new BaristaError('ERR_OPTION', message, { advice });
  });
}
