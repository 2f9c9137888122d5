import { clearInterval, setInterval } from 'node:timers';
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { BaristaError } from '../base/errors.js';
import { compareKeys } from '../base/ids.js';
import { isRefused, promised } from '../base/outcome.js';
import { isReservedKey } from '../base/reserved-keys.js';
import type { Cancel, Clock } from '../base/time.js';
import { type Extent, NO_VALUE, type Source, type State, type Stored } from '../client/query/source.js';
import { millisecondsOf } from '../client/session/stamp.js';
import { type KeyEntry, LASTING } from '../kv/core/ports/storage.js';
import { STEP_MS } from '../kv/core/time/time-of-day.js';
import type { ChangeFeed } from '../kv/feed/feed.js';
import type { ChangeFeeds } from '../kv/feed/feeds.js';
import type { KvOperation } from '../kv/machine/kv.js';
import { systemClock } from '../net/system.js';

/** How often the time of day is compared with that of the last reads. */
const TIME_CHECK_MS = 1_000;

interface Watcher {
  readonly prefix: string;
  readonly changed: (keys: Iterable<string> | null) => void;
  /** Null until the next read opens it. */
  feed: ChangeFeed | null;
}

/** A replica's claimed state, which has whole batches only, as the source of its indexes and live queries. */
export class ReplicaSource implements Source {
  readonly #feeds: ChangeFeeds;
  readonly #clock: Clock;
  readonly #watchers = new Set<Watcher>();
  /** The latest time by which a read has hidden expired values. */
  #hiddenUpTo = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(feeds: ChangeFeeds, clock: Clock = systemClock) {
    this.#feeds = feeds;
    this.#clock = clock;
  }

  watch({ prefix }: Extent, changed: Watcher['changed']): Cancel {
    const watcher: Watcher = { prefix, changed, feed: null };
    this.#watchers.add(watcher);
    this.#timer ??= setInterval(() => this.#checkTime(), TIME_CHECK_MS).unref();
    return () => {
      this.#watchers.delete(watcher);
      watcher.feed?.close();
      if (this.#watchers.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
    };
  }

  async read(read: (state: State) => void): Promise<void> {
    // The replica keeps serving between the steps that build an index, and between queries in a loop.
    await yieldTurn();
    for (const watcher of this.#watchers) this.#drain(watcher);
    if (!this.#feeds.core.reader.claimed.isReadable) return;
    const unclaimed: string[] = [];
    const now = this.#clock.now();
    this.#hiddenUpTo = Math.max(this.#checkTime(now), this.#hiddenUpTo);
    read(this.#stateAt(now, unclaimed));
    for (const { prefix, feed } of unclaimed.length === 0 ? [] : this.#watchers) {
      const keys = unclaimed.filter((key) => key.startsWith(prefix));
      if (feed !== null && keys.length > 0) this.#feeds.awaitClaims(feed, keys);
    }
    await promised<void>((done) => this.#feeds.settle(done));
  }

  isTransient(): boolean {
    return false;
  }

  /** Returns the time of day. If it has gone back, hidden values may have reappeared, and no feed reports that. */
  #checkTime(now = this.#clock.now()): number {
    const time = millisecondsOf(this.#feeds.core.timeOfDay(now));
    if (time >= this.#hiddenUpTo - STEP_MS) return time;
    this.#hiddenUpTo = time;
    for (const { changed } of this.#watchers) changed(null);
    return time;
  }

  /** Reports all changes so far. Throws while the replica cannot be read. */
  #drain(watcher: Watcher): void {
    const { prefix, changed, feed } = watcher;
    const next = (from: ChangeFeed) => this.#feeds.next(from, Number.POSITIVE_INFINITY);
    if (feed !== null) {
      try {
        for (let page = next(feed); page !== null; page = next(feed)) changed(page.changes.map(({ key }) => key));
        return;
      } catch {
        // The feed has overflowed, or the replica has reopened its data.
        feed.close();
        watcher.feed = null;
      }
    }
    watcher.feed = this.#feeds.follow({
      prefixes: [prefix],
      cursor: null,
      keysOnly: true,
      onChange: () => changed([]),
    });
    next(watcher.feed);
    changed(null);
  }

  /** It adds the keys that it reads to `unclaimed` if a claim may change them. */
  #stateAt(now: number, unclaimed: string[]): State {
    const { claimed } = this.#feeds.core.reader;
    const storedOf = (key: string, entry: KeyEntry<KvOperation>): Stored | null => {
      if (isReservedKey(key)) return null;
      if (entry === LASTING) return { key, value: NO_VALUE, isPending: false, expiresAt: null, changedAt: 0 };
      if (claimed.hasUnclaimed(key, entry)) unclaimed.push(key);
      const found = claimed.read(key, entry, now);
      if (found === null) return null;
      if (isRefused(found)) throw BaristaError.of(found.code, found.message);
      const { value, expiresAt, stamp } = found;
      return { key, value, isPending: false, expiresAt, changedAt: stamp.acceptTime };
    };
    return {
      // Values expire by the time of day, which the machine's clock may not show.
      now: claimed.utc(now) ?? now,
      lacks: () => null,
      gather: (items, read) => items.map(read),
      getMany: (keys) => keys.flatMap((key) => storedOf(key, claimed.entryOf(key)) ?? []),
      scan: (_, { from, before }, reverse, limit, keysOnly) => {
        const all: Stored[] = [];
        const visit = (key: string, entry: KeyEntry<KvOperation>): boolean => {
          const isInside = reverse ? compareKeys(key, from) >= 0 : before === null || compareKeys(key, before) < 0;
          if (!isInside || all.length >= limit) return false;
          const stored = storedOf(key, entry);
          if (stored !== null) all.push(stored);
          return true;
        };
        claimed.walkRange(from, before, reverse, visit, keysOnly);
        return all;
      },
    };
  }
}
