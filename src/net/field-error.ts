import { BaristaError, type ErrorCode } from '../base/errors.js';

/**
 * A value that does not match barista.thrift. Codecs throw it in both directions, and the enclosing structs and lists
 * add its path. It never leaves this module.
 */
export class FieldError extends Error {
  override readonly name = 'FieldError';
  readonly code: ErrorCode;
  #path = '';

  constructor(code: ErrorCode, message: string) {
    super(message);
    this.code = code;
  }

  /** Prepends one step of the path from the message to the value: `.key` or `[3]`. */
  within(step: string): this {
    this.#path = step + this.#path;
    return this;
  }

  /** Turns this into an error that names the path from `root`, with this code or another. */
  toBaristaError(root: string, code: ErrorCode = this.code): BaristaError {
    return BaristaError.of(code, `${root}${this.#path}: ${this.message}`);
  }
}

export function malformed(message: string): FieldError {
  return new FieldError('ERR_PROTOCOL', message);
}

/** Adds a step to the path of an error that a codec caught. */
export function located(thrown: unknown, step: string): unknown {
  return thrown instanceof FieldError ? thrown.within(step) : thrown;
}
