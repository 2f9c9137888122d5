import { hashText } from '../../../base/hash.js';
import type { ClientId } from '../../../base/ids.js';
import type { Write } from '../model/write.js';

/* The fields of a slot. A hash of 0 marks a free one. The count is negative if the client is out of order. */
const HASH = 0;
const COUNT = 1;
const HIGHEST = 2;
const LAST = 3;
const FIELDS = 4;

/** The share of used slots at which the table is rebuilt, and that share afterwards. */
const LOAD_MAX = 0.85;
const LOAD_REBUILT = 0.6;
const SLOTS_MIN = 4;

/** The writes of one client in a history. */
export interface ClientWrites {
  readonly count: number;
  /** Upper bounds of their client times and of their accept times. */
  readonly highest: number;
  readonly last: number;
  /** True if their client times ascend with their stamps, so that none is a retry or yields to another. */
  readonly isInOrder: boolean;
}

const NO_WRITES: ClientWrites = { count: 0, highest: 0, last: 0, isInOrder: true };

/** One step looks up the same client several times. */
const hashed = { client: '', hash: 1 };

function hashOfClient(client: ClientId): number {
  if (client !== hashed.client) hashed.hash = hashText(client) || 1;
  hashed.client = client;
  return hashed.hash;
}

/**
 * Counts the writes of each client on one key. With a session for each request, every write has its own client, so this
 * is a hash table of numbers, without the clients' IDs. Clients with equal hashes count as one, which only loosens the
 * bounds.
 */
export class ClientTable {
  #slots = new Float64Array(FIELDS * SLOTS_MIN);
  /** The slots with a hash, and those among them whose clients still have writes. */
  #used = 0;
  #live = 0;

  get bytes(): number {
    return this.#slots.byteLength;
  }

  get(client: ClientId): ClientWrites {
    return this.#read(this.#find(hashOfClient(client)));
  }

  /** Counts a write, and returns the client's writes without it. */
  add({ client, clientTime, acceptTime }: Write<unknown>): ClientWrites {
    if (FIELDS * (this.#used + 1) > LOAD_MAX * this.#slots.length) this.#rebuild();
    const hash = hashOfClient(client);
    const slots = this.#slots;
    const at = this.#find(hash);
    const before = this.#read(at);
    const { count, highest, last } = before;
    if (slots[at + HASH] === 0) this.#used += 1;
    if (count === 0) this.#live += 1;
    const isInOrder = count === 0 || (before.isInOrder && highest < clientTime && last < acceptTime);
    slots[at + HASH] = hash;
    slots[at + COUNT] = isInOrder ? count + 1 : -count - 1;
    slots[at + HIGHEST] = Math.max(highest, clientTime);
    slots[at + LAST] = Math.max(last, acceptTime);
    return before;
  }

  remove({ client }: Write<unknown>): void {
    const at = this.#find(hashOfClient(client));
    const count = this.#slots[at + COUNT] as number;
    this.#slots[at + COUNT] = count - Math.sign(count);
    if (Math.abs(count) === 1) this.#live -= 1;
    if (this.#used > 2 * this.#live + SLOTS_MIN) this.#rebuild();
  }

  #read(at: number): ClientWrites {
    const slots = this.#slots;
    const count = slots[at + COUNT] as number;
    if (count === 0) return NO_WRITES;
    const highest = slots[at + HIGHEST] as number;
    return { count: Math.abs(count), highest, last: slots[at + LAST] as number, isInOrder: count > 0 };
  }

  /** The offset of the slot with this hash, or of the free one where it belongs. */
  #find(hash: number): number {
    const slots = this.#slots;
    let at = FIELDS * ((hash >>> 2) % (slots.length / FIELDS));
    while (slots[at + HASH] !== hash && slots[at + HASH] !== 0) at = at + FIELDS === slots.length ? 0 : at + FIELDS;
    return at;
  }

  /** Resizes the table, and frees the slots of the clients without writes. */
  #rebuild(): void {
    const old = this.#slots;
    this.#slots = new Float64Array(FIELDS * (SLOTS_MIN + Math.ceil(this.#live / LOAD_REBUILT)));
    this.#used = this.#live;
    for (let from = 0; from < old.length; from += FIELDS) {
      if (old[from + COUNT] === 0) continue;
      const to = this.#find(old[from + HASH] as number);
      for (let field = 0; field < FIELDS; field++) this.#slots[to + field] = old[from + field] as number;
    }
  }
}
