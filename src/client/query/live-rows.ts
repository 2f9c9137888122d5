import { BaristaError } from '../../base/errors.js';
import type { Row } from './api.js';
import { keyOf } from './order.js';
import type { State, Stored } from './source.js';
import type { Table } from './table.js';

/** One position of a result. */
interface Listed<V> {
  readonly listing: string;
  readonly stored: Stored;
  readonly row: Row<V> | BaristaError;
}

interface Reader<V> {
  decode(key: string, bytes: Uint8Array, pending: boolean): Row<V> | BaristaError;
  note(value: V, stored: Stored): void;
}

/** The rows of one query. Each result reads only the entries that have changed, and reuses the other rows. */
export class LiveRows<V> {
  readonly #table: Table;
  readonly #isReverse: boolean;
  readonly #reader: Reader<V>;
  /** Each query decodes its own values, so a program that modifies one corrupts no index. */
  readonly #decoded = new WeakMap<Uint8Array, Row<V> | BaristaError>();
  /** The last result, and the table's version at that time. */
  #last: readonly Listed<V>[] = [];
  #version = -1;

  constructor(table: Table, isReverse: boolean, reader: Reader<V>) {
    this.#table = table;
    this.#isReverse = isReverse;
    this.#reader = reader;
  }

  /** Returns the rows of the listings, and adds the entries that the codec cannot read to `invalid`. */
  read(listings: readonly string[], state: State, invalid: [string, BaristaError][]): Row<V>[] {
    const table = this.#table;
    const { version } = table;
    const touched = table.touchedSince(this.#version);
    const last = this.#last;
    const next = new Array<Listed<V> | undefined>(listings.length);
    const unread: number[] = [];
    /** The entries that may have changed or moved. */
    const earlier: Stored[] = [];
    let at = 0;
    // Both results are sorted, so one pass pairs them.
    for (let i = 0; i < listings.length; i++) {
      const listing = listings[i] as string;
      let old = last[at];
      for (
        ;
        old !== undefined && old.listing !== listing && old.listing < listing !== this.#isReverse;
        old = last[++at]
      )
        earlier.push(old.stored);
      if (old?.listing === listing && touched?.has(listing) === false) next[i] = last[at++];
      else unread.push(i);
    }
    for (const { stored } of last.slice(at)) earlier.push(stored);

    const found = table.entries(
      unread.map((i) => listings[i] as string),
      state,
      earlier,
    );
    let taken = 0;
    for (const i of unread) {
      const [listing, stored] = [listings[i] as string, found[taken]];
      // An outdated stored index may list a key that is absent.
      if (stored === undefined || (found.length < unread.length && stored.key !== table.extent.prefix + keyOf(listing)))
        continue;
      next[i] = { listing, stored, row: this.#rowOf(stored) };
      taken += 1;
    }
    this.#last = taken < unread.length ? next.filter((it) => it !== undefined) : (next as Listed<V>[]);
    this.#version = version;

    const rows: Row<V>[] = [];
    for (const { stored, row } of this.#last) {
      if (row instanceof BaristaError) invalid.push([stored.key, row]);
      else rows.push(row);
    }
    return rows;
  }

  #rowOf(stored: Stored): Row<V> | BaristaError {
    const { key, value, isPending: pending } = stored;
    const known = this.#decoded.get(value) ?? this.#reader.decode(key, value, pending);
    const row = known instanceof BaristaError || known.pending === pending ? known : { ...known, pending };
    this.#decoded.set(value, row);
    if (!(row instanceof BaristaError)) this.#reader.note(row.value, stored);
    return row;
  }
}
