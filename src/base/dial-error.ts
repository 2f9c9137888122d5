import { type Address, isSameAddress } from './address.js';
import { BaristaError, isError } from './errors.js';

/** No connection to an address could be opened. */
export class DialError extends BaristaError {
  readonly #address: Address;

  constructor(address: Address, message: string, cause: unknown) {
    super('ERR_CONN', message, { cause });
    this.#address = address;
  }

  /** True if the error, or one of its causes, is a failure to connect to this address. */
  static isFor(error: Error, address: Address): boolean {
    for (let cause: unknown = error; isError(cause); cause = cause.cause) {
      if (cause instanceof DialError) return isSameAddress(cause.#address, address);
    }
    return false;
  }
}
