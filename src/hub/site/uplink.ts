import { BaristaError, type ErrorCode, toBaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { Driver } from '../../kv/driver/driver.js';
import { type Pace, REFUSED_RETRY_MS_MAX } from '../limits.js';
import type { HubCalls } from '../protocol.js';
import { Downloads } from './downloads.js';
import { keepsExpired } from './expired.js';
import { FeedFollower } from './feed-follower.js';
import { HistoryCache } from './history-cache.js';
import { HubView } from './hub-view.js';
import { LagTracker } from './lag-tracker.js';
import { LocalStore } from './local-store.js';
import { PageSize } from './page-size.js';
import { ReadAhead } from './read-ahead.js';
import { Recovery } from './recovery.js';
import { Reporter } from './reporter.js';
import { type SitePermissions, SiteRevocations } from './revocations.js';
import { Sender, type SenderParts } from './sender.js';
import { type Job, UplinkErrors } from './uplink-errors.js';
import type { UplinkPhase } from './uplink-phase.js';
import { type System, UplinkSchedule } from './uplink-schedule.js';

/** The verdicts of a worker that no retry changes. */
const REFUSALS: readonly (ErrorCode | undefined)[] = ['ERR_DENIED', 'ERR_VERSION_MISMATCH'];
const REFUSED_ADVICE = `The replica retries within ${REFUSED_RETRY_MS_MAX / 60_000} minutes, or when it is restarted.`;

/** The largest part of a transfer's time that the reports of its progress may take. */
const REPORT_COST_MAX = 0.03;

export interface UplinkParts {
  readonly driver: Driver;
  readonly link: HubCalls;
  readonly pace: Pace;
  readonly system: System;
  readonly log: Log;
  /** Absent if the replica has no certificates. */
  readonly permissions?: SitePermissions | undefined;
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
 * `UplinkPhase` has the states and their transitions.
 */
export class Uplink {
  readonly #parts: UplinkParts;
  readonly #store: LocalStore;
  readonly #downloads: Downloads;
  readonly #uploadSize: PageSize;
  readonly #history: HistoryCache;
  readonly #feeds: FeedFollower;
  readonly #revocations: SiteRevocations;
  readonly #lag: LagTracker;
  readonly #schedule: UplinkSchedule;
  readonly #errors: UplinkErrors;
  readonly #reporter: Reporter;
  #phase: UplinkPhase = { kind: 'connecting', view: null };
  #contactAt: number | null = null;
  /** True if the last turn left changes to send. */
  #isUploading = false;

  /** Connects in the background. */
  constructor(parts: UplinkParts) {
    const { driver, link, system, pace, log } = parts;
    this.#parts = parts;
    this.#store = new LocalStore(driver, system.newId(), system.now);
    const another = link.another?.bind(link);
    this.#downloads = new Downloads(
      link,
      system.steady,
      another && new ReadAhead(another, system.after, pace.lingerMs),
    );
    this.#uploadSize = new PageSize(link, system.steady);
    this.#history = new HistoryCache(this.#downloads);
    this.#feeds = new FeedFollower(this.#store, this.#downloads);
    this.#revocations = new SiteRevocations(this.#store, parts.permissions);
    this.#lag = new LagTracker(this.#store, system.steady, pace.takeoverMs);
    this.#schedule = new UplinkSchedule(system, pace);
    this.#errors = new UplinkErrors(log, () => this.#isClosed);
    this.#reporter = new Reporter({
      store: this.#store,
      lag: this.#lag,
      feeds: this.#feeds,
      errors: this.#errors,
      phase: () => this.#phase,
    });
    driver.keepsExpired = (base) => keepsExpired(base, this.#store, this.#phase.view);
    link.onWake = () => {
      this.#schedule.refreshNext();
      this.#schedule.wake();
    };
    void this.#run();
  }

  get state(): UplinkState {
    const { kind, view } = this.#phase;
    return {
      contactAt: this.#contactAt,
      backlog: view === null ? null : this.#reporter.backlog(view),
      isSending: kind === 'sending',
      error: this.#errors.of('link') ?? this.#reporter.problem,
    };
  }

  /** The warnings for `barista status`. */
  get notices(): readonly string[] {
    const { error } = this.state;
    const retries = REFUSALS.includes(error?.code) ? ` ${REFUSED_ADVICE}` : '';
    return error === null ? [] : [`${error.message}. ${error.advice}${retries}`];
  }

  close(): void {
    this.#enter({ kind: 'closed', view: this.#phase.view });
    this.#parts.link.close();
    this.#downloads.expectNothing();
    this.#schedule.stop();
  }

  get #isClosed(): boolean {
    return this.#phase.kind === 'closed';
  }

  /** Changes the state. A step that was in flight at `close` cannot reopen the uplink. */
  #enter(next: UplinkPhase): void {
    const left = this.#phase;
    if (left.kind === 'closed') return;
    this.#phase = next;
    if (left.kind === 'sending') left.sender.close();
  }

  #stopSending(): void {
    if (this.#phase.kind === 'sending') this.#enter({ kind: 'standing-by', view: this.#phase.view });
  }

  /** Continues in the same state with a newer view. The first view ends `connecting`. */
  #adopt(view: HubView): void {
    this.#phase = this.#phase.kind === 'connecting' ? { kind: 'standing-by', view } : { ...this.#phase, view };
  }

  async #run(): Promise<void> {
    const schedule = this.#schedule;
    while (!this.#isClosed) {
      try {
        const hasMore = await this.#turn();
        await (hasMore ? schedule.yield() : schedule.idle());
        if (this.#errors.isEmpty) schedule.resetBackoff();
      } catch {
        // `#errors` has recorded the error. After any doubt, only the hub knows the position.
        schedule.refreshNext();
        const isRefused = REFUSALS.includes(this.#errors.of('link')?.code);
        await (isRefused ? schedule.backOffRefused(() => this.#parts.link.credentials?.() ?? '') : schedule.backOff());
      }
    }
  }

  /** Moves at most one page of each kind, so that none starves the others. True if more are waiting. */
  async #turn(): Promise<boolean> {
    const schedule = this.#schedule;
    schedule.beginTurn();
    if (schedule.takeRefresh(() => this.#isRefreshNeedless(), this.#isRefreshCostly))
      await this.#errors.attempt('link', () => this.#refresh());
    const outcomes = [
      await this.#step('recover', (view) => this.#recover(view)),
      await this.#step('feed', (view) => this.#applyFeeds(view)),
      await this.#step('send', (view) => this.#send(view)),
    ];
    this.#isUploading = outcomes.at(-1) === true;
    const failure = outcomes.find((outcome) => outcome instanceof BaristaError);
    if (outcomes.includes(true)) {
      if (failure === undefined) schedule.progressed();
      else schedule.refreshNext();
      return true;
    }
    if (failure !== undefined) throw failure;
    // The first turn begins with a refresh, and so does each turn after a failed one.
    const view = this.#phase.view as HubView;
    this.#updateLag(view);
    // The status should not wait for the next regular report.
    if (this.#reporter.hasNews(view)) schedule.refreshSoon(this.#parts.pace.lingerMs);
    return false;
  }

  /** Runs one step of a job. Returns its error, or true if more steps are waiting. */
  async #step(job: Job, step: (view: HubView) => Promise<boolean>): Promise<boolean | BaristaError> {
    const phase = this.#phase;
    if (phase.kind === 'connecting' || phase.kind === 'closed') return false;
    const aligned = async (): Promise<boolean> => {
      // The replica may have learned of a fork from a peer while the last step waited, so each step aligns the view again.
      if (phase.view.align()) return step(phase.view);
      this.#schedule.refreshSoon();
      return false;
    };
    return this.#errors.attempt(job, aligned).catch(toBaristaError);
  }

  /** True if the hub knows all that a report would say. While the replica lacks writes, it watches its peers' reports. */
  #isRefreshNeedless(): boolean {
    const { view } = this.#phase;
    const isCalm = this.#parts.link.isQuiet === true && this.#errors.isEmpty && !this.#lag.isLacking;
    return isCalm && view !== null && this.#reporter.isKnown(view, this.#isRefreshCostly);
  }

  /** True between the pages of an upload on a distant link, which a report would leave idle for a round trip. */
  get #isRefreshCostly(): boolean {
    const { link, pace } = this.#parts;
    return this.#isUploading && (link.roundTripMs ?? 0) > REPORT_COST_MAX * pace.reportMs;
  }

  /** Reports to the hub, and learns its position and the feeds. */
  async #refresh(): Promise<void> {
    const { link, system } = this.#parts;
    const { core } = this.#store;
    const former = this.#phase.view;
    this.#schedule.refreshing(this.#isRefreshCostly);
    const own = former && this.#reporter.whole(former);
    const report = own && link.isQuiet === true ? { ...own, quietMs: this.#schedule.quietMs } : own;
    const wantsPeers = this.#lag.isLacking;
    const askedAt = system.steady();
    const { head } = await link.call({ call: 'state', report, wantsPeers });
    const { position, heads, prefixes, peers = null } = head;
    this.#feeds.appliedEarlier = head.applied ?? this.#feeds.appliedEarlier;
    this.#contactAt = system.now();
    this.#reporter.delivered(report);
    const history = await this.#history.at(position);
    if (history === null) return this.#refresh();
    const hasMoved = former?.position.page !== position.page;
    const view = new HubView(this.#store, position, history, prefixes, this.#revocations);
    this.#adopt(view);
    this.#feeds.heads = new Map(heads);
    const isAligned = view.align();
    // Without the list of peers no recovery begins. It must wait for the revocations, which need an aligned view.
    this.#lag.heard({ askedAt, hasMoved, peers: isAligned ? peers : null });
    if (!isAligned) return this.#stopSending();
    this.#updateLag(view);
    // A replica that had all writes has sent the last page, so it will send those of this one too.
    const isRelieved = hasMoved && !this.#isLastSender(view) && view.cursor.isMerging !== true;
    if (this.#phase.kind === 'sending' && (!this.#phase.sender.continues(view) || isRelieved)) this.#stopSending();
    // A replica without peers may recover at once, but `nextAction` needs the hub's list of replicas, which this call
    // omitted.
    if (this.#lag.isLacking && !wantsPeers && core.membership.alone) this.#schedule.refreshSoon();
    if (await this.#revocations.exchange(link, head.revocations, view)) return this.#refresh();
    this.#errors.warnOnce(this.#lag.nextAction(view).problem);
  }

  /** Records the present work, and schedules a refresh for the time at which it is overdue. */
  #updateLag(view: HubView): void {
    const dueAt = this.#lag.update(view, this.#feeds.heads);
    if (dueAt !== null) this.#schedule.refreshBy(dueAt);
  }

  #isLastSender(view: HubView): boolean {
    const { id } = this.#store.core;
    return (view.cursor.sender ?? id) === id;
  }

  /** Takes one page of the writes that only the hub has. */
  async #recover(view: HubView): Promise<boolean> {
    if (view.lacking().size === 0) {
      if (this.#phase.kind === 'recovering') this.#enter({ kind: 'standing-by', view });
    } else if (this.#phase.kind !== 'recovering' && this.#mustRecover(view)) {
      if (view.isStranger) this.#lag.arrival.adopt(view);
      this.#enter({ kind: 'recovering', view, recovery: new Recovery(this.#store, view) });
    }
    if (this.#phase.kind !== 'recovering') return false;
    const { recovery } = this.#phase;
    const { head, rows } = await this.#downloads.scan(recovery.after, recovery.since);
    // The recovery continues only if this page is taken. After a refusal or an error, another one starts from a new view.
    this.#enter({ kind: 'standing-by', view });
    const isTaken = recovery.accepts(head.position) && recovery.take(rows);
    if (!isTaken) {
      this.#schedule.refreshSoon();
      return false;
    }
    if (head.next === null) {
      recovery.finish();
      this.#feeds.recovered();
      this.#lag.recovered();
      this.#parts.log.info({}, 'recovered the writes that only the hub had');
    } else {
      recovery.after = head.next;
      this.#enter({ kind: 'recovering', view, recovery });
    }
    await this.#store.settle();
    return true;
  }

  #mustRecover(view: HubView): boolean {
    if (!this.#store.core.reader.claimed.isReadable) return false;
    const { kind } = this.#lag.nextAction(view);
    // With `link`, a peer should bring the writes. But the site's feeds stand still until this replica has the entries
    // that the peer has applied, so it then takes them from the hub.
    return kind === 'recover' || (kind === 'link' && this.#feeds.phase === 'applied-elsewhere');
  }

  /** Takes one page of the site's feeds. */
  async #applyFeeds(view: HubView): Promise<boolean> {
    this.#feeds.review(view);
    const outcome = this.#mustApplyFeeds(view) ? await this.#feeds.step(view) : null;
    if (outcome === null || this.#isClosed) {
      this.#downloads.expectNothing();
      return false;
    }
    if (outcome === 'ready' && view.align()) return this.#applyFeeds(view);
    if (outcome !== 'stale') return true;
    this.#schedule.refreshSoon(this.#parts.pace.lingerMs);
    return false;
  }

  #mustApplyFeeds(view: HubView): boolean {
    const { kind } = this.#phase;
    const isInCharge = kind === 'sending' || this.#isLastSender(view) || this.#lag.areFeedsOverdue;
    return isInCharge && kind !== 'recovering' && this.#feeds.isDue(view);
  }

  /** Sends one page of the site's changes. */
  async #send(view: HubView): Promise<boolean> {
    if (this.#phase.kind === 'recovering') return false;
    if (view.isStranger) this.#stopSending();
    else if (this.#phase.kind === 'standing-by' && (this.#isLastSender(view) || this.#lag.mustTakeOver(view)))
      this.#startSending(view);
    if (this.#phase.kind !== 'sending') return false;
    const begunAt = this.#parts.system.steady();
    const progress = await this.#phase.sender.step(view);
    switch (progress.kind) {
      case 'idle':
        return false;
      case 'more':
        return true;
      case 'ended':
        this.#stopSending();
        this.#schedule.refreshNext();
        return true;
      case 'stale':
        // The hub may refuse the page because the site's position is locked, so the next attempt waits.
        await this.#schedule.jitter();
        this.#schedule.refreshNext();
        return true;
      case 'sent':
        this.#adopt(progress.view);
        this.#history.sent(progress.view);
        this.#lag.sent(begunAt);
        this.#schedule.sent(progress);
        return !progress.isLast || this.#isFeedWaiting(progress.view);
    }
  }

  /** A feed may have waited for this replica to become the sender. */
  #isFeedWaiting(view: HubView): boolean {
    return this.#feeds.phase === 'idle' && this.#mustApplyFeeds(view) && this.#errors.of('feed') === null;
  }

  #startSending(view: HubView): void {
    const { link, system, log } = this.#parts;
    const parts: SenderParts = {
      store: this.#store,
      link,
      downloads: this.#downloads,
      size: this.#uploadSize,
      newId: system.newId,
      report: (backlog, cursor) => this.#reporter.ofPage(backlog, cursor),
      onChange: () => this.#schedule.wake(),
    };
    this.#enter({ kind: 'sending', view, sender: new Sender(parts, view) });
    if (view.position.cursor === null && view.position.copy > 0)
      log.info({}, 'sending a new copy of all keys to the hub');
  }
}
