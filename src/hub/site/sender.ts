import { BaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import { trailBytesOf } from '../../kv/core/keys/trail.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Core } from '../../kv/driver/watch-handler.js';
import type { ChangeFeed, Walked } from '../../kv/feed/feed.js';
import type { Position, Report, Row } from '../engine.js';
import { unwrapped, unwrappedKeyOf } from '../held-rows.js';
import { MESSAGE_ROWS_MAX, PAGE_BYTES_MAX, PAGE_ROWS_MAX, TRAIL_BYTES_MAX } from '../limits.js';
import type { HubCalls } from '../protocol.js';
import { encodeCursor, type Merged, type SiteCursor } from './cursor.js';
import type { Downloads } from './downloads.js';
import { DroppedRanges } from './drops.js';
import { historyRowOf, type SiteHistory } from './history.js';
import { HubView, SENT_RESERVED } from './hub-view.js';
import { KeyStates } from './key-states.js';
import { KeyWalk } from './key-walk.js';
import type { LocalStore } from './local-store.js';
import { isDeletable, PageRows } from './page-rows.js';
import type { PageSize } from './page-size.js';
import { type State, stateOf } from './state-codec.js';

/** The number of unanswered pages that are recognized if one of them commits late. */
const ATTEMPTS_MAX = 16;
/** The number of replicas whose last page a cursor names. Any other must find its changes by a walk again. */
const SENDERS_MAX = 16;
const FEW_KEYS = 256;
const LONG_PAGE_STEPS = 2;
/** The estimated size of a row without its key, value and trail, after compression. */
const ROW_BYTES = 48;

export interface SenderParts {
  readonly store: LocalStore;
  readonly link: HubCalls;
  readonly downloads: Downloads;
  readonly size: PageSize;
  readonly newId: () => string;
  /** Returns the report for a page, after which the hub has this cursor. */
  readonly report: (backlog: number, cursor: SiteCursor) => Report;
  /** Called when the replica may have new changes. */
  readonly onChange: () => void;
}

export type Progress =
  /**
   * - `idle`: the hub has everything.
   * - `more`: there was nothing to send yet, and another step is due.
   * - `stale`: the hub is no longer at the position of the view.
   * - `ended`: this sender cannot continue. A new one can, from the hub's position.
   */
  | { readonly kind: 'idle' | 'more' | 'stale' | 'ended' }
  /** A page was committed. `isSmall` says that it held a whole backlog. */
  | { readonly kind: 'sent'; readonly view: HubView; readonly isLast: boolean; readonly isSmall: boolean };

/** A key to send, with the number of its last change and its state at that time. */
interface Taken {
  readonly key: string;
  readonly change: number;
  readonly state: State | null;
}

/** Sends a replica's changes. It outlives connections and the pages of other replicas, so it repeats at most a page. */
export class Sender {
  /** Why a key cannot be sent; null if all can. */
  problem: BaristaError | null = null;
  readonly #parts: SenderParts;
  readonly #core: Core;
  /** The names of stamps change with each fork and correction. */
  readonly #renamings: number;
  readonly #first: HubView;
  /** The inexact rows that this sender replaces; null if there are none, or it cannot. */
  readonly #replaces: Merged | null;
  /** The rejection whose writes this sender removes from the rows; null if there is none, or it cannot. */
  readonly #clears: string | null;
  readonly #states: KeyStates;
  readonly #feed: ChangeFeed;
  readonly #walk: KeyWalk;
  /** The deletes whose tombstones the hub does not need. */
  readonly #known: VersionVector;
  /** The key up to which the hub's rows were searched for forgotten deletes and rejected writes; null once no search is needed. */
  #searchedTo: string | null = '';
  #sweptTo: string | null = '';
  /** The keys to send, each with the number of its last change. They stay until the hub has them. */
  readonly #pending = new Map<string, number>();
  #changes = 0;
  /** For each key that needs a missing procedure, its first write that the hub lacks from each origin. */
  readonly #unsendable = new Map<string, VersionVector>();
  /** The estimated number of changes that the walk has yet to find. */
  #unwalked: number;
  /** This sender's last page that the hub has; null before the first. */
  #page: string | null = null;
  readonly #attempts = new Map<string, readonly Taken[]>();
  #wasWhole = false;
  /** True while the pending keys are those of the walk's first phase. */
  #isOrdered = false;

  constructor(parts: SenderParts, view: HubView) {
    const { core, driver } = parts.store;
    const { claimed } = core.reader;
    const { seen, walked } = view.cursor;
    this.#parts = parts;
    this.#core = core;
    this.#renamings = renamingsOf(core);
    this.#first = view;
    this.#replaces = view.lacking().size === 0 ? view.merged : null;
    this.#clears = view.lacking().size === 0 ? view.rejection : null;
    this.#states = new KeyStates(core);
    this.#walk = new KeyWalk(core, view, this.#replaces?.since ?? null);
    this.#known = view.position.cursor === null ? claimed.forgotten.clone() : (seen ?? walked?.since ?? view.seen);
    this.#unwalked = Math.max(1, seen === null ? core.status.counts.keys : claimed.writesBeyond(seen));
    const { onChange } = parts;
    this.#feed = driver.feeds.follow({
      prefixes: [''],
      revealed: SENT_RESERVED,
      cursor: null,
      keysOnly: true,
      onChange,
    });
  }

  /** The approximate number of changes still to send. */
  get backlog(): number {
    return this.#pending.size + this.#feed.waiting + this.#unwalked + this.#unsendable.size;
  }

  /** True if the hub has all that this sender relies on. It settles the pages whose outcome was unknown. */
  continues(view: HubView): boolean {
    const page = view.cursor.pages?.find(([origin]) => origin === this.#core.origin)?.[1];
    if (page !== undefined && this.#attempts.has(page)) this.#confirm(page);
    const first = this.#first;
    if (!this.#isCurrent || JSON.stringify(view.prefixes) !== JSON.stringify(first.prefixes)) return false;
    // A replica that has received all writes replaces the inexact rows, and needs a walk to find them.
    if (view.merged !== null && view.merged.page !== this.#replaces?.page && view.lacking().size === 0) return false;
    if (view.rejection !== null && view.rejection !== this.#clears && view.lacking().size === 0) return false;
    // This sender has forgotten the keys of its committed pages. If the cursor does not name the last of them, the engine
    // may have been restored without them, and only a new walk finds those keys.
    if (this.#page !== null) return page === this.#page;
    // It has committed nothing yet, so it relies only on the view from which its walk began.
    if (view.position.page === first.position.page) return true;
    const isSameCopy = view.position.copy === first.position.copy && view.position.cursor !== null;
    return isSameCopy && first.cursor.walked === null && view.seen.dominates(first.seen);
  }

  /** Sends at most one page. After a rejection, the caller passes the hub's position to `continues`. */
  async step(view: HubView): Promise<Progress> {
    const { store, link } = this.#parts;
    const { claimed } = this.#core.reader;
    if (!this.#isCurrent) return { kind: 'ended' };
    if (!claimed.isReadable) return { kind: 'idle' };
    if (view.cursor.mustSweep && this.#sweptTo !== null) {
      this.#sweptTo = (await link.call({ call: 'sweep', after: this.#sweptTo })).head.next;
      return { kind: 'more' };
    }
    this.#walkIfDue();
    if (this.#walk.phase === 'done' && this.#searchedTo !== null) {
      if (this.#known.dominates(claimed.forgotten) && this.#clears === null) this.#searchedTo = null;
      else if (this.#pending.size === 0) return this.#search(view, this.#searchedTo);
    }
    const isLive = this.#walk.phase === 'done' && this.#searchedTo === null;
    if (isLive) {
      const isIntact = this.#readFeed(view);
      if (!isIntact) return { kind: 'ended' };
    }
    const taken = this.#take(view);
    const takesAll = isLive && taken.length === this.#pending.size && this.#feed.waiting === 0;
    if (takesAll) this.#unwalked = 0;
    const complete = this.#complete();
    if (taken.length === 0 && !takesAll) return { kind: 'more' };
    // Writes to keys that are not sent produce no row. The cursor must cover them, or other replicas would take over.
    if (taken.length === 0 && !this.#hasToMove(view, complete)) return { kind: 'idle' };
    const drops = new DroppedRanges(store);
    const page = new PageRows(this.#core, view, this.#states, drops, store.utc);
    const sent = await this.#fill(page, taken);
    drops.save();
    // The hub must never have a write that a crash of this replica could undo.
    await store.settle();
    if (!this.#isCurrent) return { kind: 'ended' };
    const endsBacklog = takesAll && sent.length === taken.length;
    return this.#send(view, page, sent, endsBacklog ? complete : null);
  }

  close(): void {
    this.#feed.close();
  }

  get #isCurrent(): boolean {
    return this.#core === this.#parts.store.core && this.#renamings === renamingsOf(this.#core);
  }

  #queue(key: string): void {
    this.#changes += 1;
    this.#pending.set(key, this.#changes);
  }

  /** A small backlog goes into one page. A large one is sent in the order of its keys, so that it can be resumed. */
  #walkIfDue(): void {
    if (this.#walk.phase === 'keys' && this.#pending.size === 0) this.#walkOn();
    // A long page needs the keys of several steps.
    for (let left = LONG_PAGE_STEPS; left > 0 && this.#parts.size.bytesMax > PAGE_BYTES_MAX; left--)
      if (this.#walk.phase === 'keys' && this.#pending.size < MESSAGE_ROWS_MAX) this.#walkOn();
    const pendingMax = this.#page === null ? FEW_KEYS : 0;
    if (this.#walk.phase === 'tombstones' && this.#pending.size <= pendingMax) this.#walkOn();
  }

  #walkOn(): void {
    const { feeds } = this.#parts.store.driver;
    const before = this.#pending.size;
    this.#isOrdered = this.#walk.phase === 'keys';
    this.#walk.step(
      (key) => this.#queue(key),
      (key) => feeds.awaitClaims(this.#feed, [key]),
    );
    this.#unwalked = Math.max(1, this.#unwalked - (this.#pending.size - before));
  }

  /**
   * The replica has dropped tombstones that the hub lacks, or the operator has rejected writes. So it reads the rows, and
   * queues the keys that are gone or have such a write.
   */
  async #search(view: HubView, after: string): Promise<Progress> {
    const { downloads, store } = this.#parts;
    const { head, rows } = await downloads.scan(after, 0);
    if (!this.#isCurrent) return { kind: 'ended' };
    if (head.position.page !== view.position.page) return { kind: 'stale' };
    const { exchange } = this.#core;
    const isGone = (key: string): boolean => exchange.baseOf(key) === null && exchange.claimedOn(key).length === 0;
    const isRejected = (row: Row): boolean => {
      const state = this.#clears === null ? null : stateOf(row, this.#core, view.history, false);
      return state !== null && view.isBarred(state) && !view.isUndecided(state);
    };
    for (const row of rows.filter(({ key }) => view.isSent(key)))
      if ((isDeletable(row, store.utc) && isGone(row.key)) || isRejected(row)) this.#queue(row.key);
    // The hub may have put back an earlier value than the site has.
    for (const row of rows.filter(({ key }) => unwrappedKeyOf(key) !== null).map(unwrapped))
      if (view.isSent(row.key) && isRejected(row)) this.#queue(row.key);
    this.#searchedTo = head.next;
    return { kind: 'more' };
  }

  /** Queues the keys that have changed. False if the feed has failed. */
  #readFeed(view: HubView): boolean {
    try {
      while (this.#pending.size < MESSAGE_ROWS_MAX) {
        const page = this.#parts.store.driver.feeds.next(this.#feed, Number.POSITIVE_INFINITY);
        for (const { key } of page?.changes ?? []) if (view.isSent(key)) this.#queue(key);
        if (page === null || page.cursor !== null) break;
      }
      return true;
    } catch (thrown) {
      // The feed holds a limited number of changed keys. The next sender finds them by a walk.
      if (thrown instanceof BaristaError && ['ERR_OVERLOADED', 'ERR_CONN'].includes(thrown.code)) return false;
      throw thrown;
    }
  }

  /** Reads the states of as many pending keys as the link and the engine have recently managed. */
  #take(view: HubView): readonly Taken[] {
    const taken: Taken[] = [];
    let room = this.#parts.size.bytesMax;
    for (const [key, change] of this.#pending) {
      if (room <= 0 || taken.length === MESSAGE_ROWS_MAX - 1) break;
      const state = this.#states.of(key);
      if (state instanceof BaristaError) {
        this.#setAside(key, state, view);
        continue;
      }
      const wasUnsendable = this.#unsendable.delete(key);
      if (wasUnsendable && this.#unsendable.size === 0) this.problem = null;
      const bytes = state === null ? 0 : this.#core.rules.machine.sizeOf(state.operation);
      room -= ROW_BYTES + key.length + bytes + Math.min(trailBytesOf(state), TRAIL_BYTES_MAX + bytes);
      // A large row after a long page could exceed the size of a message.
      if (room < -PAGE_BYTES_MAX && taken.length > 0 && this.#parts.size.bytesMax > PAGE_BYTES_MAX) break;
      taken.push({ key, change, state });
    }
    return taken;
  }

  #setAside(key: string, error: BaristaError, { seen }: HubView): void {
    const firsts = new VersionVector();
    for (const write of this.#core.exchange.claimedOn(key)) {
      if (!seen.includes(write) && !firsts.has(write.origin)) firsts.raise(write.origin, write.acceptTime);
    }
    this.#pending.delete(key);
    if (firsts.size === 0) return;
    this.#unsendable.set(key, firsts);
    this.problem ??= error;
  }

  /** Covers the writes that the hub has once no key is pending. It ends before unsendable ones, so a walk finds them. */
  #complete(): VersionVector {
    const complete = this.#core.seen();
    for (const firsts of this.#unsendable.values()) {
      for (const [origin, time] of firsts.entries()) complete.lower(origin, time - 1);
    }
    return complete;
  }

  #hasToMove({ cursor, merged, isHistoryNew }: HubView, complete: VersionVector): boolean {
    const isReplaced = merged !== null && merged.page === this.#replaces?.page;
    const isCleared = this.#clears !== null && this.#clears !== cursor.cleared;
    return cursor.seen?.dominates(complete) !== true || cursor.mustSweep || isReplaced || isCleared || isHistoryNew;
  }

  /** Adds the rows of the leading keys to the page, after fetching those that it needs. Returns these keys. */
  async #fill(page: PageRows, taken: readonly Taken[]): Promise<readonly Taken[]> {
    const needed = taken.filter(({ state }) => page.needsStored(state));
    const keys = needed.slice(0, PAGE_ROWS_MAX).map(({ key }) => key);
    const { count, rows } =
      keys.length === 0 ? { count: 0, rows: new Map<string, Row>() } : await this.#parts.downloads.fetch(keys);
    const unanswered = needed[count];
    const sent = unanswered === undefined ? taken : taken.slice(0, taken.indexOf(unanswered));
    for (const { key, state } of sent) page.add(key, state, rows.get(key));
    return sent;
  }

  /** `complete` is null unless the page ends a backlog. */
  async #send(
    view: HubView,
    page: PageRows,
    sent: readonly Taken[],
    complete: VersionVector | null,
  ): Promise<Progress> {
    const { store, link, size, newId, report } = this.#parts;
    const id = newId();
    // A position without a cursor is that of a new site, or of one that was reset. Its first page begins a copy.
    const copy = view.position.cursor === null ? view.position.copy + 1 : view.position.copy;
    const moved = this.#cursorAfter(view, id, page, complete);
    const extended = view.extendHistory(moved.reached);
    const isHistoryNew = view.isHistoryNew || extended !== view.history;
    const history: SiteHistory = isHistoryNew ? { ...extended, page: id } : extended;
    const cursor = {
      ...moved,
      walked: complete === null ? this.#walkedAfter(view, sent) : null,
      mustSweep: complete !== null && view.cursor.seen === null && copy > 1,
      history: history.page ?? id,
    };
    const position: Position = { page: id, cursor: encodeCursor(cursor), copy, isWhole: cursor.seen !== null };
    const rows = isHistoryNew ? [...page.rows, historyRowOf(history)] : page.rows;
    if (this.#attempts.size === ATTEMPTS_MAX) this.#attempts.clear();
    // The page may commit although its reply is lost. `continues` then finds its ID in the cursor.
    this.#attempts.set(id, sent);
    // A busy site always has changes from the last milliseconds. They are no backlog.
    const backlog = complete === null ? Math.max(1, this.backlog - sent.length) : this.#unsendable.size;
    const request = { call: 'commit', follows: view.position.page, position, report: report(backlog, cursor) } as const;
    const { head } = await size.transfer(
      () => link.call(request, rows),
      () => this.#pending.size > sent.length,
    );
    if (!head.isCommitted) return { kind: 'stale' };
    this.#confirm(id);
    const isSmall = complete !== null && this.#wasWhole && sent.length > 0;
    this.#wasWhole = complete !== null;
    const next = new HubView(store, position, history, view.prefixes, view.limits);
    return { kind: 'sent', view: next, isLast: complete !== null && !cursor.mustSweep, isSmall };
  }

  #cursorAfter(view: HubView, id: string, page: PageRows, complete: VersionVector | null): SiteCursor {
    const { id: sender, origin: self, terms } = this.#core;
    const { cursor: before, prefixes } = view;
    const reached = before.reached.join(page.seen).join(page.reached);
    const news = new Map<Origin, string>();
    for (const [origin, time] of reached.entries()) {
      const isNew = page.seen.get(origin) > view.seen.get(origin) || time > before.reached.get(origin);
      if (time > 0) news.set(origin, isNew ? id : view.newsOf(origin));
    }
    let { merged } = view;
    if (page.isInexact) merged = { since: merged?.since ?? view.seen, page: id };
    else if (complete !== null && merged?.page === this.#replaces?.page) merged = null;
    const others = (before.pages ?? []).filter(([origin]) => origin !== self).slice(1 - SENDERS_MAX);
    return {
      ...before,
      sender,
      terms,
      prefixes,
      reached,
      merged,
      ...(complete !== null && this.#clears !== null && { cleared: this.#clears }),
      news: [...news],
      isMerging: page.isMerging,
      seen: complete === null ? before.seen : complete.join(before.seen),
      pages: [...others, [self, id]],
    };
  }

  #walkedAfter({ cursor }: HubView, sent: readonly Taken[]): Walked | null {
    const last = sent.length === this.#pending.size ? this.#walk.upTo : sent.at(-1)?.key;
    if (!this.#isOrdered || last == null || this.#unsendable.size > 0) return cursor.walked;
    return this.#walk.walkedTo(last);
  }

  #confirm(page: string): void {
    for (const { key, change } of this.#attempts.get(page) ?? []) {
      // A key that has changed again since the page was read stays pending.
      if (this.#pending.get(key) === change) this.#pending.delete(key);
    }
    this.#page = page;
    this.#attempts.clear();
  }
}

function renamingsOf(core: Core): number {
  return core.status.forks.length + core.status.corrections.length;
}
