import { CATALOGUE, REASONS } from './error-catalogue.js';

export type ErrorCode = keyof typeof CATALOGUE;

export type ErrorReason = keyof typeof REASONS;

export const ERROR_CODES = Object.keys(CATALOGUE) as readonly ErrorCode[];

/** The codes that say little about the remedy. */
type SeveralCauses = {
  [C in ErrorCode]: (typeof CATALOGUE)[C] extends { readonly several: true } ? C : never;
}[ErrorCode];

interface Particulars {
  readonly cause?: unknown;
  /** Advice for this place alone. */
  readonly advice?: string;
  readonly reason?: ErrorReason | undefined;
}

/**
 * A failure with its code, what happened, and what to do about it. The place that knows the cause gives the advice; the compiler asks for it
 * where the code has several causes. Else the catalogue has what holds for all.
 */
export class BaristaError extends Error {
  /** The name in stack traces, also where a bundler renames the class. */
  static override readonly name = 'BaristaError';
  override readonly name = 'BaristaError';
  readonly code: ErrorCode;
  /** The specific cause, where the code has several that programs distinguish. */
  declare readonly reason?: ErrorReason;
  /** Advice for the caller. A program that ends with the error prints it too. */
  readonly advice: string;
  readonly #advice: string | undefined;

  constructor(code: Exclude<ErrorCode, SeveralCauses>, message: string, particulars?: Particulars);
  constructor(code: SeveralCauses, message: string, particulars: Particulars & { readonly advice: string });
  constructor(code: ErrorCode, message: string, { advice, reason, ...options }: Particulars = {}) {
    super(message, options);
    this.code = code;
    if (reason !== undefined) this.reason = reason;
    this.#advice = advice;
    this.advice = advice ?? adviceOf(code);
  }

  /** A failure whose code was found elsewhere: by another replica, say. */
  static of(code: ErrorCode, message: string, particulars: Particulars = {}): BaristaError {
    return new BaristaError(code as 'ERR_INTERNAL', message, particulars);
  }

  /** The same, with what to do about it just here; unless it has that already. */
  advised(advice: string): BaristaError {
    if (this.#advice !== undefined) return this;
    return BaristaError.of(this.code, this.message, { cause: this, advice, reason: this.reason });
  }

  /** The same advice and reason, at another place or with more to say. */
  told(message: string, code: ErrorCode = this.code, reason = this.reason): BaristaError {
    const advice = this.#advice === undefined ? {} : { advice: this.#advice };
    return BaristaError.of(code, message, { cause: this, reason, ...advice });
  }
}

/** Returns the advice that holds for every failure with this code. */
export function adviceOf(code: ErrorCode): string {
  return CATALOGUE[code].advice;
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

/** System errors after which nothing was sent, since there was no connection. */
const UNSENT = ['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'EHOSTUNREACH', 'ENETUNREACH', 'EADDRNOTAVAIL'];

/** True if a request was not sent at all. */
export function isUnsent(error: BaristaError): boolean {
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
    // An established connection can fail with the same codes, after the request was sent.
    if ('syscall' in cause && (cause.syscall === 'read' || cause.syscall === 'write')) return false;
    if ('code' in cause && UNSENT.some((code) => code === cause.code)) return true;
  }
  return false;
}

/** What whatever was thrown says. */
export function messageOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}
