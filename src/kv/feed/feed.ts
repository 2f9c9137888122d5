import { BaristaError } from '../../base/errors.js';
import { DIGEST_MODULUS } from '../../base/hash.js';
import { compareKeys } from '../../base/ids.js';
import { assert, isRefused } from '../../base/outcome.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import type { VersionVector } from '../core/model/version-vector.js';
import type { KeyEntry } from '../core/ports/storage.js';
import type { ClaimedState, ClaimedValue } from '../core/reads/claimed-state.js';
import type { KvOperation } from '../machine/kv.js';
import { Fill, type Filled, type FillRequest } from './fill.js';
import { inSteps } from './steps.js';

/*
 * A feed gives a follower, such as a device, the values under some prefixes, and keeps them current. It sends values and not
 * writes, so a key that changes a hundred times while the follower is slow is sent once. The pages between two cursors form
 * one *state*: the follower shows them together, and so never sees half of a batch.
 *
 *     walking ──1──▶ reporting ◀──2──▶ current
 *
 * Walking. The feed visits every key under its prefixes, and reports those that the follower's cursor does not cover, or
 * those in the ranges whose digests differ. It pauses after each page, and the store changes meanwhile. The walk is skipped
 * if the replica still has the list of the keys that changed since the cursor.
 *
 * Reporting. The feed reads and reports the keys that have changed since it began, including those that the walk had
 * already passed. Writes may add to them at any time.
 *
 * Current. No changed key is left, so the follower has the replica's values as of this moment. The page that gets here
 * has the cursor. A fill adds some keys of a new prefix to each such page, which keeps the old prefixes current meanwhile.
 *
 * 1. The walk has ended. No page of a walk has a cursor.
 * 2. The last changed key is reported, or a followed key changes.
 *
 * In any state the feed can fail, for example because too many keys wait. The follower then opens another from its cursor.
 */

/** The most keys that one page examines. */
const EXAMINED_MAX = 4_096;
/** The most changed keys that wait for a follower. Beyond that the feed fails, and the follower resumes by a walk. */
const CHANGED_KEYS_MAX = 100_000;
/** The estimated size of a change without its key and value. */
const CHANGE_BYTES = 32;

export type Claimed = ClaimedState<KvOperation, Uint8Array>;
export type FoundValue = ClaimedValue<Uint8Array>;

/** Identifies a whole state of the followed prefixes. It never expires, and is valid at every replica. */
export interface FeedCursor {
  readonly seen: VersionVector;
  /** A position among the recent changes of one run of one replica. Resuming from there saves the walk. */
  readonly recent: readonly [run: number, position: number] | null;
}

/** The progress of an interrupted walk: the follower has the keys up to `upTo` at least as of `since`. */
export interface Walked {
  readonly upTo: string;
  readonly since: VersionVector;
}

export interface FeedRequest {
  /** Ascending, and none is a prefix of another. Reserved keys are not reported. */
  readonly prefixes: readonly string[];
  /** The state that the follower has; null if it has none. */
  readonly cursor: FeedCursor | null;
  /** The prefixes that the cursor does not apply to. All their keys are reported. */
  readonly fresh?: readonly string[];
  readonly walked?: Walked | undefined;
  /** True to set `walked` on every page that ends no state, also outside a walk. */
  readonly isResumable?: boolean;
  /** In place of `fresh`: the prefixes whose keys are added to the states by and by. */
  readonly fill?: FillRequest | undefined;
  /** Hashes an entry, below `DIGEST_MODULUS`. It is needed for `ranges`, and for `FeedPage.unchanged`. */
  readonly digestOf?: (key: string, found: FoundValue) => number;
  /**
   * Replaces the cursor by the digests of the follower's keys. Each range begins at its key, the first at the empty
   * string, and ends before the next.
   */
  readonly ranges?: readonly (readonly [from: string, digest: number])[] | undefined;
  /**
   * Called for the keys that may have writes which the cursor does not cover, and may not be reported: during a comparison of
   * `ranges`, for the keys up to `walked`, and for the absent keys of a fresh prefix.
   */
  readonly onNewer?: (key: string) => void;
  /** A reserved prefix whose changes produce a state. Its keys are not reported. */
  readonly wakePrefix?: string;
  /** True to report only the keys that change from now on, each as absent. The follower reads the values itself. */
  readonly keysOnly?: boolean;
  /** True to report the expired values that may not be dropped yet. The follower hides them itself. */
  readonly includesHidden?: boolean;
  /** The reserved prefixes whose keys are reported like ordinary ones. */
  readonly revealed?: readonly string[];
  /** True if the follower has this value already, so that it takes no room on a page. */
  readonly hasValue?: (key: string, value: Uint8Array) => boolean;
  /** Called when `next` may have a page again. */
  readonly onChange: () => void;
}

