import { distance } from 'fastest-levenshtein';

// Longer words are truncated, since edit distance costs the product of the lengths.
const WORD_LENGTH_MAX = 40;

/** Returns `; did you mean "x"?` with the choice nearest to `word`, ignoring case; an empty string if none is near. */
export function didYouMean(word: string, choices: readonly string[]): string {
  const nearest = nearestOf(word, choices);
  return nearest === null ? '' : `; did you mean ${JSON.stringify(nearest)}?`;
}

/** Returns the choice nearest to `word`, ignoring case; null if none is near. */
export function nearestOf(word: string, choices: readonly string[]): string | null {
  const lower = word.slice(0, WORD_LENGTH_MAX).toLowerCase();
  let best = '';
  let bestDistance = Number.POSITIVE_INFINITY;
  for (const choice of choices) {
    const other = choice.toLowerCase();
    // A prefix of a choice counts as nearer than a misspelling.
    const isNear = (lower !== '' && other.startsWith(lower)) || sorted(lower) === sorted(other);
    const far = isNear ? 1 : distance(lower, other);
    if (far >= bestDistance) continue;
    best = choice;
    bestDistance = far;
  }
  return bestDistance <= Math.ceil(best.length / 3) ? best : null;
}

/** Sorts the letters of a word, so that letters in the wrong order count as one mistake. */
function sorted(word: string): string {
  return [...word].sort().join('');
}
