import { BaristaError } from './errors.js';

/** Returns the failure with a further line of advice, such as how much was done and how to continue. */
export function withExtraAdvice(error: BaristaError, advice: string): BaristaError {
  return BaristaError.of(error.code, error.message, { cause: error, advice: `${error.advice}\n  ${advice}` });
}
