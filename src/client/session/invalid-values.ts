import { BaristaError } from '../../base/errors.js';
import type { OnInvalid, Stamp } from './calls.js';
import { kindName } from './kind-name.js';
import { WARNING_WINDOW_MS, WARNINGS_MAX } from './limits.js';

/** Returns the result of `decode`, or null if the codec rejects the value and the read skips it. */
export type Tolerate = <T extends object>(key: string, stamp: Stamp, decode: () => T) => T | null;

/**
 * Applies the option `onInvalid` to the values of one read. It takes full keys, and strips the prefix `hidden` before
 * the program sees them. Throws ERR_OPTION for an invalid option.
 */
export function tolerating(onInvalid: OnInvalid, hidden: string): Tolerate {
  if (onInvalid === 'fail') return (_key, _stamp, decode) => decode();
  if (onInvalid !== 'warn' && typeof onInvalid !== 'function') {
    const given = typeof onInvalid === 'string' ? JSON.stringify(onInvalid) : kindName(onInvalid);
    throw new BaristaError('ERR_OPTION', `onInvalid must be "fail", "warn" or a function, not ${given}`);
  }
  return (key, stamp, decode) => {
    try {
      return decode();
    } catch (error) {
      if (!(error instanceof BaristaError)) throw error;
      if (onInvalid === 'warn') warn(key);
      else onInvalid({ key: key.slice(hidden.length), stamp, error });
      return null;
    }
  };
}

/** The keys that this process has warned about since `windowStart`. */
const warned = new Set<string>();
let windowStart = Number.NEGATIVE_INFINITY;

/** Emits a process warning. It omits the codec's message, which may quote the value. */
function warn(key: string): void {
  const now = performance.now();
  if (now - windowStart >= WARNING_WINDOW_MS) {
    warned.clear();
    windowStart = now;
  }
  if (warned.has(key) || warned.size === WARNINGS_MAX) return;
  warned.add(key);
  const last = warned.size === WARNINGS_MAX ? ' Further warnings are suppressed for up to a minute.' : '';
  process.emitWarning(`skipped a value of ${JSON.stringify(key)} that the codec cannot read`, {
    type: 'BaristaWarning',
    code: 'ERR_INVALID_VALUE',
    detail: `Pass the option onInvalid to receive each key and its error.${last}`,
  });
}
