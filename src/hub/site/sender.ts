import { setImmediate as nextTurn } from 'node:timers/promises';
import { MARK_KEYS } from '../../base/device-id.js';
import { BaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import type { VersionVector } from '../../kv/core/version-vector.js';
import { nameStamp } from '../../kv/core/write.js';
import type { Feed, FeedChange } from '../../kv/feed/feed.js';
import type { Feeds } from '../../kv/feed/feeds.js';
import { monotonicMs } from '../../net/system.js';
import { newPageId, type Position, type Report, type Row } from '../engine.js';
import { PAGE_BYTES_MAX, PAGE_BYTES_MIN, SLOW_PAGE_MS } from '../limits.js';
import { encodeCursor, type SiteCursor } from './cursor.js';
import type { HubLink } from './link.js';

/** The number of unanswered pages that are recognized if one of them commits late. */
const ATTEMPTS_MAX = 16;

export interface SenderParts {
  readonly feeds: Feeds;
  readonly link: HubLink;
  readonly report: (backlog: number) => Report;
  /** Called when the replica may have new changes. */
  readonly onChange: () => void;
}

/**
 * - `idle`: the hub has everything that was read.
 * - `sent`: a page was committed, and more may follow.
 * - `more`: there was nothing to send yet, and another step is due.
 * - `stale`: the hub is not where this sender left it.
 * - `ended`: this sender cannot continue. A new one can, from the hub's position.
 */
export type Progress = 'idle' | 'sent' | 'more' | 'stale' | 'ended';

/** A page that was sent. */
interface Attempt {
  readonly position: Position;
  readonly cursor: SiteCursor;
  readonly rows: number;
}

/** Sends a replica's changes from one position on. It outlives connections, so a lost link repeats at most a page. */
export class Sender {
  /** The monotonic time of the last page that held a whole backlog; null if the last backlog needed several. */
  smallPageAt: number | null = null;
  readonly #parts: SenderParts;
  readonly #feed: Feed;
  #position: Position;
  /** The cursor that the hub has, and the one that it has once the queue is sent. */
  #cursor: SiteCursor;
  #next: SiteCursor;
  #queue: readonly Row[] = [];
  /** True if the queue ends a whole state. */
  #isWhole = false;
  /** Until the first whole state: the writes whose deletes the hub has, so that their tombstones are not needed. */
  #known: VersionVector | null;
  /** The estimated number of changes that the walk has yet to find. */
  #unwalked: number;
  readonly #attempts = new Map<string, Attempt>();
  #bytesMax = PAGE_BYTES_MAX;
  #sweptTo = '';
  #hasEnded = false;

  /** The replica must cover `cursor.reached`. It begins a new copy if it cannot resume from the cursor. */
  constructor(parts: SenderParts, position: Position, cursor: SiteCursor | null) {
    const { core } = parts.feeds;
    const { claimed } = core.reader;
    const known = cursor?.seen ?? cursor?.walked?.since ?? null;
    const resumed = known?.dominates(claimed.forgotten) === true ? cursor : null;
    const { seen = null, walked = null, mustSweep = false } = resumed ?? {};
    this.#parts = parts;
    this.#known = resumed === null ? null : known;
    this.#position = resumed === null ? { ...position, copy: position.copy + 1 } : position;
    this.#cursor = { sender: core.id, terms: core.terms, seen, walked, reached: claimed.seen.clone(), mustSweep };
    this.#next = this.#cursor;
    this.#unwalked = Math.max(1, seen === null ? core.counts.keys : claimed.writesBeyond(seen));
    this.#feed = parts.feeds.follow({
      prefixes: [''],
      // A site that was restored without the marks would apply its devices' recent writes again.
      revealed: MARK_KEYS,
      cursor: seen === null ? null : { seen, recent: null },
      walked: walked ?? undefined,
      onChange: parts.onChange,
    });
  }

  /** True if it sends all keys, although the hub had some. */
  get isCopyingAgain(): boolean {
    return this.#cursor.seen === null && this.#position.copy > 1;
  }

  /** The approximate number of changes still to send. */
  get backlog(): number {
    return this.#queue.length + this.#feed.waiting + this.#unwalked;
  }

  /** True if the hub's position is this sender's own. It settles the pages whose outcome was unknown. */
  recognizes({ page }: Position): boolean {
    const attempt = this.#attempts.get(page);
    if (attempt !== undefined) this.#confirm(attempt);
    return page === this.#position.page;
  }

  /** Sends at most one page. After a rejection, the caller passes the hub's position to `recognizes`. */
  async step(): Promise<Progress> {
    if (this.#hasEnded) return 'ended';
    const [isFresh, wasWhole] = [this.#cursor === this.#next, this.#isWhole];
    if (isFresh) {
      await this.#sweep();
      const progress = await this.#read();
      if (progress !== null) return progress;
    }
    if (!(await this.#send(isFresh, wasWhole))) return 'stale';
    return this.#isWhole && this.#cursor === this.#next && !this.#cursor.mustSweep ? 'idle' : 'sent';
  }

  close(): void {
    this.#feed.close();
  }

  async #sweep(): Promise<void> {
    if (!this.#cursor.mustSweep) return;
    const { next } = (await this.#parts.link.call({ call: 'sweep', after: this.#sweptTo })).head;
    if (next === null) this.#next = { ...this.#next, mustSweep: false };
    else this.#sweptTo = next;
  }

  /** Fills the queue. Returns null if there is a page to send. */
  async #read(): Promise<Progress | null> {
    const { feeds } = this.#parts;
    const { claimed } = feeds.core.reader;
    try {
      if (!claimed.isReadable) return 'idle';
      const page = feeds.next(this.#feed, PAGE_BYTES_MAX);
      if (this.#known?.dominates(claimed.forgotten) === false) return 'ended';
      // Writes to reserved keys produce no page. The cursor must cover them, or other replicas would take over.
      const hasMoved = this.#next !== this.#cursor || this.#cursor.seen?.dominates(claimed.seen) !== true;
      if (page === null && !hasMoved) return this.#cursor.mustSweep ? 'more' : 'idle';
      this.#isWhole = page === null || page.cursor !== null;
      if (page?.changes.length === 0 && !this.#isWhole) return await nextTurn('more');
      const before = this.#next;
      const reached = claimed.seen.clone();
      this.#next = this.#isWhole
        ? { ...before, reached, seen: reached, walked: null, mustSweep: before.mustSweep || this.isCopyingAgain }
        : { ...before, reached, walked: page?.walked ?? before.walked };
      this.#queue = [...new Map(page?.changes.map((change) => [change.key, rowOf(change)])).values()];
      this.#unwalked = this.#isWhole ? 0 : Math.max(1, this.#unwalked - this.#queue.length);
      if (this.#isWhole) this.#known = null;
      // The hub must never have a write that a crash of this replica could undo.
      await promised<void>(feeds.settle);
      return null;
    } catch (thrown) {
      this.#hasEnded = true;
      // The feed holds a limited number of changed keys. The next sender finds them by a walk.
      if (thrown instanceof BaristaError && ['ERR_OVERLOADED', 'ERR_CONN'].includes(thrown.code)) return 'ended';
      throw thrown;
    }
  }

  /** Sends the queue, or as much of it as the link and the engine have recently managed. */
  async #send(isFresh: boolean, wasWhole: boolean): Promise<boolean> {
    const { link, report } = this.#parts;
    const rows = this.#queue.slice(
      0,
      this.#bytesMax === PAGE_BYTES_MAX ? undefined : fitting(this.#queue, this.#bytesMax),
    );
    const isLast = rows.length === this.#queue.length;
    const cursor = isLast ? this.#next : { ...this.#cursor, reached: this.#next.reached };
    const { page: follows, copy } = this.#position;
    const position = { page: newPageId(), cursor: encodeCursor(cursor), copy, isWhole: cursor.seen !== null };
    const attempt = { position, cursor, rows: rows.length };
    if (this.#attempts.size === ATTEMPTS_MAX) this.#attempts.clear();
    this.#attempts.set(position.page, attempt);
    // A busy site always has changes from the last milliseconds. They are no backlog.
    const backlog = isFresh && isLast && this.#isWhole ? 0 : this.backlog - rows.length;
    const [bytesMax, begun] = [this.#bytesMax, monotonicMs()];
    // A page that outlasts the link or the engine's time limit would otherwise fail forever.
    this.#bytesMax = Math.max(bytesMax / 2, PAGE_BYTES_MIN);
    const { head } = await link.call({ call: 'commit', follows, position, report: report(backlog) }, rows);
    if (monotonicMs() - begun < SLOW_PAGE_MS) this.#bytesMax = Math.min(bytesMax * 2, PAGE_BYTES_MAX);
    if (rows.length > 0) this.smallPageAt = isFresh && isLast && this.#isWhole && wasWhole ? monotonicMs() : null;
    if (head.isCommitted) this.#confirm(attempt);
    return head.isCommitted;
  }

  #confirm({ position, cursor, rows }: Attempt): void {
    this.#position = position;
    this.#cursor = cursor;
    this.#queue = this.#queue.slice(rows);
    this.#attempts.clear();
  }
}

function rowOf({ key, found }: FeedChange): Row {
  if (found === null) return { key, value: null, stamp: '', expires: null };
  return { key, value: found.value, stamp: nameStamp(found.stamp), expires: found.expiresAt };
}

/** The number of leading rows that reach `bytesMax`. */
function fitting(rows: readonly Row[], bytesMax: number): number {
  let [count, bytes] = [0, 0];
  for (const { key, value, stamp } of rows) {
    if (bytes >= bytesMax) break;
    bytes += key.length + stamp.length + (value?.length ?? 0);
    count += 1;
  }
  return count;
}