export interface FeedChange {
  readonly key: string;
  /** Null if the key is absent. The follower may never have had it. */
  readonly found: FoundValue | null;
}

export interface FeedPage {
  readonly changes: readonly FeedChange[];
  /** The positions of the `ranges` that differ. The follower drops their keys, and the later pages replace them. */
  readonly differing?: readonly number[];
  /** Set at the end of a walk from a cursor: the digest of the keys that it did not report. */
  readonly unchanged?: number;
  /** Set during a walk, for a follower that stores each page. */
  readonly walked?: Walked;
  /** The progress of `fill`. It is set only together with `cursor`. */
  readonly filled?: readonly Filled[];
  /** Set if the pages so far form a whole state, with whole batches only. */
  readonly cursor: FeedCursor | null;
}

/** Reads the recent changes of a replica. */
export interface RecentChanges {
  position(): readonly [run: number, position: number];
  /** The keys that changed since a position; null if that is too old, or of another run. */
  since(position: readonly [run: number, position: number]): Iterable<string> | null;
}

type Extras = Pick<FeedPage, 'differing' | 'unchanged' | 'walked'>;

/** Follows key prefixes of a replica. The cost of resuming depends only on the follower's own keys. */
export class ChangeFeed {
  readonly request: FeedRequest;
  readonly #state: Claimed;
  readonly #recent: RecentChanges;
  readonly #onClose: () => void;
  readonly #changed = new Set<string>();
  /** The keys whose values may change when received writes are claimed. */
  readonly #unclaimed = new Set<string>();
  readonly #fill: Fill | null;
  /** How far the follower is with the next state; null before its first page, and in a comparison. */
  #progress: Walked | null = null;
  /** The number of keys at the front of `#changed` that are sorted, and advance `#progress`. */
  #sorted = 0;
  #claims: number;
  #walk: Generator<Extras, Extras> | null = null;
  /** True if the last page did not complete a state, or there was none. */
  #isOpen = true;
  /** True while the next state has no page. */
  #isAtStart = true;
  #failure: BaristaError | null = null;
  /** The page that is being filled. */
  #page = { changes: [] as FeedChange[], room: 0, examined: 0, now: 0 };

  constructor(request: FeedRequest, state: Claimed, recent: RecentChanges, onClose: () => void) {
    this.request = request;
    this.#state = state;
    this.#recent = recent;
    this.#onClose = onClose;
    this.#claims = state.claims;
    const { ranges, prefixes, fill } = request;
    this.#fill = fill === undefined ? null : new Fill(fill);
    const keys = this.#changedSinceCursor();
    if (keys === null) this.#walk = ranges === undefined ? this.#resume() : this.#compare(ranges);
    else for (const key of keys) if (prefixes.some((prefix) => key.startsWith(prefix))) this.changing(key);
  }

  /** True if the feed must be checked again when the replica has claimed writes. */
  get awaitsClaims(): boolean {
    return this.#unclaimed.size > 0 || !this.#state.isReadable;
  }

  get isFilling(): boolean {
    return this.#fill?.isDone === false;
  }

  /** The number of changed keys that wait to be reported. */
  get waiting(): number {
    return this.#changed.size;
  }

