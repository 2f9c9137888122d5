import type { ByteReader, ByteWriter } from '../../base/byte-codec.js';

/** The log indexes that a result cache keeps for each client. */
export interface CachedClient {
  /** The last entry that executed a request of the client. */
  executed: number;
  /** The client may have been evicted before. The results that it lost then are from this entry or earlier ones. */
  forgotten: number;
}

/**
 * Distinguishes a new client from an evicted one, without storing the names of evicted clients. A request names an index,
 * `since`, that was committed before its first attempt, so only a later entry can have executed it. If no result of a
 * later entry was evicted, a request without a cached result has not been executed.
 *
 * Only a leader consults this, before it proposes a request. It never affects how an entry is applied, so members of
 * earlier releases reach the same state without it.
 */
export class Evictions {
  /** The last entry that executed a request of an evicted client. */
  #upTo = 0;

  /** The indexes of a client that enters the cache. */
  admit(): CachedClient {
    return { executed: 0, forgotten: this.#upTo };
  }

  evict({ executed }: CachedClient): void {
    this.#upTo = Math.max(this.#upTo, executed);
  }

  /** True if a result from after `since` may have been evicted. `client` is undefined if it is not in the cache. */
  mayHaveForgotten(client: CachedClient | undefined, since: number): boolean {
    return (client?.forgotten ?? this.#upTo) > since;
  }

  /** Write this at the end of a snapshot, where earlier releases ignore it. */
  write(writer: ByteWriter, clients: Iterable<CachedClient>): void {
    writer.number(this.#upTo);
    for (const { executed, forgotten } of clients) {
      writer.number(executed);
      writer.number(forgotten);
    }
  }

  /** A snapshot of release 0.3.0 or earlier has ended here. Its `index` then bounds what is unknown. */
  restore(reader: ByteReader, clients: Iterable<CachedClient>, index: number, mayHaveEvicted: boolean): void {
    const isStored = reader.remaining > 0;
    const bound = mayHaveEvicted ? index : 0;
    this.#upTo = isStored ? reader.number() : bound;
    for (const client of clients) {
      client.executed = isStored ? reader.number() : index;
      client.forgotten = isStored ? reader.number() : bound;
    }
  }
}
