import { BaristaError } from '../../base/errors.js';
import { CALLS_MAX } from './limits.js';

/** The error for a program that starts too many calls without awaiting them. */
export function tooManyCalls(whose: string): BaristaError {
  const advice = 'Await some of them before starting more, or write up to 128 keys in one batch.';
  return new BaristaError('ERR_OVERLOADED', `${whose} already has ${CALLS_MAX} calls in flight`, { advice });
}