  /** Notes a followed key that is about to change. */
  changing(key: string): void {
    if (this.#isHidden(key) && !this.#isWaking(key)) return;
    if (this.#changed.size < CHANGED_KEYS_MAX) this.#changed.add(key);
    else this.#failure ??= new BaristaError('ERR_OVERLOADED', `over ${CHANGED_KEYS_MAX} changed keys wait to be sent`);
  }

  /** Notes a key that the follower has read, and whose value may change when received writes are claimed. */
  unclaimed(key: string): void {
    this.#unclaimed.add(key);
  }

  fail(error: BaristaError): void {
    this.#failure ??= error;
  }

  /**
   * Returns the next page of about `bytesMax`, which may be empty; null if there is nothing until `onChange`. Throws if
   * the feed has failed, or ERR_PROCEDURE. A page may be sent only after `ChangeFeeds.settle`.
   */
  next(bytesMax: number, now: number): FeedPage | null {
    if (this.#failure !== null) throw this.#failure;
    if (!this.#state.isReadable) return null;
    const changes: FeedChange[] = [];
    this.#page = { changes, room: bytesMax, examined: 0, now };
    if (this.#walk !== null) {
      const step = this.#walk.next();
      this.#isAtStart = false;
      if (step.done === true) this.#walk = null;
      return { changes, ...step.value, ...this.#walked, cursor: null };
    }
    // A received write is in the log before the replica claims it, and the feed reads only claimed writes. The claim then
    // changes the value without touching the key, so no call of `changing` announces it.
    if (this.#claims !== this.#state.claims) {
      this.#claims = this.#state.claims;
      for (const key of this.#unclaimed) this.#changed.add(key);
      this.#unclaimed.clear();
    }
    if (this.#changed.size === 0 && !this.#isOpen && !this.isFilling) return null;
    this.#reportChanged();
    this.#isOpen = this.#changed.size > 0;
    if (this.#isOpen) return { changes, ...this.#walked, cursor: null };
    this.#progress = null;
    const filled = this.#fill?.isDone === false ? { filled: this.#advance(this.#fill) } : {};
    // A claim changes values without adding to the recent changes. A follower that resumed from this position after the
    // claim would miss those keys, so it gets none, and resumes by a walk.
    const recent = this.#unclaimed.size === 0 ? this.#recent.position() : null;
    assert(this.#changed.size === 0, 'a cursor follows every changed key');
    return { changes, ...filled, cursor: { seen: this.#state.seen.clone(), recent } };
  }

  close(): void {
    this.#failure ??= new BaristaError('ERR_CLOSED', 'the feed was closed');
    this.#onClose();
  }

  get #walked(): Extras {
    return this.#progress === null ? {} : { walked: this.#progress };
  }

  #reportChanged(): void {
    const { isResumable, keysOnly, onNewer } = this.request;
    const changed = this.#changed;
    // No earlier page of this state may have had changes, since `#progress` would not describe them.
    if (isResumable === true && this.#isAtStart && changed.size > 1) {
      const keys = [...changed].sort(compareKeys);
      changed.clear();
      for (const key of keys) changed.add(key);
      this.#sorted = keys.length;
      this.#progress = { upTo: '', since: this.#state.seen.clone() };
    }
    for (const key of changed) {
      if (this.#isFull) break;
      changed.delete(key);
      const entry = this.#state.entryOf(key);
      this.#examine(key, entry);
      const isSorted = this.#sorted-- > 0;
      if (this.#isWaking(key)) continue;
      if (this.#fill?.reports(key) === false) onNewer?.(key);
      else this.#report(key, keysOnly ? null : this.#read(key, entry));
      if (isSorted) this.#reach(key);
    }
    this.#isAtStart = changed.size === 0;
  }

  #reach(key: string): void {
    const progress = this.#progress;
    if (progress !== null && compareKeys(key, progress.upTo) > 0) this.#progress = { ...progress, upTo: key };
  }

  #advance(fill: Fill): readonly Filled[] {
    const visit = (key: string, entry: KeyEntry<KvOperation> | null): void => {
      if (entry === null) this.#page.examined += 1;
      else {
        this.#examine(key, entry);
        const found = this.#read(key, entry);
        if (found === null) this.request.onNewer?.(key);
        else this.#report(key, found);
      }
    };
    return fill.advance(this.#state.walk.bind(this.#state), visit, () => this.#isFull);
  }

  /** The keys that may have changed since the follower's state; null if only a walk can find them. */
  #changedSinceCursor(): Iterable<string> | null {
    const { cursor, fresh = [], ranges, walked, keysOnly } = this.request;
    if (keysOnly === true) return [];
    if (walked === undefined && cursor === null && this.#fill !== null) return [];
    const hasWholeState = fresh.length === 0 && ranges === undefined && walked === undefined;
    return hasWholeState && cursor?.recent != null ? this.#recent.since(cursor.recent) : null;
  }

  /** Walks the prefixes, and reports the keys with writes that the follower's vector for them does not cover. */
  *#resume(): Generator<Extras, Extras> {
    const { prefixes, cursor, fresh = [], walked, digestOf, onNewer } = this.request;
    const state = this.#state;
    const since = walked === undefined ? state.seen.clone() : state.rebased(walked.since);
    const fill = this.#fill;
    let unchanged = 0;
    if (this.request.isResumable === true) this.#progress = { upTo: walked?.upTo ?? '', since };
    for (const prefix of prefixes) {
      if (fill?.holdsNothingOf(prefix) === true) continue;
      // A fork may have renamed writes since the cursor was made. Its entry for that origin would hide the other branch.
      const had = fresh.includes(prefix) || cursor === null ? undefined : state.rebased(cursor.seen);
      const isWalked = (key: string): boolean => walked !== undefined && compareKeys(key, walked.upTo) <= 0;
      const visit = (key: string, entry: KeyEntry<KvOperation>): void => {
        if (fill?.holds(key) === false) return;
        this.#reach(key);
        const known = isWalked(key) ? since : had;
        if (known === undefined || state.isNewerThan(known, key, entry)) {
          const found = this.#read(key, entry);
          // An absent key matters only to a follower that may have it. That includes one whose first walk was interrupted:
          // it may have received keys beyond `upTo`, which were deleted since.
          const mayHaveKey = known !== undefined || walked !== undefined;
          if (found !== null || mayHaveKey) this.#report(key, found);
          else onNewer?.(key);
          return;
        }
        if (digestOf !== undefined) unchanged = this.#withDigest(unchanged, key, entry);
        // The follower has this change from an earlier feed, but not the state that would have followed it.
        if (onNewer && isWalked(key) && (had === undefined || state.isNewerThan(had, key, entry))) onNewer(key);
      };
      for (const upTo of this.#eachKey(prefix, visit)) yield isWalked(upTo) ? {} : { walked: { upTo, since } };
      // Compaction may move a delete from the keys to the tombstones between two pages. If the tombstones came first, both
      // walks could miss it.
      const known = had ?? walked?.since;
      if (known !== undefined) yield* this.#deletes(prefix, known);
    }
    return digestOf === undefined || cursor === null ? {} : { unchanged };
  }

  *#deletes(prefix: string, known: VersionVector): Generator<Extras, void> {
    const steps = inSteps((after, pauseAt) => {
      this.#state.walkDeleted(prefix, after, (key, stamp) => {
        this.#page.examined += 1;
        const isNew = !known.includes(stamp) && !this.#isHidden(key) && this.#fill?.holds(key) !== false;
        // The key may have been written again since its delete.
        if (isNew && this.#read(key, this.#state.entryOf(key)) === null) this.#report(key, null);
        return this.#isFull ? pauseAt(key) : true;
      });
    });
    for (const _ of steps) yield {};
  }

  /** Walks the prefixes twice: to find the ranges whose digests differ, and then to report all keys of those. */
  *#compare(ranges: NonNullable<FeedRequest['ranges']>): Generator<Extras, Extras> {
    const { prefixes, cursor, onNewer } = this.request;
    const had = cursor && this.#state.rebased(cursor.seen);
    let rangeOf = rangeFinder(ranges);
    const digests = ranges.map(() => 0);
    const add = (key: string, entry: KeyEntry<KvOperation>): void => {
      const range = rangeOf(key);
      digests[range] = this.#withDigest(digests[range] as number, key, entry, true);
      if (had === null || this.#state.isNewerThan(had, key, entry)) onNewer?.(key);
    };
    for (const prefix of prefixes) for (const _ of this.#eachKey(prefix, add)) yield {};
    const differing = new Set(ranges.flatMap(([, digest], range) => (digest === digests[range] ? [] : [range])));
    yield { differing: [...differing] };
    if (differing.size === 0) return {};
    rangeOf = rangeFinder(ranges);
    const report = (key: string, entry: KeyEntry<KvOperation>): void => {
      const found = differing.has(rangeOf(key)) ? this.#read(key, entry) : null;
      if (found !== null) this.#report(key, found);
    };
    for (const prefix of prefixes) for (const _ of this.#eachKey(prefix, report)) yield {};
    return {};
  }

  /** Visits the ordinary keys with a prefix. It yields the last one whenever the page is full. */
  #eachKey(prefix: string, visit: (key: string, entry: KeyEntry<KvOperation>) => void): Generator<string, void> {
    return inSteps((after, pauseAt) => {
      this.#state.walk(prefix, after, (key, entry) => {
        if (this.#isHidden(key)) this.#page.examined += 1;
        else {
          this.#examine(key, entry);
          visit(key, entry);
        }
        return this.#isFull ? pauseAt(key) : true;
      });
    });
  }

  /** Values that expire count only in ranges. They leave without a change, so they would spoil `unchanged`. */
  #withDigest(sum: number, key: string, entry: KeyEntry<KvOperation>, isOfRange = false): number {
    const found = this.#read(key, entry);
    if (found === null || (found.expiresAt !== null && !isOfRange)) return sum;
    return (sum + (this.request.digestOf?.(key, found) ?? 0)) % DIGEST_MODULUS;
  }

  #isHidden(key: string): boolean {
    return isReservedKey(key) && this.request.revealed?.some((prefix) => key.startsWith(prefix)) !== true;
  }

  #isWaking(key: string): boolean {
    const { wakePrefix } = this.request;
    return wakePrefix !== undefined && key.startsWith(wakePrefix);
  }

  get #isFull(): boolean {
    return this.#page.room <= 0 || this.#page.examined >= EXAMINED_MAX;
  }

  #examine(key: string, entry: KeyEntry<KvOperation>): void {
    this.#page.examined += 1;
    if (this.#state.hasUnclaimed(key, entry)) this.#unclaimed.add(key);
  }

  #read(key: string, entry: KeyEntry<KvOperation>): FoundValue | null {
    const { now } = this.#page;
    const found = this.request.includesHidden
      ? this.#state.readHidden(key, entry, now)
      : this.#state.read(key, entry, now);
    if (found === null || !isRefused(found)) return found;
    this.#failure = BaristaError.of(found.code, found.message);
    throw this.#failure;
  }

  #report(key: string, found: FoundValue | null): void {
    this.#page.changes.push({ key, found });
    const isSent = found !== null && this.request.hasValue?.(key, found.value) !== true;
    this.#page.room -= CHANGE_BYTES + key.length + (isSent ? found.value.length : 0);
  }
}

/** Returns a function that finds the position of a key's range. The keys of its calls must ascend. */
function rangeFinder(ranges: NonNullable<FeedRequest['ranges']>): (key: string) => number {
  let at = 0;
  return (key) => {
    for (;;) {
      const nextFrom = ranges[at + 1]?.[0];
      if (nextFrom === undefined || compareKeys(nextFrom, key) > 0) return at;
      at += 1;
    }
  };
}
