import { BaristaError } from '../../base/errors.js';
import { CALLS_MAX } from './limits.js';

/** The error of a program that begins more calls than are allowed, and awaits none of them. */
export function tooManyCalls(whose: string): BaristaError {
  const advice = 'Await some of them before you begin others, or write up to 128 keys at once as a batch.';
  return new BaristaError('ERR_OVERLOADED', `${CALLS_MAX} calls of ${whose} are under way`, { advice });
}
