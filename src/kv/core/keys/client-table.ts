import { hashText } from '../../../base/hash.js';
import type { ClientId } from '../../../base/ids.js';
import type { Write } from '../model/write.js';

/*
 * A slot has two numbers. The first is the client's hash, a multiple of `STATES`, plus its state. It is 0 in a free slot.
 *
 * - `EMPTY`: the client's writes have all been removed.
 * - `WIDE`: the second number is the offset of the client's record in a separate array.
 * - Any state between them is the client time of the client's only write, and the second number is its accept time.
 *   That is the usual case with a session for each request.
 */
const STATES = 64;
const EMPTY = 0;
const WIDE = STATES - 1;
const SLOT_FIELDS = 2;

/* The fields of a record. The count is negative if the client is out of order. */
const COUNT = 0;
const HIGHEST = 1;
const LAST = 2;
/** The memory of a field, with the spare room of a growing array. */
const RECORD_FIELD_BYTES = 12;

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
const hashed = { client: '', hash: STATES };

function hashIn(word: number): number {
  return STATES * Math.floor(word / STATES);
}

function hashOfClient(client: ClientId): number {
  if (client !== hashed.client) hashed.hash = hashIn(hashText(client)) || STATES;
  hashed.client = client;
  return hashed.hash;
}

/**
 * Counts the writes of each client on one key. With a session for each request, every write has its own client, so this
 * is a hash table of numbers, without the clients' IDs. Clients with equal hashes count as one, which only loosens the
 * bounds.
 */
export class ClientTable {
  #slots = new Float64Array(SLOT_FIELDS * SLOTS_MIN);
  #records: number[] = [];
  /** The slots with a hash, and those among them whose clients still have writes. */
  #used = 0;
  #live = 0;

  get bytes(): number {
    return this.#slots.byteLength + RECORD_FIELD_BYTES * this.#records.length;
  }

  get(client: ClientId): ClientWrites {
    return this.#read(this.#find(hashOfClient(client)));
  }

  /** Counts a write, and returns the client's writes without it. */
  add({ client, clientTime, acceptTime }: Write<unknown>): ClientWrites {
    if (SLOT_FIELDS * (this.#used + 1) > LOAD_MAX * this.#slots.length) this.#rebuild();
    const hash = hashOfClient(client);
    const slots = this.#slots;
    const at = this.#find(hash);
    const before = this.#read(at);
    const { count, highest, last } = before;
    if (slots[at] === 0) this.#used += 1;
    if (count === 0) this.#live += 1;

    if (slots[at] !== hash + WIDE) {
      const isNarrow = count === 0 && clientTime > EMPTY && clientTime < WIDE;
      slots[at] = hash + (isNarrow ? clientTime : WIDE);
      slots[at + 1] = isNarrow ? acceptTime : this.#records.length;
      if (isNarrow) return before;
    }

    const record = slots[at + 1] as number;
    const isInOrder = count === 0 || (before.isInOrder && highest < clientTime && last < acceptTime);
    this.#records[record + COUNT] = isInOrder ? count + 1 : -count - 1;
    this.#records[record + HIGHEST] = Math.max(highest, clientTime);
    this.#records[record + LAST] = Math.max(last, acceptTime);
    return before;
  }

  remove({ client }: Write<unknown>): void {
    const hash = hashOfClient(client);
    const at = this.#find(hash);
    const { count, isInOrder } = this.#read(at);
    if (count === 0) return;
    if (this.#slots[at] !== hash + WIDE) this.#slots[at] = hash + EMPTY;
    else this.#records[(this.#slots[at + 1] as number) + COUNT] = isInOrder ? count - 1 : 1 - count;

    if (count === 1) this.#live -= 1;
    if (this.#used > 2 * this.#live + SLOTS_MIN) this.#rebuild();
  }

  #read(at: number): ClientWrites {
    const word = this.#slots[at] as number;
    const second = this.#slots[at + 1] as number;
    const state = word - hashIn(word);
    if (state === EMPTY) return NO_WRITES;
    if (state !== WIDE) return { count: 1, highest: state, last: second, isInOrder: true };

    const records = this.#records;
    const count = records[second + COUNT] as number;
    if (count === 0) return NO_WRITES;
    const highest = records[second + HIGHEST] as number;
    return { count: Math.abs(count), highest, last: records[second + LAST] as number, isInOrder: count > 0 };
  }

  /** The offset of the slot with this hash, or of the free one where it belongs. */
  #find(hash: number): number {
    const slots = this.#slots;
    let at = SLOT_FIELDS * (((hash / STATES) >>> 2) % (slots.length / SLOT_FIELDS));
    while (slots[at] !== 0 && hashIn(slots[at] as number) !== hash)
      at = at + SLOT_FIELDS === slots.length ? 0 : at + SLOT_FIELDS;
    return at;
  }

  /** Resizes the table, and frees the slots and records of the clients without writes. */
  #rebuild(): void {
    const slots = this.#slots;
    const records = this.#records;
    this.#slots = new Float64Array(SLOT_FIELDS * (SLOTS_MIN + Math.ceil(this.#live / LOAD_REBUILT)));
    this.#records = [];
    this.#used = this.#live;

    for (let from = 0; from < slots.length; from += SLOT_FIELDS) {
      const word = slots[from] as number;
      const second = slots[from + 1] as number;
      const hash = hashIn(word);
      const isWide = word === hash + WIDE;
      if (word === hash + EMPTY || (isWide && records[second + COUNT] === 0)) continue;
      const to = this.#find(hash);
      this.#slots[to] = word;
      this.#slots[to + 1] = isWide ? this.#records.length : second;
      for (let field = COUNT; isWide && field <= LAST; field++) this.#records.push(records[second + field] as number);
    }
  }
}
