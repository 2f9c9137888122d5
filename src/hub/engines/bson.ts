import type { Decimal128 } from 'mongodb';
import { tokensOf } from '../../base/json-scanner.js';

/** A double holds every decimal of this many digits. */
const DOUBLE_DIGITS = 15;

/**
 * Converts JSON that `isStorableJson` accepts to values for the driver. `JSON.parse` would round large integers. Objects
 * become maps, because the driver gives properties such as `_bsontype` a meaning of its own.
 */
export function bsonOf(json: string, decimals: typeof Decimal128): unknown {
  const tokens = tokensOf(json);
  let at = 0;
  const next = (): unknown => {
    const token = tokens[at++] as string;
    if (token === '[') {
      const array: unknown[] = [];
      while (tokens[at] !== ']') array.push(next());
      at += 1;
      return array;
    }
    if (token === '{') {
      const object = new Map<unknown, unknown>();
      while (tokens[at] !== '}') object.set(next(), next());
      at += 1;
      return object;
    }
    return /^[-\d]/.test(token) ? numberOf(token, decimals) : JSON.parse(token);
  };
  return next();
}

function numberOf(token: string, decimals: typeof Decimal128): unknown {
  if (token.length <= DOUBLE_DIGITS && !/e[+-]?\d{3}/i.test(token)) return Number(token);
  if (/^-?\d+$/.test(token) && BigInt.asIntN(64, BigInt(token)) === BigInt(token)) return BigInt(token);
  // A program printed this from a double.
  if (String(Number(token)) === token && token.includes('.')) return Number(token);
  return decimals.fromStringWithRounding(token);
}
