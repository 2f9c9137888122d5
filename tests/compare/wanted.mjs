import { CHECKOUT, RELEASES } from './releases.mjs';
import { DEVICES } from './wanted/devices.mjs';
import { FORMS } from './wanted/forms.mjs';
import { SYNC } from './wanted/sync.mjs';

/**
 * The differences between releases that users want. An entry has:
 *
 * - `after`: the last release without the change.
 * - `changelog`: words of its line in CHANGELOG.md.
 * - `matches(difference)`: true only for the differences that this line explains. differences.mjs describes the argument.
 * - `diverges`: true if the releases then hold different data, so that the rest of the story is not compared.
 */
export const WANTED = [...SYNC, ...FORMS, ...DEVICES];

/** Returns the entries of the changes since one release, up to another or the checkout. */
export function wantedBetween(earlier, later) {
  const age = (name) => [CHECKOUT, ...Object.keys(RELEASES)].indexOf(name);
  return WANTED.filter(({ after }) => age(after) <= age(earlier) && age(after) > age(later));
}
