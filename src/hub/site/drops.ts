import { bytesOf } from '../../base/byte-codec.js';
import { compareKeys } from '../../base/ids.js';
import { HUB_KEYS } from '../../base/reserved-keys.js';
import { PREFIXES_PER_SITE_MAX } from '../limits.js';
import type { LocalStore } from './local-store.js';

/*
 * A drop is a delete whose client ID says so. The ID stays with the write through every sync, compaction and recovery,
 * also at replicas of earlier releases.
 */

const RANGES_KEY = `${HUB_KEYS}dropped`;

/** The beginning of the client ID of a drop. It has the length of the prefix, which may be too long for an ID. */
export function dropClientOf(prefix: string): string {
  return `drop.${prefix.length}.`;
}

/** The prefix under which a delete has dropped its key; null if it is an ordinary delete. */
export function droppedPrefixOf({ client, key }: { readonly client: string; readonly key: string }): string | null {
  const length = /^drop\.(\d+)\./.exec(client)?.[1];
  return length === undefined ? null : key.slice(0, Number(length));
}

/**
 * The last dropped key under each prefix. A replica keeps a limited number of tombstones, and a hub that is restored from
 * a backup may need the deletes of more. Within these ranges, a key that is gone without a trace counts as dropped.
 */
export class DroppedRanges {
  readonly #store: LocalStore;
  #read: Map<string, string> | null = null;
  #isChanged = false;

  constructor(store: LocalStore) {
    this.#store = store;
  }

  includes(key: string): boolean {
    return [...this.#ends].some(([prefix, end]) => key.startsWith(prefix) && compareKeys(key, end) <= 0);
  }

  extend(prefix: string, key: string): void {
    if (compareKeys(key, this.#ends.get(prefix) ?? '') <= 0) return;
    this.#ends.delete(prefix);
    this.#ends.set(prefix, key);
    this.#isChanged = true;
  }

  /** Stores the ranges that were extended last. A restricted replica may not write the record. */
  save(): void {
    const { core } = this.#store;
    if (!this.#isChanged || !core.exchange.mayMerge || core.incarnation.hasLeft) return;
    const value = bytesOf(JSON.stringify([...this.#ends].slice(-PREFIXES_PER_SITE_MAX)));
    try {
      this.#store.write([{ key: RANGES_KEY, operation: { kind: 'put', value } }]);
    } catch {
      // A replica that accepts no writes must still send. The next drop extends the ranges over these keys.
    }
  }

  get #ends(): Map<string, string> {
    this.#read ??= new Map(JSON.parse(this.#store.text(RANGES_KEY) ?? '[]'));
    return this.#read;
  }
}
