import { type Address, formatAddress, isSameAddress } from '../../base/address.js';
import { delayAfterRejections } from './link/rejections.js';

interface Known {
  /** The address with which the replica is started. */
  readonly named?: Address | undefined;
  /** The address that an operator last gave at run time. */
  readonly linked?: Address | undefined;
  /** The address that the peer or an operator gave last. */
  readonly latest?: Address | undefined;
}

/** The addresses at which a peer may be. An address that the peer gives never replaces one that an operator gave. */
export class PeerAddresses {
  readonly #named: Address | undefined;
  #linked: Address | undefined;
  #latest: Address | undefined;
  /** The address to try first. */
  #first: Address | undefined;
  /** Addresses to try after a suspected swap: those of the replica that answered at this peer's address. */
  #guesses: readonly Address[] = [];
  /** By address: the number of rejected attempts, and the time of the next. */
  readonly #rejected = new Map<string, { readonly count: number; readonly until: number }>();

  constructor({ named, linked, latest }: Known) {
    this.#named = named;
    this.#linked = linked;
    this.#latest = latest;
    this.#first = named ?? latest;
  }

  /** The addresses that were given for the peer, in the order in which they are tried. */
  get given(): readonly Address[] {
    return distinct([this.#first, this.#named, this.#linked, this.#latest]);
  }

  /** The given addresses, and then the guesses. */
  get all(): readonly Address[] {
    return distinct([...this.given, ...this.#guesses]);
  }

  get first(): Address {
    return this.#first as Address;
  }

  /** The addresses to store. `linked` is absent if it is the latest. */
  get stored(): { readonly address: Address; readonly linked?: Address } {
    const address = this.#latest ?? this.first;
    const linked = this.#linked;
    return linked === undefined || isSameAddress(linked, address) ? { address } : { address, linked };
  }

  /** Records the address at which the peer is now said to be. */
  give(address: Address, isOperator: boolean): void {
    this.#first = this.#latest = address;
    if (isOperator) this.#linked = address;
    this.#guesses = [];
    this.forgetRejections();
  }

  guess(addresses: readonly Address[]): void {
    this.#guesses = addresses;
  }

  /** Records that an attempt at the address was rejected. The other addresses are not tried less often for it. */
  rejected(address: Address, now: number): void {
    const name = formatAddress(address);
    const count = (this.#rejected.get(name)?.count ?? 0) + 1;
    this.#rejected.set(name, { count, until: now + delayAfterRejections(count) });
  }

  /** False until the backoff after a rejection at the address has ended. */
  isDue(address: Address, now: number): boolean {
    return now >= (this.#rejected.get(formatAddress(address))?.until ?? now);
  }

  forgetRejections(): void {
    this.#rejected.clear();
  }
}

function distinct(addresses: readonly (Address | undefined)[]): readonly Address[] {
  const known = addresses.filter((address) => address !== undefined);
  return known.filter((address, i) => known.findIndex((other) => isSameAddress(other, address)) === i);
}
