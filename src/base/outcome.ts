import { BaristaError, type ErrorCode } from './errors.js';

/**
 * The result of a step that can fail, as a value. Ports and the driver pass outcomes to callbacks instead of promises,
 * so that a simulated cluster runs to completion inside one event and a seed replays it.
 */
export type Outcome<T> =
  { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: BaristaError };

/** Receives the outcome, exactly once. */
export type Done<T> = (outcome: Outcome<T>) => void;

export function succeed<T>(value: T): Outcome<T> {
  return { ok: true, value };
}

export function fail<T>(error: BaristaError): Outcome<T> {
  return { ok: false, error };
}

/** Returns the value of an outcome, or throws its error. */
export function unwrap<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value;
  throw outcome.error;
}

/** Turns a callback into a promise, which rejects with the error of the outcome. */
export function promised<T>(start: (done: Done<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((outcome) => (outcome.ok ? resolve(outcome.value) : reject(outcome.error)));
  });
}

/** Checks an internal invariant; always enabled. Never use it for bad input, which gets a coded error. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

/** The core's reply to a request that it cannot serve. The driver turns it into an error with the same code. */
export interface Refused {
  readonly kind: 'refused';
  readonly code: ErrorCode;
  readonly message: string;
}

export function isRefused(reply: object): reply is Refused {
  return 'kind' in reply && reply.kind === 'refused';
}

export function refused(code: ErrorCode, message: string): Refused {
  return { kind: 'refused', code, message };
}

/** Turns a reply of the core into an outcome. A refusal becomes the error of the same code. */
export function outcomeOf<T extends object>(reply: T | Refused): Outcome<T> {
  return isRefused(reply) ? fail(BaristaError.of(reply.code, reply.message)) : succeed(reply);
}
