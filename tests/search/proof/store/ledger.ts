import type { ClientId } from '../../../../src/base/ids.js';
import type { VersionVector } from '../../../../src/kv/core/model/version-vector.js';
import { type AcceptStamp, nameStamp, type StampOrder, stampOrder } from '../../../../src/kv/core/model/write.js';
import { canonical } from './canonical.js';
import { Interner } from './interner.js';

/** A write that a replica accepted. */
export interface Accepted extends AcceptStamp {
  readonly client: ClientId;
  readonly clientTime: number;
  readonly key: string;
  readonly isDelete: boolean;
  /**
   * The write's dependencies: those that the client had read and written, as far as the checked guarantees require. A
   * replica that claims the write must claim them too.
   */
  readonly needs: VersionVector;
}

/** The tie-break of the worlds that are searched. */
export const order: StampOrder = stampOrder('higher');

/** Every write that was ever accepted, in total order. Nothing leaves the ledger: stores are compared with it. */
export type Ledger = readonly Accepted[];

/** Numbers the ledgers that a search finds. */
export class Ledgers {
  readonly #ledgers = new Interner<Ledger>();
  readonly empty: number;

  constructor() {
    this.empty = this.#numberOf([]);
  }

  get size(): number {
    return this.#ledgers.size;
  }

  at(ledger: number): Ledger {
    return this.#ledgers.at(ledger);
  }

  /** Returns the ledger with one more write, or an error if the stamp was given to another operation before. */
  add(ledger: number, write: Accepted): number | string {
    const before = this.at(ledger);
    const same = before.find((other) => order(other, write) === 0);
    if (same === undefined) return this.#numberOf([...before, write].sort(order));
    if (same.client === write.client && same.clientTime === write.clientTime) return ledger;
    return `${nameStamp(write)} was given twice, to ${same.client}:${same.clientTime} and ${write.client}:${write.clientTime}`;
  }

  #numberOf(ledger: Ledger): number {
    return this.#ledgers.numberOf(canonical(ledger), () => ledger);
  }
}

/**
 * Returns the last effective put or delete on a key among `writes`, which are in total order; null if there is none.
 * With `yields`, a client's write has no effect after the same or a later write of that client.
 */
export function lastEffective(writes: Iterable<Accepted>, key: string, yields: boolean): Accepted | null {
  const highest = new Map<ClientId, number>();
  let last: Accepted | null = null;
  for (const write of writes) {
    if (write.key !== key) continue;
    const before = highest.get(write.client) ?? 0;
    if (yields && before >= write.clientTime) continue;
    highest.set(write.client, Math.max(before, write.clientTime));
    last = write;
  }
  return last;
}

/** Returns the lowest stamp of an operation that was accepted under several. That is where it takes effect. */
export function effectiveStamp(ledger: Ledger, stamp: AcceptStamp): AcceptStamp {
  const write = ledger.find((it) => order(it, stamp) === 0);
  if (write === undefined) return stamp;
  return ledger.find((it) => it.client === write.client && it.clientTime === write.clientTime) ?? stamp;
}
