import { BaristaError } from '../../base/errors.js';

const NAME = /^[\w-][\w.-]{0,63}$/;

/** Returns why a database name is invalid; null if it is valid. */
export function databaseNameError(name: string): BaristaError | null {
  if (NAME.test(name)) return null;
  const allowed = '1 to 64 letters, digits, underscores, hyphens and dots, and no leading dot';
  const message = `${JSON.stringify(name)} is not a valid database name: use ${allowed}`;
  return new BaristaError('ERR_INVALID_KEY', message, { advice: 'Choose another name.' });
}
