import { DESCRIPTORS, type Evictable, NO_DESCRIPTORS } from './descriptors.js';

/** A connection, as seen by its listener. */
export interface TableEntry {
  /** True if no call is in flight. */
  readonly isIdle: boolean;
  /** Closes the connection. `why` is logged. */
  evict(why: string): void;
}

interface Row {
  /** When the connection was last used, on the clock of `performance.now()`. */
  usedAt: number;
  /** A counter that orders connections by their last use. */
  turn: number;
  heldBytes: number;
}

interface TableLimits {
  readonly connectionsMax: number;
  /** The limit on partial frames and unsent replies, summed over all connections. */
  readonly heldBytesMax: number;
  /** How long a connection must be idle before it can be evicted. */
  readonly idleMsMin: number;
}

/** The load of all connections together. */
export interface Load {
  readonly connections: number;
  readonly heldBytes: number;
}

/**
 * Limits the number and total memory of a listener's connections. At the connection limit, the longest idle one is
 * evicted, so that abandoned connections cannot lock out new ones. At the memory limit, the largest one is closed.
 */
export class ConnectionTable<Connection extends TableEntry> implements Evictable {
  readonly #limits: TableLimits;
  /** Unordered: maintaining the order would cost each call more than its decoding, and it matters only for eviction. */
  readonly #rows = new Map<Connection, Row>();
  #turns = 0;
  #heldBytes = 0;

  constructor(limits: TableLimits) {
    this.#limits = limits;
  }

  get load(): Load {
    return { connections: this.#rows.size, heldBytes: this.#heldBytes };
  }

  /** True if the connections use more than half of the memory limit. */
  get isHalfFull(): boolean {
    return this.#heldBytes > this.#limits.heldBytesMax / 2;
  }

  /** True if the limit of connections is reached, and none may be evicted. */
  get isFull(): boolean {
    return this.#rows.size >= this.#limits.connectionsMax && this.#longestIdle() === null;
  }

  /** The connections, least recently used first. */
  connections(): readonly Connection[] {
    return [...this.#rows].sort(([, a], [, b]) => a.turn - b.turn).map(([connection]) => connection);
  }

  /** Makes room for one more connection. Returns the reason if that is impossible, and null otherwise. */
  makeRoom(): string | null {
    const { connectionsMax } = this.#limits;
    if (this.#rows.size >= connectionsMax) this.evictIdle();
    if (this.#rows.size >= connectionsMax) return `the limit of ${connectionsMax} connections is reached`;
    return DESCRIPTORS.grant('client') ? null : NO_DESCRIPTORS;
  }

  idleSince(): number | null {
    return this.#longestIdle()?.[1].usedAt ?? null;
  }

  evictIdle(): void {
    const [connection] = this.#longestIdle() ?? [];
    if (connection === undefined) return;
    this.remove(connection);
    connection.evict('evicted the longest idle connection to make room for a new one');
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

  /** Records that the connection delivered a complete frame. */
  used(connection: Connection): void {
    const row = this.#rows.get(connection);
    if (row === undefined) return;
    row.usedAt = performance.now();
    row.turn = ++this.#turns;
  }

  /** Records the number of bytes that the connection buffers. */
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
    largest.evict(`connection buffers exceeded the memory limit, and this one was the largest (${most} bytes)`);
  }
}
