import { BaristaError } from '../../base/errors.js';

const NAME = /^[\w-][\w.-]{0,63}$/;

/** Returns why a group can have no database of this name; null if it can. */
export function databaseNameError(name: string): BaristaError | null {
  if (NAME.test(name)) return null;
  const allowed = '1 to 64 letters, digits, underscores, hyphens and dots, without a dot at the beginning';
  const message = `${JSON.stringify(name)} is no name of a database: that has ${allowed}`;
  return new BaristaError('ERR_INVALID_KEY', message, { advice: 'Choose another name.' });
}
