import { lossyTextOf } from '../../base/byte-codec.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { backoffMs } from '../../base/retry/backoff.js';
import type { Cancel } from '../../base/time.js';
import { startOf } from '../../kv/core/keys/key-history.js';
import { stampsOf } from '../../kv/core/keys/summary.js';
import type { Driver } from '../../kv/driver/driver.js';
import type { Position, Report } from '../engine.js';
import { EXPIRED_KEPT_MS, type Pace, PROBLEM_LENGTH_MAX } from '../limits.js';
import type { HubCalls, Peer } from '../protocol.js';
import { decodeCursor, type SiteCursor } from './cursor.js';
import { Downloads } from './downloads.js';
import { adoptMarkers } from './editions/markers.js';
import { FeedUpdate } from './feed-update.js';
import { appliedOf, type Heads, markerOf, needsUpdate } from './feeds.js';
import { HISTORY_KEY, historyOf, type SiteHistory } from './history.js';
import { HubView } from './hub-view.js';
import { LagTracker } from './lag-tracker.js';
import { LocalStore } from './local-store.js';
import { PageSize } from './page-size.js';
import { Recovery } from './recovery.js';
import { Sender, type SenderParts } from './sender.js';
import type { State } from './state-codec.js';

const FIRST_RETRY_MS = 100;

/** What can fail: reaching the hub, sending a page, applying a feed, and recovering writes from the hub. */
type Part = 'link' | 'send' | 'feed' | 'recover';

/** The time and the randomness of a process, real or simulated. */
export interface System {
  /** The wall clock and a monotonic one, in milliseconds. */
  readonly now: () => number;
  readonly steady: () => number;
  readonly after: (ms: number, run: () => void) => Cancel;
  /** Returns a number from 0 up to 1. */
  readonly random: () => number;
  /** Returns a text that no other call returns, also in another process. */
  readonly newId: () => string;
}

export interface UplinkParts {
  readonly driver: Driver;
  readonly link: HubCalls;
  readonly pace: Pace;
  readonly system: System;
  readonly log: Log;
}

/** A replica's view of its hub. */
export interface UplinkState {
  /** The Unix time of the hub's last answer, in milliseconds; null if it has not answered since the start. */
  readonly contactAt: number | null;
  /** The approximate number of changes that the hub lacks; null until it has answered. */
  readonly backlog: number | null;
  /** True if this replica sends. */
  readonly isSending: boolean;
  /** Why changes or feeds do not pass; null if they do. */
  readonly error: BaristaError | null;
}

/**
 * Connects a replica to its hub: it sends the site's changes, applies the site's feeds, and recovers the writes that
 * only the hub has.
 *
 * Several replicas of a site may have one. Correctness needs no agreement between them, since the hub accepts only a page
 * that follows its position. To save traffic, a replica stands by while another sends its writes.
 */
export class Uplink {
  readonly #parts: UplinkParts;
  readonly #store: LocalStore;
  readonly #downloads: Downloads;
  readonly #uploadSize: PageSize;
  readonly #lag: LagTracker;
  /** Null until the hub has answered. */
  #view: HubView | null = null;
  /** The history as the hub stores it, and the page at which it was read. */
  #history: { readonly history: SiteHistory; readonly page: string } | null = null;
  #heads: Heads = new Map();
  /** The other replicas, while this one lacks writes; else null. */
  #peers: readonly Peer[] | null = null;
  /** Each is null unless it is in progress. */
  #sender: Sender | null = null;
  #update: FeedUpdate | null = null;
  #recovery: Recovery | null = null;
  /** True if another replica has applied the pending entries. This one must recover its writes, and not repeat them. */
  #isFeedAtHub = false;
  /** See `applied` in the reply to `state`. The hub forgets it with the next report of a sender. */
  #appliedEarlier: Report['applied'] = [];
  /** The monotonic time of the last page that held a whole backlog; null if the last backlog needed several. */
  #smallPageAt: number | null = null;
  /** The monotonic time at which to ask the hub for its state again. */
  #refreshAt = 0;
  /** What the hub was last told, apart from times and vectors. */
  #reported = '';
  #contactAt: number | null = null;
  readonly #errors = new Map<Part, BaristaError>();
  #warned: string | null = null;
  #failures = 0;
  #isWoken = false;
  #wake: () => void = () => undefined;
  #cancelPause: () => void = () => undefined;
  #isClosed = false;

