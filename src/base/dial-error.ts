import type { Address } from './address.js';
import { BaristaError, isError } from './errors.js';

/** No connection to an address could be opened. */
export class DialError extends BaristaError {
  readonly #address: Address;

  constructor(address: Address, message: string, cause: unknown) {
    super('ERR_CONN', message, { cause });
    this.#address = address;
  }

  /** True if the error, or one of its causes, is a failure to connect to this address. */
  static isFor(error: Error, { host, port }: Address): boolean {
    for (let cause: unknown = error; isError(cause); cause = cause.cause) {
      if (cause instanceof DialError) return cause.#address.host === host && cause.#address.port === port;
    }
    return false;
  }
}
