import { checkKey } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { kindName } from './kind-name.js';

/* Checks the keys and prefixes that programs pass. */

/** Throws ERR_INVALID_KEY if `text` is not a valid key. `what` names it in the message. */
export function checkText(text: unknown, what = 'the key'): void {
  const wrong = typeof text === 'string' ? checkKey(text) : notAString(text, what);
  if (wrong !== null) throw wrong;
}

function notAString(given: unknown, what: string): BaristaError {
  const isNumber = typeof given === 'number' || typeof given === 'bigint';
  const name = isNumber ? `the number ${given}` : kindName(given);
  const advice = isNumber ? { advice: `Pass it as a string: ${JSON.stringify(`${given}`)}.` } : {};
  return new BaristaError('ERR_INVALID_KEY', `${what} must be a string, not ${name}`, advice);
}

/** Throws ERR_INVALID_KEY if `prefix` is neither empty nor a valid key. */
export function checkPrefix(prefix: unknown): void {
  if (prefix !== '') checkText(prefix, 'the prefix');
}

/**
 * Throws ERR_INVALID_KEY unless `prefix` ends with a separator. Otherwise the collection `order` would also contain the
 * keys of `orders/`.
 */
export function checkCollectionPrefix(prefix: unknown): void {
  checkPrefix(prefix);
  if (!/[\p{L}\p{N}]$/u.test(prefix as string)) return;
  const [given, suggestion] = [prefix, `${prefix}/`].map((text) => JSON.stringify(text));
  const message = `the collection prefix ${given} does not end with a separator: use ${suggestion}`;
  const advice = `Otherwise the collection would also contain keys such as ${JSON.stringify(`${prefix}s/1`)}.`;
  throw new BaristaError('ERR_INVALID_KEY', message, { advice });
}

/**
 * Returns the full key for a key of a collection. Throws ERR_INVALID_KEY for an invalid key, even if the prefix would
 * make it valid.
 */
export function fullKey(prefix: string, key: string): string {
  checkText(key);
  const full = prefix + key;
  const wrong = checkKey(full);
  if (wrong === null) return full;
  throw wrong.told(`with the prefix ${JSON.stringify(prefix)}, ${wrong.message}`);
}
