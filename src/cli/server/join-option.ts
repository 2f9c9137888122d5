import type { Command } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { checkAgreement, type Invitation, type InvitedSettings, readInvitation } from '../../server/invitation/file.js';
import { inputPath } from '../file-argument.js';
import { precedenceOf } from './settings.js';

const ATTRIBUTES: Readonly<Record<keyof InvitedSettings, string>> = {
  id: 'id',
  cluster: 'cluster',
  tieBreak: 'tieBreak',
  clock: 'clock',
  retryWindowMs: 'retryWindow',
  history: 'history',
};

/** Sets the options of `barista server` that an invitation supplies. Returns its signed records. */
export function applyInvitation(command: Command, source: string): Invitation['records'] {
  const invitation = readInvitation(inputPath(source));
  const rankOf = (attribute: string): number => precedenceOf(command, attribute);
  const flagOf = (attribute: string): string =>
    command.options.find((option) => option.attributeName() === attribute)?.long ?? attribute;
  const settings = Object.entries(ATTRIBUTES) as [keyof InvitedSettings, string][];
  const given = settings.filter(([, attribute]) => rankOf(attribute) > 0);
  checkAgreement(
    invitation,
    Object.fromEntries(given.map(([name, attribute]) => [name, command.getOptionValue(attribute)])),
    (name) => flagOf(ATTRIBUTES[name]),
  );
  // An earlier source, such as the configuration file of a user's commands, is overridden.
  const credential = ['tlsCert', 'tlsKey'].find((attribute) => rankOf(attribute) >= rankOf('join'));
  if (credential !== undefined) {
    const advice = `Remove ${flagOf(credential)}: the invitation has the certificate and its key.`;
    throw new BaristaError('ERR_OPTION', `--join and ${flagOf(credential)} cannot be used together`, { advice });
  }
  for (const [name, attribute] of settings) command.setOptionValue(attribute, invitation.settings[name]);
  command.setOptionValue('tlsCert', invitation.cert).setOptionValue('tlsKey', undefined);
  if (rankOf('peer') === 0) command.setOptionValue('peer', invitation.peers);
  return invitation.records;
}
