import { BaristaError } from '../../base/errors.js';
import { formatCount } from '../../base/printable.js';

/** The most replicas that run at a time in a script, which links each with all others, and its most clients and devices. */
const COUNTS_MAX = { replicas: 256, clients: 10_000 } as const;

/** Returns the error for a script with this many replicas, or clients and devices; null if that is within the limit. */
export function checkCount(what: keyof typeof COUNTS_MAX, count: number): BaristaError | null {
  if (count <= COUNTS_MAX[what]) return null;
  const limit = `${formatCount(COUNTS_MAX[what])} ${what === 'replicas' ? 'replicas at a time' : 'clients and devices'}`;
  return new BaristaError('ERR_OVERLOADED', `a script may have at most ${limit}`, { advice: 'Use fewer.' });
}
