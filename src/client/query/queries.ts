import { type BaristaError, toBaristaError } from '../../base/errors.js';
import type { Cancel } from '../../base/time.js';
import type { Source } from './source.js';
import type { Table } from './table.js';

/** The longest pause before a failed table is read again, and the longest timer, since timers stop during sleep. */
const RECHECK_MS = 5_000;

/** A query that waits for results. */
export interface Subscriber {
  readonly table: Table;
  /** The table's version in the last `update`. */
  version?: number | null;
  /** Receives the table's error, or null to compute the result from the table. */
  update(error: BaristaError | null): void;
}

let instances = 0;

/**
 * The tables of a device or replica. Each pass brings all of them to one state, and then updates the subscribers in one
 * turn, so that their results agree.
 */
export class Queries {
  readonly id = ++instances;
  /** The declared indexes, by prefix and name, with the codec and function of their declaration. */
  readonly indexes = new Map<string, readonly [Table, unknown, unknown]>();
  readonly #source: Source;
  /** The tables in use, with the end of their watch. */
  readonly #tables = new Map<Table, Cancel>();
  readonly #subscribers = new Set<Subscriber>();
  #isDue = false;
  #isRunning = false;
  #retriedAt = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #closed: BaristaError | null = null;

  constructor(source: Source) {
    this.#source = source;
  }

  /** Updates a subscriber from a state that is read after this call. With `owns`, its table is dropped with it. */
  subscribe(subscriber: Subscriber, owns: boolean): Cancel {
    const { table } = subscriber;
    if (this.#closed === null && !this.#tables.has(table)) {
      const changed = (keys: Iterable<string> | null): void => {
        table.changed(keys);
        this.wake();
      };
      this.#tables.set(table, this.#source.watch(table.extent.prefix, changed));
    }
    if (table.error !== null) table.reload();
    this.#subscribers.add(subscriber);
    this.wake();
    return () => {
      this.#subscribers.delete(subscriber);
      if (this.#subscribers.size === 0) clearTimeout(this.#timer);
      if (!owns) return;
      this.#tables.get(table)?.();
      this.#tables.delete(table);
    };
  }

  /** Ends all queries with the error. */
  close(error: BaristaError): void {
    this.#closed ??= error;
    this.wake();
  }

  /** Starts a pass soon. */
  wake(): void {
    this.#isDue = true;
    if (this.#isRunning) return;
    this.#isRunning = true;
    queueMicrotask(async () => {
      while (this.#isDue) await this.#pass();
      this.#isRunning = false;
    });
  }

  async #pass(): Promise<void> {
    this.#isDue = false;
    let served: Subscriber[] = [];
    let now = 0;
    if (Math.abs(Date.now() - this.#retriedAt) > RECHECK_MS / 2) {
      this.#retriedAt = Date.now();
      for (const { table } of this.#subscribers) if (table.error !== null) table.reload();
    }
    try {
      if (this.#closed !== null) throw this.#closed;
      await this.#source.read((state) => {
        const steps = Array.from(this.#tables.keys(), (table) => table.read(state));
        [served, now, this.#isDue] = [[...this.#subscribers], state.now, false];
        for (const step of steps) step();
      });
    } catch (thrown) {
      served = [...this.#subscribers];
      for (const table of this.#tables.keys()) table.clear(toBaristaError(thrown));
    }
    const closed = this.#closed;
    const tables = [...this.#tables.keys()];
    const loading = tables.filter((table) => table.isLoading);
    // Without a state, the source reports when there is one again.
    if (loading.length > 0 && now > 0) this.wake();
    // The results of a table that reloads would lag behind the others.
    if (loading.some((table) => table.wasLoaded)) return;
    for (const subscriber of served) {
      const { isLoading, version, error } = subscriber.table;
      if (!this.#subscribers.has(subscriber)) continue;
      if (closed !== null) this.#subscribers.delete(subscriber);
      else if (isLoading || (error === null ? subscriber.version === version : this.#source.isTransient(error)))
        continue;
      subscriber.version = error === null ? version : null;
      try {
        subscriber.update(closed ?? error);
      } catch (thrown) {
        // The program's own error is uncaught, as from any listener, but does not keep others from their results.
        queueMicrotask(() => {
          throw thrown;
        });
      }
    }
    clearTimeout(this.#timer);
    const next = tables.reduce((at, { expiring }) => Math.min(at, expiring[0]?.expiresAt ?? at), now + RECHECK_MS);
    if (this.#subscribers.size === 0 || tables.every(({ error, expiring }) => !error && !expiring[0])) return;
    this.#timer = setTimeout(() => this.wake(), next - now);
  }
}
