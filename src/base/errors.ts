import { CATALOGUE, REASONS } from './error-catalogue.js';
import { hidePasswords } from './passwords.js';

export type ErrorCode = keyof typeof CATALOGUE;

export type ErrorReason = keyof typeof REASONS;

export const ERROR_CODES = /* @__PURE__ */ Object.keys(CATALOGUE) as readonly ErrorCode[];

/** The codes whose remedy depends on the cause. */
type SeveralCauses = {
  [C in ErrorCode]: (typeof CATALOGUE)[C] extends { readonly several: true } ? C : never;
}[ErrorCode];

interface ErrorDetails {
  readonly cause?: unknown;
  /** Overrides the default advice for the code. */
  readonly advice?: string;
  readonly reason?: ErrorReason | undefined;
}

/**
 * An error with a stable `code`, a message that says what happened, and `advice` on what to do.
 *
 * The advice defaults to that of the error catalogue. Codes with several causes require explicit advice.
 */
export class BaristaError extends Error {
  /** The name in stack traces, also where a bundler renames the class. */
  static override readonly name = 'BaristaError';
  override readonly name = 'BaristaError';
  readonly code: ErrorCode;
  /** The specific cause, where the code has several that programs distinguish. */
  declare readonly reason?: ErrorReason;
  /** What the caller can do about the error. It is also printed if the error terminates the program. */
  readonly advice: string;
  readonly #advice: string | undefined;

  constructor(code: Exclude<ErrorCode, SeveralCauses>, message: string, details?: ErrorDetails);
  constructor(code: SeveralCauses, message: string, details: ErrorDetails & { readonly advice: string });
  constructor(code: ErrorCode, message: string, { advice, reason, ...options }: ErrorDetails = {}) {
    // Messages repeat what a user has typed, and end up in logs.
    super(hidePasswords(message), options);
    this.code = code;
    if (reason !== undefined) this.reason = reason;
    this.#advice = advice;
    this.advice = advice ?? adviceOf(code);
  }

  /** Creates an error whose code is only known at run time, for example from another replica's reply. */
  static of(code: ErrorCode, message: string, details: ErrorDetails = {}): BaristaError {
    return new BaristaError(code as 'ERR_INTERNAL', message, details);
  }

  /** Returns a copy with the given advice, or this error if it already has specific advice. */
  advised(advice: string): BaristaError {
    if (this.#advice !== undefined) return this;
    return BaristaError.of(this.code, this.message, { cause: this, advice, reason: this.reason });
  }

  /** Returns a copy with a new message that keeps the advice and reason, and has this error as its cause. */
  told(message: string, code: ErrorCode = this.code, reason = this.reason): BaristaError {
    const advice = this.#advice === undefined ? {} : { advice: this.#advice };
    return BaristaError.of(code, message, { cause: this, reason, ...advice });
  }
}

/** Returns the default advice for a code. A device may not know its server's code, and a web page knows only a few. */
export function adviceOf(code: ErrorCode): string {
  return CATALOGUE[code]?.advice ?? 'See docs/reference/errors.md in the package barista.';
}

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(CATALOGUE, text);
}

export function isErrorReason(text: string): text is ErrorReason {
  return Object.hasOwn(REASONS, text);
}

/** Turns whatever was thrown into a coded error, keeping it as the cause. */
export function toBaristaError(thrown: unknown, code: ErrorCode = 'ERR_INTERNAL'): BaristaError {
  if (thrown instanceof BaristaError) return thrown;
  return BaristaError.of(code, messageOf(thrown), { cause: thrown });
}

/** System errors that mean no connection was established, so nothing was sent. */
const UNSENT = ['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'EHOSTUNREACH', 'ENETUNREACH', 'EADDRNOTAVAIL'];

/** True if the request was certainly never sent. */
export function isUnsent(error: BaristaError): boolean {
  for (let cause: unknown = error; isError(cause); cause = cause.cause) {
    // An established connection can fail with the same codes, after the request was sent.
    if ('syscall' in cause && (cause.syscall === 'read' || cause.syscall === 'write')) return false;
    if ('code' in cause && UNSENT.some((code) => code === cause.code)) return true;
  }
  return false;
}

/** Like `instanceof Error`, but also for another realm. Under Jest, the errors of Node.js come from one. */
export function isError(thrown: unknown): thrown is Error {
  return thrown instanceof Error || Object.prototype.toString.call(thrown) === '[object Error]';
}

export function messageOf(thrown: unknown): string {
  return isError(thrown) ? thrown.message : String(thrown);
}
