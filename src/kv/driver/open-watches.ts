import type { ClientId } from '../../base/ids.js';
import { LruCache } from '../../base/lru-cache.js';
import type { WatchRequest } from '../core/messages/watch.js';

/** The memory of all records, and of one without its prefix, in bytes. */
const BYTES_MAX = 4 * 1024 * 1024;
const RECORD_BYTES = 256;

/** What a replica knows of a watch besides its cursor. */
export interface OpenWatch {
  readonly prefix: string;
  /** True once a value under the prefix has changed without a write that the watch could report. */
  hasMissed: boolean;
}

/** Remembers watches by name, so that one which is between two requests during a repair fails too. */
export class OpenWatches {
  readonly #named = new LruCache<ClientId, OpenWatch>(BYTES_MAX);

  /** Returns the record of the request's watch. A watch that has delivered nothing yet has missed nothing. */
  of({ name, prefix, from }: WatchRequest): OpenWatch {
    const continues = from.kind === 'cursor' && (from.cursor.told.size > 0 || from.cursor.store !== null);
    const known = name !== null && continues ? this.#named.get(name) : undefined;
    if (known?.prefix === prefix) return known;
    const watch = { prefix, hasMissed: false };
    if (name !== null) this.#named.set(name, watch, RECORD_BYTES + prefix.length);
    return watch;
  }

  /** Marks the watches of the keys, or all if `keys` is null. `waiting` includes those without a name. */
  missed(keys: readonly string[] | null, waiting: readonly OpenWatch[]): void {
    const named = Array.from(this.#named.keys(), (name) => this.#named.peek(name) as OpenWatch);
    for (const watch of [...named, ...waiting])
      watch.hasMissed ||= keys === null || keys.some((key) => key.startsWith(watch.prefix));
  }
}
