import { pickOf, type Random } from '../../../src/base/random.js';
import { cursorBehind, START, type WatchCursor } from '../../../src/kv/core/messages/watch.js';
import type { KvReplica } from '../../kv/core/replicas.js';

/** The most requests with which a cache must catch up. */
const REQUESTS_MAX = 1_000;

interface Cache {
  readonly prefix: string;
  /** It is online in one of this many steps. */
  readonly rarity: number;
  readonly values: Map<string, { readonly text: string; readonly expires: number }>;
  cursor: WatchCursor;
}

/** Caches that watches keep up to date. They move between replicas, stop after any change, and stay away for long. */
export class WatchedCaches {
  readonly #random: Random;
  readonly #caches: readonly Cache[];
  /** The changes that resumed watches received from compacted data. */
  compacted = 0;
  /** The number of ERR_FOLDED replies. */
  restarts = 0;

  constructor(random: Random, prefixes: readonly string[]) {
    this.#random = random;
    this.#caches = [...prefixes, ...prefixes].map((prefix) => {
      return { prefix, rarity: pickOf([2, 10, 40], random), values: new Map(), cursor: START };
    });
  }

  step(replica: KvReplica, now: number): void {
    for (const cache of this.#caches) {
      if (this.#random.below(cache.rarity) > 0) continue;
      for (let left = 1 + this.#random.below(6); left > 0; left--) this.#ask(cache, replica, now);
    }
  }

  /** Once the cluster is quiet, each cache must catch up, and then equal the store. Returns what is wrong, or null. */
  judge(replica: KvReplica, now: number, recreated: ReadonlyMap<string, string | null>): string | null {
    const entries = [...replica.reader.entries(null, now)];
    for (const cache of this.#caches) {
      const { prefix, values } = cache;
      for (let left = REQUESTS_MAX; !this.#ask(cache, replica, now); left--) {
        if (left === 0) return `the watch of "${prefix}" does not end at ${cache.cursor.target}`;
      }
      // The bug `watch-after-repair`: the watch has reported a write and its delete, and a replica that had dropped the
      // tombstone then brings that write back. The cache may keep the value that the delete left, but no other.
      const isUnaware = (key: string): boolean => recreated.get(key) === (values.get(key)?.text ?? null);
      const stored = entries.filter(({ key }) => key.startsWith(prefix) && !isUnaware(key));
      const expected = stored.map(({ key, value }) => `${key}=${Buffer.from(value)}`).sort();
      const present = [...values].filter(([key, { expires }]) => expires > replica.reading(now) && !isUnaware(key));
      const cached = present.map(([key, { text }]) => `${key}=${text}`).sort();
      if (cached.join() !== expected.join()) return `the cache of "${prefix}" has ${cached}, not ${expected}`;
    }
    return null;
  }

  /** True if the cache is up to date. */
  #ask(cache: Cache, replica: KvReplica, now: number): boolean {
    const { prefix, values, cursor } = cache;
    const changesMax = 1 + this.#random.below(4);
    const request = { prefix, from: { kind: 'cursor', cursor }, needs: null, changesMax, budgetMs: 0, name: null };
    const reply = replica.reader.watch(request, now);
    if (reply.kind === 'refused') {
      if (reply.code !== 'ERR_FOLDED') throw new Error(reply.message);
      this.restarts += 1;
      values.clear();
      cache.cursor = START;
    }
    if (reply.kind !== 'changes') return false;
    for (const [i, change] of reply.changes.entries()) {
      const { key, value, expires = Number.POSITIVE_INFINITY } = change;
      if (value === null) values.delete(key);
      else values.set(key, { text: `${Buffer.from(value)}`, expires });
      if (reply.cursor.store !== null && cursor.told.highestTime() > 0) this.compacted += 1;
      cache.cursor = cursorBehind(cache.cursor, reply.cursor, change, reply.changes[i + 1]);
      if (this.#random.below(4) === 0) return false;
    }
    cache.cursor = reply.cursor;
    return reply.changes.length === 0 && !reply.more;
  }
}
