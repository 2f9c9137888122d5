import { BaristaError } from './errors.js';

/** Returns the failure with a further line of advice, such as how much was done and how to continue. */
export function withExtraAdvice(error: BaristaError, advice: string): BaristaError {
  const { code, message, reason } = error;
  return BaristaError.of(code, message, { cause: error, reason, advice: `${error.advice}\n  ${advice}` });
}
