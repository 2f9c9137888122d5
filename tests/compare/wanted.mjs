/**
 * The differences from the last release that users want. Each release empties the list. An entry has:
 *
 * - `changelog`: words of its line in the newest section of CHANGELOG.md.
 * - `matches(difference)`: true only for the differences that this line explains. differences.mjs describes the argument.
 * - `diverges`: true if the releases then hold different data, so that the rest of the story is not compared.
 */
export const WANTED = [];
