import { utf8Length } from './byte-codec.js';
import { BaristaError } from './errors.js';
import { ARCHIVE_KEYS, DEFAULT_LIMITS, READS_MAX } from './limits.js';

/* Validates ids, keys and values, both from API callers and from the network. Each check returns an error or null. */

export function checkId(id: string): BaristaError | null {
  // A JavaScript program can pass in anything.
  if (typeof id !== 'string') return new BaristaError('ERR_INVALID_ID', 'the id is not a string');
  const wrong =
    textProblem(id, DEFAULT_LIMITS.idBytesMax) ?? (hasControlCharacter(id) ? 'contains a control character' : null);
  return wrong === null ? null : new BaristaError('ERR_INVALID_ID', `the id ${wrong}`);
}

export function checkKey(key: string): BaristaError | null {
  const wrong = textProblem(key, DEFAULT_LIMITS.keyBytesMax) ?? (key.startsWith(ARCHIVE_KEYS) ? 'is reserved' : null);
  return wrong === null ? null : new BaristaError('ERR_INVALID_KEY', `the key ${wrong}`);
}

/** Checks the other keys that an operation reads. */
export function checkReads(keys: readonly string[]): BaristaError | null {
  if (keys.length >= 1 && keys.length <= READS_MAX && new Set(keys).size === keys.length) {
    return keys.map(checkKey).find((wrong) => wrong !== null) ?? null;
  }
  const message = `the operation reads ${keys.length} other keys`;
  return new BaristaError('ERR_INVALID_VALUE', message, { advice: `Specify 1 to ${READS_MAX} distinct keys.` });
}

/** Advice for a value that is too long. */
export const TOO_LONG = 'Split the value across several keys, or store it in a file and write its path instead.';

export function checkValue(value: Uint8Array): BaristaError | null {
  const { valueBytesMax } = DEFAULT_LIMITS;
  if (value.length <= valueBytesMax) return null;
  const message = `the value is ${formatInteger(value.length)} bytes, and the limit is ${formatInteger(valueBytesMax)}`;
  return new BaristaError('ERR_INVALID_VALUE', message, { advice: TOO_LONG });
}

/** Formats an integer with thousands separators: `1,048,576`. */
export function formatInteger(count: number): string {
  return String(count).replace(/\B(?=(?:\d{3})+$)/g, ',');
}

function textProblem(text: string, bytesMax: number): string | null {
  if (text.length === 0) return 'is empty';
  const bytes = utf8Length(text);
  if (bytes < 0) return 'contains a lone surrogate, which cannot be encoded as UTF-8';
  return bytes > bytesMax ? `is ${formatInteger(bytes)} bytes, and the limit is ${formatInteger(bytesMax)}` : null;
}

/** True if the string contains a C0, DEL or C1 character. */
export function hasControlCharacter(text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x20 || (unit >= 0x7f && unit < 0xa0)) return true;
  }
  return false;
}
