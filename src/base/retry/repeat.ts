import type { BaristaError } from '../errors.js';
import { isTransient } from './failures.js';

/** Limits the attempts of a request to one replica. At least one of `attemptsMax` and `withinMs` is required. */
export type RepeatLimits = {
  /** Milliseconds between two attempts. */
  readonly pauseMs: number;
  /** The maximum number of attempts, including the first. */
  readonly attemptsMax?: number;
  /** Milliseconds after the first failure during which another attempt may start. */
  readonly withinMs?: number;
  /** Selects the errors to retry. Default: ERR_CONN, ERR_TIMEOUT and ERR_OVERLOADED. */
  readonly when?: (error: BaristaError) => boolean;
} & ({ readonly attemptsMax: number } | { readonly withinMs: number });

/** Returns the pause before the next attempt, in milliseconds; null to give up. `failingMs` counts from the first failure. */
export function pauseAfter(
  error: BaristaError,
  attempts: number,
  failingMs: number,
  limits: RepeatLimits,
): number | null {
  const { pauseMs, attemptsMax = Number.POSITIVE_INFINITY, withinMs = Number.POSITIVE_INFINITY, when } = limits;
  const isRetried = when === undefined ? isTransient(error.code) : when(error);
  return isRetried && attempts < attemptsMax && failingMs <= withinMs ? pauseMs : null;
}
