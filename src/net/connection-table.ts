import { DESCRIPTORS, type Evictable, NO_DESCRIPTORS } from './descriptors.js';

/** The view that a listener has of one of its connections. */
export interface TableEntry {
  /** True if no call waits for its answer. */
  readonly isIdle: boolean;
  /** Ends the connection. `why` is for the log. */
  evict(why: string): void;
}

interface Row {
  /** When the connection was last used, on the clock of `performance.now()`. */
  usedAt: number;
  /** The order of use: higher than that of all connections that were last used before. */
  turn: number;
  heldBytes: number;
}

interface TableLimits {
  readonly connectionsMax: number;
  /** The limit for parts of frames and unsent replies of all connections together. */
  readonly heldBytesMax: number;
  /** How long a connection must have been idle before it can make room for another. */
  readonly idleMsMin: number;
}

/** The load of all connections together. */
export interface Load {
  readonly connections: number;
  readonly heldBytes: number;
}

/**
 * Limits the connections of a listener and the memory that they take together. If there are too many connections, the
 * one that has been idle longest makes room for a new one, so that abandoned connections cannot shut others out. If
 * they hold too much memory, the one that holds most is ended.
 */
export class ConnectionTable<Connection extends TableEntry> implements Evictable {
  readonly #limits: TableLimits;
  /**
   * The connections in no particular order. Keeping them in order would cost each call more than its decoding, and the
   * order matters only when there is no room.
   */
  readonly #rows = new Map<Connection, Row>();
  #turns = 0;
  #heldBytes = 0;

  constructor(limits: TableLimits) {
    this.#limits = limits;
  }

  get load(): Load {
    return { connections: this.#rows.size, heldBytes: this.#heldBytes };
  }

  /** True if the connections hold more than half of the memory that they may. */
  get isHalfFull(): boolean {
    return this.#heldBytes > this.#limits.heldBytesMax / 2;
  }

  /** The connections, those unused longest first. */
  connections(): readonly Connection[] {
    return [...this.#rows].sort(([, a], [, b]) => a.turn - b.turn).map(([connection]) => connection);
  }

  /** Makes room for one more connection. Returns the reason if that is impossible, and null otherwise. */
  makeRoom(): string | null {
    const { connectionsMax } = this.#limits;
    if (this.#rows.size >= connectionsMax) this.evictIdle();
    if (this.#rows.size >= connectionsMax) return `${connectionsMax} are open already`;
    return DESCRIPTORS.grant('client') ? null : NO_DESCRIPTORS;
  }

  idleSince(): number | null {
    return this.#longestIdle()?.[1].usedAt ?? null;
  }

  evictIdle(): void {
    const [connection] = this.#longestIdle() ?? [];
    if (connection === undefined) return;
    this.remove(connection);
    connection.evict('the connection that was idle longest made room for another');
  }

  #longestIdle(): readonly [Connection, Row] | null {
    let longest: readonly [Connection, Row] | null = null;
    for (const entry of this.#rows) {
      if (entry[0].isIdle && (longest === null || entry[1].turn < longest[1].turn)) longest = entry;
    }
    return longest === null || longest[1].usedAt > performance.now() - this.#limits.idleMsMin ? null : longest;
  }

  add(connection: Connection): void {
    this.#rows.set(connection, { usedAt: performance.now(), turn: ++this.#turns, heldBytes: 0 });
    DESCRIPTORS.listeners.add(this);
  }

  remove(connection: Connection): void {
    this.#heldBytes -= this.#rows.get(connection)?.heldBytes ?? 0;
    this.#rows.delete(connection);
    if (this.#rows.size === 0) DESCRIPTORS.listeners.delete(this);
  }

  /** Records that the connection brought a whole frame. */
  used(connection: Connection): void {
    const row = this.#rows.get(connection);
    if (row === undefined) return;
    row.usedAt = performance.now();
    row.turn = ++this.#turns;
  }

  /** Records the number of bytes that the connection holds. */
  holds(connection: Connection, bytes: number): void {
    const row = this.#rows.get(connection);
    if (row === undefined) return;
    this.#heldBytes += bytes - row.heldBytes;
    row.heldBytes = bytes;
    while (this.#heldBytes > this.#limits.heldBytesMax) this.#endLargest();
  }

  #endLargest(): void {
    let largest: Connection | null = null;
    let most = -1;
    for (const [connection, { heldBytes }] of this.#rows) {
      if (heldBytes <= most) continue;
      largest = connection;
      most = heldBytes;
    }
    if (largest === null) return;
    this.remove(largest);
    largest.evict(`of all connections it held most, ${most} bytes, and all together too much`);
  }
}