  /** Connects in the background. */
  constructor(parts: UplinkParts) {
    const { driver, link, system, pace } = parts;
    this.#parts = parts;
    this.#store = new LocalStore(driver, system.newId(), system.now);
    this.#downloads = new Downloads(link, system.steady);
    this.#uploadSize = new PageSize(system.steady);
    this.#lag = new LagTracker(this.#store, system.steady, pace.takeoverMs);
    driver.keepsExpired = (base) => this.#keepsExpired(base);
    link.onWake = () => {
      this.#refreshAt = 0;
      this.#onChange();
    };
    void this.#run();
  }

  get state(): UplinkState {
    return {
      contactAt: this.#contactAt,
      backlog: this.#view === null ? null : this.#backlog,
      isSending: this.#sender !== null,
      error: this.#errors.get('link') ?? this.#errors.get('send') ?? this.#problem,
    };
  }

  /** The warnings for `barista status`. */
  get notices(): readonly string[] {
    const { error } = this.state;
    return error === null ? [] : [`${error.message}. ${error.advice}`];
  }

  close(): void {
    this.#isClosed = true;
    this.#parts.link.close();
    this.#standBy();
    this.#cancelPause();
  }

  async #run(): Promise<void> {
    const { pace, system } = this.#parts;
    while (!this.#isClosed) {
      try {
        // The pause of no length lets the replica serve its clients between two steps that need no call.
        const hasMore = await this.#turn();
        if (hasMore) await this.#pause(0);
        else await this.#idle();
        if (this.#errors.size === 0) this.#failures = 0;
      } catch {
        // `#attempt` has recorded the error. After any doubt, only the hub knows the position.
        this.#refreshAt = 0;
        const ms = backoffMs(FIRST_RETRY_MS, this.#failures, pace.retryMsMax);
        this.#failures += 1;
        await this.#pause(ms * (0.5 + system.random() / 2));
      }
    }
  }

  /** Moves at most one page of each kind, so that none starves the others. True if more are waiting. */
  async #turn(): Promise<boolean> {
    this.#isWoken = false;
    if (this.#parts.system.steady() >= this.#refreshAt) await this.#attempt('link', () => this.#refresh());
    const outcomes: (boolean | BaristaError)[] = [];
    const steps = [
      ['recover', (view: HubView) => this.#recover(view)],
      ['feed', (view: HubView) => this.#applyFeeds(view)],
      ['send', (view: HubView) => this.#send(view)],
    ] as const;
    for (const [part, step] of steps) {
      // The replica may have learned of a fork from a peer while the last step waited, so each step aligns the view again.
      const view = this.#view as HubView;
      const aligned = async (): Promise<boolean> => (view.align() ? step(view) : this.#refreshSoon());
      if (!this.#isClosed) outcomes.push(await this.#attempt(part, aligned).catch(toBaristaError));
    }
    const failure = outcomes.find((outcome) => outcome instanceof BaristaError);
    if (outcomes.includes(true)) {
      // Progress ends the backoff. Otherwise a link that often drops would carry less and less.
      if (failure === undefined) this.#failures = Math.min(this.#failures, 1);
      else this.#refreshAt = 0;
      return true;
    }
    if (failure !== undefined) throw failure;
    this.#updateLag();
    // The status should not wait for the next regular report.
    if (this.#reported !== summaryOf(this.#report())) this.#refreshSoon(this.#parts.pace.lingerMs);
    return false;
  }

  /** Records a failure, and logs it unless it is the same as before. */
  async #attempt<T>(part: Part, work: () => Promise<T>): Promise<T> {
    try {
      const result = await work();
      const hadFailed = this.#errors.delete(part);
      if (hadFailed && this.#errors.size === 0) this.#parts.log.info({}, 'the link to the hub works again');
      return result;
    } catch (thrown) {
      const error = toBaristaError(thrown);
      if ([...this.#errors.values()].every(({ code }) => code !== error.code)) this.#warn(error);
      this.#errors.set(part, error);
      throw error;
    }
  }

  #warn({ code, message, advice }: BaristaError): void {
    if (!this.#isClosed) this.#parts.log.warn({ code }, `${message}. ${advice}`);
  }

  #refreshSoon(ms = FIRST_RETRY_MS): false {
    this.#refreshAt = Math.min(this.#refreshAt, this.#parts.system.steady() + ms);
    return false;
  }

  /** Reports to the hub, and learns its position and the feeds. */
  async #refresh(): Promise<void> {
    const { link, pace, system } = this.#parts;
    this.#refreshAt = system.steady() + pace.reportMs;
    const { core } = this.#store;
    const own = this.#view === null ? null : this.#report();
    const caughtUpWith = this.#lag.isCaughtUp ? this.#view?.position.page : undefined;
    const report = own && { ...own, caughtUpWith, seen: core.seen().sorted(), members: core.status.members };
    const wantsPeers = this.#lag.isLacking;
    const askedAt = system.steady();
    const { head } = await link.call({ call: 'state', report, wantsPeers });
    const { position, heads, prefixes, peers = null } = head;
    this.#appliedEarlier = head.applied ?? this.#appliedEarlier;
    this.#contactAt = system.now();
    this.#reported = own === null ? '' : summaryOf(own);
    const history = await this.#historyAt(position);
    if (history === null) return this.#refresh();
    const hasMoved = this.#view?.position.page !== position.page;
    const view = new HubView(this.#store, position, history, prefixes);
    this.#view = view;
    this.#heads = new Map(heads);
    this.#peers = peers;
    this.#lag.heard(askedAt, hasMoved);
    if (!view.align()) return this.#standBy();
    this.#updateLag();
    // A replica that had all writes has sent the last page, so it will send those of this one too.
    const isRelieved = hasMoved && !this.#isLastSender && view.cursor.isMerging !== true;
    const canContinue = this.#sender?.continues(view) ?? true;
    if (!canContinue || isRelieved) this.#standBy();
    // A replica without peers may recover at once, but `nextAction` needs the hub's list of replicas, which this call omitted.
    if (this.#lag.isLacking && !wantsPeers && core.membership.alone) this.#refreshSoon();
    const { problem } = this.#lag.nextAction(view, this.#peers);
    if (problem !== null && problem.message !== this.#warned) this.#warn(problem);
    this.#warned = problem?.message ?? null;
  }

  /** The history that belongs to a position; null if the hub has moved on since. */
  async #historyAt({ page, cursor }: Position): Promise<SiteHistory | null> {
    const wanted = cursor === null ? undefined : decodeCursor(cursor).history;
    const known = this.#history;
    if (known !== null) {
      // A cursor that names no history says nothing about changes of it, so that one holds only at the same position.
      const isCurrent = wanted === undefined ? known.page === page : known.history.page === wanted;
      if (isCurrent) return known.history;
    }
    const history = historyOf((await this.#downloads.fetch([HISTORY_KEY])).rows.get(HISTORY_KEY));
    const isRepeated = known?.page === page && known.history.page === history.page;
    this.#history = { history, page };
    if (wanted === undefined || history.page === wanted) return history;
    // The position and the row are read in two calls, so normally another replica has committed a page between them. If
    // the same mismatch recurs, no page was committed: the row was deleted, and the next page recreates it.
    return isRepeated ? { ...history, page: null } : null;
  }

  /** Takes note of the present work, and wakes up when it is overdue. */
  #updateLag(): void {
    const dueAt = this.#lag.update(this.#view as HubView, this.#heads);
    if (dueAt !== null) this.#refreshAt = Math.min(this.#refreshAt, dueAt);
  }

  get #isLastSender(): boolean {
    const { id } = this.#store.core;
    return (this.#view?.cursor.sender ?? id) === id;
  }

  async #send(view: HubView): Promise<boolean> {
    const { system } = this.#parts;
    if (this.#recovery !== null || view.isStranger) {
      this.#standBy();
      return false;
    }
    if (this.#sender === null) {
      if (!this.#isLastSender && !this.#lag.mustTakeOver(view)) return false;
      this.#sender = this.#newSender(view);
    }
    const begun = system.steady();
    const progress = await this.#sender.step(view);
    if (progress.kind === 'ended') this.#standBy();
    // The hub may refuse the page because the site's position is locked, so the next attempt waits.
    if (progress.kind === 'stale') await this.#pause(FIRST_RETRY_MS * system.random());
    if (progress.kind === 'ended' || progress.kind === 'stale') this.#refreshAt = 0;
    if (progress.kind !== 'sent') return progress.kind !== 'idle';
    this.#view = progress.view;
    this.#history = { history: progress.view.history, page: progress.view.position.page };
    this.#lag.sent(begun);
    this.#smallPageAt = progress.isSmall ? system.steady() : null;
    if (!progress.isLast) return true;
    // A feed may have waited for this replica to become the sender.
    return this.#update === null && this.#mayUpdate(progress.view) && !this.#errors.has('feed');
  }

  #newSender(view: HubView): Sender {
    const { link, system, log } = this.#parts;
    const parts: SenderParts = {
      store: this.#store,
      link,
      downloads: this.#downloads,
      size: this.#uploadSize,
      newId: system.newId,
      report: (backlog, cursor) => this.#pageReport(backlog, cursor),
      onChange: () => this.#onChange(),
    };
    const sender = new Sender(parts, view);
    if (view.position.cursor === null && view.position.copy > 0)
      log.info({}, 'sending a new copy of all keys to the hub');
    return sender;
  }

  #standBy(): void {
    this.#sender?.close();
    this.#sender = null;
  }

  #mayUpdate(view: HubView): boolean {
    const { isReadable } = this.#store.core.reader.claimed;
    const isInCharge = this.#sender !== null || this.#isLastSender || this.#lag.areFeedsOverdue;
    const isFree = isReadable && this.#recovery === null && !this.#isFeedAtHub && !view.isStranger;
    return isInCharge && isFree && needsUpdate(this.#store, this.#heads);
  }

  async #applyFeeds(view: HubView): Promise<boolean> {
    const isLacking = view.lacking().size > 0;
    this.#isFeedAtHub &&= isLacking;
    if (this.#update?.isValid(this.#heads) === false) this.#update = null;
    if (!this.#mayUpdate(view)) return false;
    if (this.#update === null) {
      this.#isFeedAtHub = isLacking && (await this.#hasHubAppliedMore());
      if (!this.#isFeedAtHub) this.#update = new FeedUpdate(this.#store, this.#heads);
      return true;
    }
    const isComplete = await this.#update.step(this.#downloads);
    if (!isComplete) return true;
    this.#update = null;
    if (!needsUpdate(this.#store, this.#heads)) return true;
    // The update has read every feed to its end, and has not reached the heads. They may be from before the engine was
    // restored. Another update would start at once and find nothing, so they are lowered until the hub reports new ones.
    this.#heads = new Map([...this.#heads].map(([feed, head]) => [feed, Math.min(head, appliedOf(this.#store, feed))]));
    return this.#refreshSoon(this.#parts.pace.lingerMs);
  }

  async #hasHubAppliedMore(): Promise<boolean> {
    if (this.#appliedEarlier.some(([feed, seq]) => seq > appliedOf(this.#store, feed))) return true;
    for (const [feed, head] of this.#heads) {
      const key = markerOf(feed);
      const applied = appliedOf(this.#store, feed);
      const row = applied < head ? (await this.#downloads.fetch([key])).rows.get(key) : undefined;
      if (row?.value != null && Number(lossyTextOf(row.value)) > applied) return true;
    }
    return false;
  }

  async #recover(view: HubView): Promise<boolean> {
    if (view.lacking().size === 0) this.#recovery = null;
    else if (this.#recovery === null && this.#store.core.reader.claimed.isReadable) {
      const { kind } = this.#lag.nextAction(view, this.#peers);
      // With `link`, a peer should bring the writes. But the site's feeds stand still until this replica has the entries
      // that the peer has applied, so it then takes them from the hub.
      if (kind === 'recover' || (kind === 'link' && this.#isFeedAtHub))
        this.#recovery = new Recovery(this.#store, view);
    }
    const recovery = this.#recovery;
    if (recovery === null) return false;
    this.#standBy();
    const { head, rows } = await this.#downloads.scan(recovery.after, recovery.since);
    // The recovery continues only if this page is taken. After a refusal or an error, another one starts from a new view.
    this.#recovery = null;
    const isTaken = recovery.accepts(head.position) && recovery.take(rows);
    if (!isTaken) return this.#refreshSoon();
    if (head.next === null) {
      recovery.finish();
      adoptMarkers(this.#store, this.#appliedEarlier);
      this.#isFeedAtHub = false;
      this.#peers = null;
      this.#parts.log.info({}, 'recovered the writes that only the hub had');
    } else {
      this.#recovery = recovery;
      recovery.after = head.next;
    }
    await this.#store.settle();
    return true;
  }

  /** True if an expired value must stay, because the hub may lack it. Its stamp says nothing about its age. */
  #keepsExpired(base: State): boolean {
    const { core } = this.#store;
    const { claimed } = core.reader;
    const expiresAt = core.exchange.utcOf(startOf(base, core.rules).expires ?? 0);
    if (expiresAt === null || expiresAt <= claimed.droppable(this.#store.now()) - EXPIRED_KEPT_MS) return false;
    const seen = this.#view?.seen;
    // A write that is not claimed has come from the hub.
    return seen === undefined || stampsOf(base).some((stamp) => claimed.seen.includes(stamp) && !seen.includes(stamp));
  }

  get #backlog(): number {
    if (this.#sender !== null) return this.#sender.backlog;
    const { core } = this.#store;
    const view = this.#view as HubView;
    if (view.cursor.seen === null) return Math.max(1, core.status.counts.keys);
    return view.seen.dominates(core.seen()) ? 0 : Math.max(1, core.reader.claimed.writesBeyond(view.seen));
  }

  /** The problems that a page does not solve. */
  get #problem(): BaristaError | null {
    const failed = this.#errors.get('feed') ?? this.#errors.get('recover') ?? this.#sender?.problem;
    return failed ?? (this.#view === null ? null : this.#lag.nextAction(this.#view, this.#peers).problem);
  }

  #report(backlog = this.#backlog, error = this.#errors.get('send') ?? this.#problem): Report {
    const { id: replica, origin } = this.#store.core;
    const problem = error === null ? null : `${error.message}. ${error.advice}`.slice(0, PROBLEM_LENGTH_MAX);
    const applied = [...this.#heads.keys()].map((feed) => [feed, appliedOf(this.#store, feed)] as const);
    const isSending = this.#sender !== null;
    return { replica, origin, isSending, backlog, applied, problem, lagMs: this.#lag.lagMs };
  }

  #pageReport(backlog: number, cursor: SiteCursor): Report {
    const report = this.#report(backlog, this.#problem);
    const isSettled = cursor.isMerging !== true && cursor.merged === null && !cursor.mustSweep;
    const isCaughtUp = backlog === 0 && isSettled && !needsUpdate(this.#store, this.#heads);
    return isCaughtUp ? { ...report, lagMs: 0 } : report;
  }

  #onChange(): void {
    this.#isWoken = true;
    this.#wake();
  }

  /** Waits for the next refresh, or for a change. The pause after a change fills the page, and spreads the sites out. */
  async #idle(): Promise<void> {
    const { pace, system } = this.#parts;
    this.#wake = () => this.#cancelPause();
    if (!this.#isWoken) await this.#pause(this.#refreshAt - system.steady());
    this.#wake = () => undefined;
    const restMs = (this.#smallPageAt ?? Number.NEGATIVE_INFINITY) + pace.intervalMs - system.steady();
    if (this.#isWoken) await this.#pause(Math.max(restMs, pace.lingerMs * (0.5 + system.random())));
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.#isClosed) return resolve();
      const cancel = this.#parts.system.after(Math.max(0, ms), resolve);
      this.#cancelPause = () => resolve(cancel());
    });
  }
}

/** The parts of a report whose change the hub should learn at once. */
function summaryOf({ origin, problem, applied, isSending }: Report): string {
  return JSON.stringify([origin, problem, applied, isSending]);
}
