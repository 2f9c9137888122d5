import { BATCH_BYTES_MAX, BATCH_PARTS_MAX } from '../base/limits.js';
import type { BatchPart, Session } from '../client/library.js';
import type { Entry } from './entry.js';

/** The maximum number of batches in flight. Each takes up to 1 MiB. */
const BATCHES_MAX = 8;

/** The maximum overhead of an operation, in bytes. */
const OPERATION_BYTES = 32;

/** The entries of one batch, and the file position after the last of them. */
interface Group<Position> {
  readonly parts: Map<string, BatchPart<Uint8Array>>;
  bytes: number;
  position: Position;
  isWritten: boolean;
}

/** Writes entries in pipelined atomic batches. Entries with the same key take effect in order. */
export class EntryWriter<Position> {
  readonly #session: Session<Uint8Array>;
  readonly #ifAbsent: boolean;
  /** The groups in file order, each kept until it and all earlier ones are written. */
  readonly #groups: Group<Position>[] = [];
  /** The last group, if it was not sent yet. */
  #filling: Group<Position> | null = null;
  readonly #inFlight = new Set<Promise<void>>();
  #failure: { readonly thrown: unknown } | null = null;
  /** The position before which every entry was written or had expired. */
  #written: Position;

  constructor(session: Session<Uint8Array>, ifAbsent: boolean, begin: Position) {
    this.#session = session;
    this.#ifAbsent = ifAbsent;
    this.#written = begin;
  }

  get written(): Position {
    return this.#written;
  }

  /**
   * Adds an entry. `position` is the position after it. Returns a promise only if it must wait; that promise rejects with
   * the error of an earlier entry.
   */
  add(entry: Entry, ttlMs: number | null, position: Position): Promise<void> | null {
    const { key, value } = entry;
    const group = this.#groupFor(position);
    const bytes = Buffer.byteLength(key) + value.length + OPERATION_BYTES;
    if (group.parts.size >= BATCH_PARTS_MAX || (group.parts.size > 0 && group.bytes + bytes > BATCH_BYTES_MAX)) {
      return this.#send(group).then(() => this.add(entry, ttlMs, position) ?? undefined);
    }
    // Concurrent requests may take effect in any order.
    if (this.#groups.some((other) => other !== group && other.parts.has(key))) {
      return this.#settled().then(() => this.add(entry, ttlMs, position) ?? undefined);
    }
    group.position = position;
    if (this.#ifAbsent && group.parts.has(key)) return null;
    const kind = this.#ifAbsent ? 'putIfAbsent' : 'put';
    group.parts.set(key, { key, kind, value, ...(ttlMs === null ? {} : { ttlMs }) });
    group.bytes += bytes;
    return null;
  }

  /** Skips an entry. */
  skip(position: Position): void {
    this.#groupFor(position).position = position;
  }

  /** Resolves when all entries are written. Rejects with the first error. */
  async end(): Promise<void> {
    if (this.#filling !== null) await this.#send(this.#filling);
    await this.#settled();
  }

  #groupFor(position: Position): Group<Position> {
    if (this.#filling !== null) return this.#filling;
    this.#filling = { parts: new Map(), bytes: 0, position, isWritten: false };
    this.#groups.push(this.#filling);
    return this.#filling;
  }

  async #send(group: Group<Position>): Promise<void> {
    if (this.#failure !== null) throw this.#failure.thrown;
    this.#filling = null;
    const write: Promise<void> = this.#write([...group.parts.values()])
      .then(() => {
        group.isWritten = true;
        while (this.#groups[0]?.isWritten === true) this.#written = (this.#groups.shift() as Group<Position>).position;
      })
      .catch((thrown: unknown) => {
        this.#failure ??= { thrown };
      })
      .finally(() => this.#inFlight.delete(write));
    this.#inFlight.add(write);
    if (this.#inFlight.size >= BATCHES_MAX) await Promise.race(this.#inFlight);
  }

  async #write(parts: readonly BatchPart<Uint8Array>[]): Promise<void> {
    const [only] = parts;
    if (only === undefined) return;
    // The largest values do not fit into a batch.
    if (parts.length > 1) await this.#session.batch(parts);
    else {
      const { key, ...operation } = only;
      await this.#session.write(key, operation);
    }
  }

  async #settled(): Promise<void> {
    await Promise.all(this.#inFlight);
    if (this.#failure !== null) throw this.#failure.thrown;
  }
}
