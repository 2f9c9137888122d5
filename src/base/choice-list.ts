import { didYouMean } from './nearest.js';
import { quoted } from './printable.js';

/** Parses a comma-separated list of `choices`, or `none` or `all`. For an invalid one, returns a sentence that says why. */
export function parseChoices<Choice extends string>(
  text: string,
  choices: readonly Choice[],
): readonly Choice[] | string {
  if (text === 'none') return [];
  if (text === 'all') return choices;
  const words = text.split(',').map((word) => word.trim());
  const alone = words.find((word) => word === 'none' || word === 'all');
  if (alone !== undefined) return `"${alone}" cannot be combined with other values.`;
  const unknown = words.find((word) => !choices.some((choice) => choice === word));
  if (unknown === undefined) return choices.filter((choice) => words.includes(choice));
  const known = [...choices, 'none', 'all'];
  return `${quoted(unknown)} is not one of ${known.join(', ')}${didYouMean(unknown, known) || '.'}`;
}
