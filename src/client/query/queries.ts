import { type BaristaError, toBaristaError } from '../../base/errors.js';
import type { Cancel } from '../../base/time.js';
import type { Extent, Source, State } from './source.js';
import { type Ordering, Table } from './table.js';

/** The longest pause before a failed table is read again, and the longest timer, since timers stop during sleep. */
const RECHECK_MS = 5_000;

/** The most passes that `flush` runs between two microtasks. Writes in a loop then share one pass. */
const FLUSHES_MAX = 8;

/** A query that waits for results. */
export interface Subscriber {
  readonly table: Table;
  /** Computes the result from the table, without effects. Returns the function that delivers it, if it is due. */
  read(state: State): (() => void) | undefined;
  fail(error: BaristaError): void;
}

type Delivery = readonly [Subscriber, (() => void) | undefined];

let instances = 0;

/**
 * The tables of a device or replica. Each pass brings all of them to one state, and then updates the subscribers in one
 * turn, so that their results agree. It visits only the tables that have changed.
 */
export class Queries {
  readonly id = ++instances;
  /** The declared indexes, by prefix and name, with the parts of their declaration. */
  readonly indexes = new Map<string, readonly [Table, ...unknown[]]>();
  readonly source: Source;
  /** Creates the table of an index. */
  readonly indexOf: (extent: Extent, ordering: Ordering) => Table;
  /** The tables in use, with the end of their watch. */
  readonly #tables = new Map<Table, { readonly stop: Cancel; readonly subscribers: Set<Subscriber> }>();
  /** Each has the number of its subscription, in whose order results are delivered. */
  readonly #subscribers = new Map<Subscriber, number>();
  #subscriptions = 0;
  /** The tables that have changed since they were read, and those whose results have yet to be delivered. */
  readonly #changed = new Set<Table>();
  readonly #undelivered = new Set<Table>();
  /** No entry of any table expires before this time. */
  #expiresAt = Number.POSITIVE_INFINITY;
  /** The tables that were last found with an error. */
  readonly #failed = new Set<Table>();
  /** The results of the latest read, until they are delivered, and the time of its state. */
  #deliveries: readonly Delivery[] = [];
  #now = 0;
  #isDelivering = false;
  #flushes = 0;
  #isDue = false;
  #isRunning = false;
  #retriedAt = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #closed: BaristaError | null = null;

  constructor(source: Source, indexOf: Queries['indexOf'] = (extent, ordering) => new Table(extent, ordering)) {
    this.source = source;
    this.indexOf = indexOf;
  }

