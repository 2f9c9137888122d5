import { BaristaError } from '../../base/errors.js';
import { hashText } from '../../base/hash.js';
import type { Done } from '../../base/outcome.js';
import { PrefixIndex } from '../../base/prefix-index.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import type { Replica } from '../core/replica/replica.js';
import type { KvOperation } from '../machine/kv.js';
import { ChangeFeed, type FeedRequest, type RecentChanges } from './feed.js';

/** The number of recently changed keys that are remembered for followers that reconnect. */
const RECENT_KEYS_MAX = 16_384;
/** The most followers that are woken in one turn of the event loop. */
const WOKEN_MAX = 128;

type Core = Replica<KvOperation, Uint8Array>;

interface FeedsParts {
  readonly clock: Clock;
  readonly timers: Timers;
  /** The error while nothing can be read; null if reads are possible. */
  readonly outage: () => BaristaError | null;
  readonly settle: (done: Done<void>) => void;
}

/** The feeds of a replica. A change wakes only the feeds of its key's prefixes, and an idle feed costs no time. */
export class ChangeFeeds {
  /** The replica's current core. Feeds fail when it is replaced. */
  core: Core;
  /** Calls `done` once the replica's own writes so far are durable. */
  readonly settle: (done: Done<void>) => void;
  readonly #parts: FeedsParts;
  readonly #all = new Set<ChangeFeed>();
  readonly #byPrefix = new PrefixIndex<ChangeFeed>();
  readonly #due = new Set<ChangeFeed>();
  readonly #awaitingClaims = new Set<ChangeFeed>();
  /** Null until the first feed, so that a replica without followers pays nothing. */
  #recent: RecentKeys | null = null;
  #runs = 0;
  #claims = 0;
  #isQuiet = false;
  #isWaking = false;
  #cancel: Cancel | null = null;

  constructor(core: Core, parts: FeedsParts) {
    this.core = core;
    this.#parts = parts;
    this.settle = parts.settle;
  }

  /** Opens a feed. The caller checks the cursor first (`ClaimedState.coverageOf`), and closes the feed. */
  follow(request: FeedRequest): ChangeFeed {
    const outage = this.#parts.outage();
    if (outage !== null) throw outage;
    const { core } = this;
    if (this.#recent === null) {
      this.#recent = new RecentKeys(hashText(`${core.origin} ${core.life} ${this.#parts.clock.now()} ${++this.#runs}`));
      core.reader.observe((key) => this.#changing(key));
    }
    const prefixes = request.wakePrefix === undefined ? request.prefixes : [...request.prefixes, request.wakePrefix];
    const feed: ChangeFeed = new ChangeFeed(request, core.reader.claimed, this.#recent, () =>
      this.#remove(feed, prefixes),
    );
    this.#all.add(feed);
    for (const prefix of prefixes) this.#byPrefix.add(prefix, feed);
    return feed;
  }

  /** The feed's next page, as `ChangeFeed.next` returns it. */
  next(feed: ChangeFeed, bytesMax: number): ReturnType<ChangeFeed['next']> {
    const outage = this.#parts.outage();
    if (outage !== null) throw outage;
    const page = feed.next(bytesMax, this.#parts.clock.now());
    if (feed.awaitsClaims) this.#awaitingClaims.add(feed);
    else this.#awaitingClaims.delete(feed);
    return page;
  }

  /** Has the feed report these keys after the next claim. It is for a follower that reads values itself. */
  awaitClaims(feed: ChangeFeed, keys: readonly string[]): void {
    for (const key of keys) feed.unclaimed(key);
    this.#awaitingClaims.add(feed);
  }

  /** Runs a step that changes no value, such as compaction, without waking feeds. */
  quietly<T>(step: () => T): T {
    // With a logical clock, followers learn of an expiry only from its compaction.
    this.#isQuiet = this.core.terms.clock === 'hybrid';
    try {
      return step();
    } finally {
      this.#isQuiet = false;
    }
  }

  /** Wakes the feeds that may have a page. */
  changed(): void {
    if (this.#awaitingClaims.size > 0) {
      const { claims, isReadable } = this.core.reader.claimed;
      if (isReadable && claims !== this.#claims) for (const feed of this.#awaitingClaims) this.#due.add(feed);
      // No feed has a page while the replica is unreadable. -1 wakes them afterwards, even if it has claimed nothing.
      this.#claims = isReadable ? claims : -1;
    }
    if (this.#due.size === 0 || this.#isWaking) return;
    this.#isWaking = true;
    this.#parts.timers.soon(() => this.#wake());
  }

  /** Switches to another core. It may hold less, so all feeds fail. */
  open(core: Core): void {
    this.core = core;
    this.#recent = null;
    this.#claims = -1;
    this.#failAll(new BaristaError('ERR_CONN', 'the replica reopened its data'));
  }

  close(): void {
    this.#cancel?.();
    this.#failAll(new BaristaError('ERR_CLOSED', 'the replica was closed'));
  }

  #failAll(error: BaristaError): void {
    for (const feed of [...this.#all]) {
      feed.fail(error);
      feed.close();
      this.#parts.timers.soon(feed.request.onChange);
    }
  }

  #wake(): void {
    let left = WOKEN_MAX;
    for (const feed of this.#due) {
      if (left === 0) {
        this.#cancel = this.#parts.timers.after(0, () => this.#wake());
        return;
      }
      left -= 1;
      this.#due.delete(feed);
      feed.request.onChange();
    }
    this.#isWaking = false;
  }

  #changing(key: string): void {
    if (this.#isQuiet) return;
    this.#recent?.add(key);
    this.#byPrefix.forEachMatch(key, this.#noteChange);
  }

  readonly #noteChange = (feed: ChangeFeed, key: string): void => {
    feed.changing(key);
    this.#due.add(feed);
  };

  #remove(feed: ChangeFeed, prefixes: readonly string[]): void {
    if (!this.#all.delete(feed)) return;
    this.#due.delete(feed);
    this.#awaitingClaims.delete(feed);
    for (const prefix of prefixes) this.#byPrefix.delete(prefix, feed);
  }
}

/** A ring of the keys that changed last. */
class RecentKeys implements RecentChanges {
  readonly #run: number;
  readonly #keys: string[] = [];
  #count = 0;

  constructor(run: number) {
    this.#run = run;
  }

  add(key: string): void {
    this.#keys[this.#count % RECENT_KEYS_MAX] = key;
    this.#count += 1;
  }

  position(): readonly [number, number] {
    return [this.#run, this.#count];
  }

  since([run, position]: readonly [number, number]): Iterable<string> | null {
    if (run !== this.#run || position > this.#count || position < this.#count - RECENT_KEYS_MAX) return null;
    return Array.from({ length: this.#count - position }, (_, i) => this.#keys[(position + i) % RECENT_KEYS_MAX] ?? '');
  }
}
