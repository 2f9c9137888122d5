import { BaristaError } from './errors.js';

/**
 * Numbers the releases by the forms of write that they can read. Every replica and every member of a group reports its
 * edition. A release that adds a form takes the next number.
 */
export const EDITION = 8;

/** The first edition that keeps history. */
export const HISTORY_EDITION = 8;

/** The edition of the oldest release that this one links with. Stored data, such as a bundle, may have any. */
export const EDITION_MIN = 7;
export const RELEASE_MIN = '0.8.0';

/** The one refusal of a replica, device or site that runs a release before `RELEASE_MIN`. `who` names it. */
export function outdatedError(who: string): BaristaError {
  const message = `${who} runs a release before ${RELEASE_MIN}: upgrade it. It keeps its writes, and sends them then`;
  return new BaristaError('ERR_VERSION_MISMATCH', message);
}

/** True for a version, such as `0.7.0`, that precedes `RELEASE_MIN`. */
export function isOutdated(release: string): boolean {
  return release.localeCompare(RELEASE_MIN, 'en', { numeric: true }) < 0;
}
