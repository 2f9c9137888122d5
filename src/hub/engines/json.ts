import { parseLimited, tokensOf } from '../../base/json-scanner.js';
import { JSON_DEPTH_MAX } from '../limits.js';

/** Rejects most other text before `JSON.parse`, whose exceptions are slow. */
const LOOKS_LIKE_JSON = /^\s*(?:[[{"]|(?:-?\d[\d.eE+-]*|true|false|null)\s*$)/;
/** Matches all JSON that the slower check might reject. */
const SUSPECT = /\\u(?:0000|d[89a-f])|\de[+-]?\d{4}/i;
const UNSTORABLE_CHARACTER = /[\0\p{Surrogate}]/u;
const NUMBER_LENGTH_MAX = 1_000;

/**
 * True if the text is JSON that every engine can store as such. One value that an engine rejects would block its site
 * forever. So this excludes U+0000, lone surrogates, deep nesting, and numbers of extreme length or exponent.
 */
export function isStorableJson(text: string): boolean {
  if (!LOOKS_LIKE_JSON.test(text)) return false;
  try {
    parseLimited(text);
  } catch {
    return false;
  }
  if (text.length <= NUMBER_LENGTH_MAX && !SUSPECT.test(text) && hasFewBrackets(text)) return true;
  let depth = 0;
  for (const token of tokensOf(text)) {
    if (token === '[' || token === '{') depth += 1;
    else if (token === ']' || token === '}') depth -= 1;
    else if (!isStorableScalar(token)) return false;
    if (depth > JSON_DEPTH_MAX) return false;
  }
  return true;
}

function hasFewBrackets(text: string): boolean {
  return text.length <= 2 * JSON_DEPTH_MAX || (text.match(/[[{]/g)?.length ?? 0) <= JSON_DEPTH_MAX;
}

function isStorableScalar(token: string): boolean {
  if (!token.startsWith('"')) return token.length <= NUMBER_LENGTH_MAX && !SUSPECT.test(token);
  return !token.includes('\\u') || !UNSTORABLE_CHARACTER.test(JSON.parse(token));
}