  /** Updates a subscriber from a state that is read after this call. With `owns`, its table is dropped with it. */
  subscribe(subscriber: Subscriber, owns: boolean): Cancel {
    const { table } = subscriber;
    if (this.#closed === null && !this.#tables.has(table)) {
      const changed = (keys: Iterable<string> | null): void => {
        table.changed(keys);
        this.#schedule(table);
      };
      this.#tables.set(table, { stop: this.source.watch(table.extent, changed), subscribers: new Set() });
    }
    if (table.error !== null) table.reload();
    this.#tables.get(table)?.subscribers.add(subscriber);
    this.#subscribers.set(subscriber, ++this.#subscriptions);
    this.#schedule(table);
    return () => {
      this.#subscribers.delete(subscriber);
      this.#tables.get(table)?.subscribers.delete(subscriber);
      if (this.#subscribers.size === 0) clearTimeout(this.#timer);
      if (!owns) return;
      this.#tables.get(table)?.stop();
      for (const tables of [this.#tables, this.#changed, this.#undelivered, this.#failed]) tables.delete(table);
    };
  }

  /** Ends all queries with the error. */
  close(error: BaristaError): void {
    this.#closed ??= error;
    for (const { stop } of this.#tables.values()) stop();
    this.wake();
  }

  /** Starts a pass over all tables soon. */
  wake(): void {
    for (const table of this.#tables.keys()) this.#changed.add(table);
    this.#schedule(null);
  }

  #schedule(changed: Table | null): void {
    if (changed !== null) this.#changed.add(changed);
    this.#isDue = true;
    if (this.#isRunning) return;
    this.#isRunning = true;
    queueMicrotask(async () => {
      while (this.#isDue) await this.#pass();
      this.#isRunning = false;
    });
  }

  /** Delivers the results that are due before it returns, if their data is in memory. */
  flush(): void {
    if (!this.#isDue || this.#isDelivering || this.#subscribers.size === 0 || this.#flushes === FLUSHES_MAX) return;
    if (this.#flushes++ === 0)
      queueMicrotask(() => {
        this.#flushes = 0;
      });
    this.source.readNow?.((state) => this.#read(state));
    this.#deliver();
  }

  async #pass(): Promise<void> {
    [this.#isDue, this.#now] = [false, 0];
    if (Math.abs(Date.now() - this.#retriedAt) > RECHECK_MS / 2) {
      this.#retriedAt = Date.now();
      for (const table of this.#failed) {
        if (table.error === null || this.#tables.get(table)?.subscribers.size === 0) continue;
        table.reload();
        this.#changed.add(table);
      }
    }
    try {
      if (this.#closed !== null) throw this.#closed;
      await this.source.read((state) => this.#read(state));
    } catch (thrown) {
      const error = toBaristaError(thrown);
      for (const table of this.#tables.keys()) {
        table.clear(error);
        this.#failed.add(table);
      }
      this.#deliveries = Array.from(this.#subscribers.keys(), (subscriber) => [
        subscriber,
        () => subscriber.fail(error),
      ]);
    }
    this.#deliver();
  }

  #read(state: State): void {
    const hasExpired = this.#expiresAt <= state.now;
    const tables = [...(hasExpired ? this.#tables.keys() : new Set([...this.#undelivered, ...this.#changed]))];
    for (const step of state.gather(tables, (table) => table.read(state))) step();
    const subscribers = tables
      .flatMap((table) => [...(this.#tables.get(table)?.subscribers ?? [])])
      .sort((a, b) => Number(this.#subscribers.get(a)) - Number(this.#subscribers.get(b)));
    const deliveries = state.gather(subscribers, (it): Delivery => [it, it.read(state)]);
    this.#changed.clear();
    if (hasExpired) this.#expiresAt = Number.POSITIVE_INFINITY;
    for (const table of tables) {
      this.#expiresAt = Math.min(this.#expiresAt, table.expiresAt);
      this.#undelivered.add(table);
      if (table.error === null) this.#failed.delete(table);
      else this.#failed.add(table);
    }
    // The results of a table that reloads would lag behind the others.
    this.#deliveries = tables.some((table) => table.isLoading && table.wasLoaded) ? [] : deliveries;
    [this.#now, this.#isDue] = [state.now, false];
    // Only after a read: without a state, the source reports when there is one again.
    for (const table of tables) if (table.hasStep) this.#schedule(table);
  }

  #deliver(): void {
    const [deliveries, closed, now] = [this.#deliveries, this.#closed, this.#now];
    [this.#deliveries, this.#isDelivering] = [[], true];
    // Without deliveries, they may have been withheld.
    if (deliveries.length > 0) this.#undelivered.clear();
    for (const [subscriber, deliver] of deliveries) {
      if (!this.#subscribers.has(subscriber)) continue;
      try {
        if (closed === null) deliver?.();
        else if (this.#subscribers.delete(subscriber)) subscriber.fail(closed);
      } catch (thrown) {
        // The program's own error is uncaught, as from any listener, but does not keep others from their results.
        queueMicrotask(() => {
          throw thrown;
        });
      }
    }
    this.#isDelivering = false;
    clearTimeout(this.#timer);
    const next = this.#expiresAt;
    if (this.#subscribers.size === 0 || (next === Number.POSITIVE_INFINITY && this.#failed.size === 0)) return;
    this.#timer = setTimeout(() => this.wake(), Math.min(next - now, RECHECK_MS));
  }
}
