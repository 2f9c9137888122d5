import type { Clock, Timers } from '../../../base/time.js';
import { isUnder } from '../../protocol/values.js';
import type { Keys } from './keys.js';
import type { Entry, Ledger } from './ledger.js';

/** Keeps the content that servers have within a limit, and evicts that of keys which the device no longer holds. */
export class Cache {
  readonly bytesMax: number;
  readonly #ledger: Ledger;
  readonly #keys: Keys;
  readonly #clock: Clock;
  readonly #timers: Timers;
  /** The entries that may be evicted, the least recently read first, and their total size. */
  readonly #evictable = new Map<string, Entry>();
  #bytes = 0;
  /** The entries whose keys may no longer be readable. */
  readonly #unchecked = new Set<string>();
  #readable = '';
  #isDue = false;

  constructor(ledger: Ledger, keys: Keys, parts: { clock: Clock; timers: Timers; cacheBytes: number }) {
    this.#ledger = ledger;
    this.#keys = keys;
    this.#clock = parts.clock;
    this.#timers = parts.timers;
    this.bytesMax = parts.cacheBytes;
    ledger.subscribe((before, after) => this.#index((after ?? before)?.id ?? ''));
    keys.subscribe((event) => {
      if (event.kind !== 'changed') return;
      const readable = JSON.stringify(keys.readable);
      if (readable !== this.#readable) for (const id of this.#evictable.keys()) this.#unchecked.add(id);
      this.#readable = readable;
      const changed = event.keys === null ? ledger.entries.values() : [...event.keys].flatMap((it) => ledger.onKey(it));
      for (const { id } of changed) this.#index(id);
      this.#trimSoon();
    });
  }

  #index(id: string): void {
    const known = this.#evictable.get(id);
    const entry = this.#ledger.entries.get(id);
    const isEvictable = entry !== undefined && this.#isEvictable(entry);
    this.#bytes += (isEvictable ? entry.size : 0) - (known?.size ?? 0);
    if (!isEvictable || known?.at !== entry.at) this.#evictable.delete(id);
    if (!isEvictable) return;
    this.#evictable.set(id, entry);
    if (known === undefined) this.#unchecked.add(id);
    this.#trimSoon();
  }

  #isEvictable(entry: Entry): boolean {
    if (entry.isQueued || entry.isEvicted === true || this.#ledger.isPinned(entry)) return false;
    if (entry.stage === undefined) return true;
    // The user may still retry a write that has lost, and a restored server gets a pending one again.
    const { isPending, problem } = this.#keys.reference(entry.key, entry.hash);
    return entry.isReplicated === true && !isPending && problem === null;
  }

  #trimSoon(): void {
    if (this.#isDue || (this.#bytes <= this.bytesMax && this.#unchecked.size === 0)) return;
    this.#isDue = true;
    this.#timers.soon(() => {
      const { readable } = this.#keys;
      for (const id of this.#unchecked) {
        const entry = this.#evictable.get(id);
        if (entry !== undefined && !isUnder(readable, entry.key)) this.#ledger.evict(entry, this.#clock.now());
      }
      this.#unchecked.clear();
      for (const entry of this.#evictable.values()) {
        if (this.#bytes <= this.bytesMax) break;
        this.#ledger.evict(entry, this.#clock.now());
      }
      this.#isDue = false;
    });
  }
}
