import { type Address, formatAddress, isSameAddress } from './address.js';
import { isError } from './errors.js';
import { type Step, StepError } from './step-error.js';

/** No connection to an address could be opened. */
export class DialError extends StepError {
  readonly #address: Address;
  /** The message without the address. */
  readonly #why: string;

  constructor(
    address: Address,
    step: Step,
    why: string,
    details: { readonly cause?: unknown; readonly advice?: string } = {},
  ) {
    super(step, 'ERR_CONN', `cannot connect to ${formatAddress(address)}: ${why}`, details);
    this.#address = address;
    this.#why = why;
  }

  get why(): string {
    return this.#why;
  }

  /** True if the error, or one of its causes, is a failure to connect to this address. */
  static isFor(error: Error, address: Address): boolean {
    for (let cause: unknown = error; isError(cause); cause = cause.cause) {
      if (cause instanceof DialError) return isSameAddress(cause.#address, address);
    }
    return false;
  }
}
