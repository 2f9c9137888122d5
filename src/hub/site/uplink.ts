import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import type { Driver } from '../../kv/driver/driver.js';
import { monotonicMs } from '../../net/system.js';
import type { CredentialFiles } from '../../net/tls/credential-files.js';
import type { Position, Report } from '../engine.js';
import { DEFAULT_PACE, type Pace, PROBLEM_LENGTH_MAX } from '../limits.js';
import { decodeCursor, RESTORED_KEY, type Restored, type SiteCursor } from './cursor.js';
import { appliedOf, applyEntries, LocalStore } from './feeds.js';
import { HubLink } from './link.js';
import type { HubOptions } from './options.js';
import { Sender } from './sender.js';

const FIRST_RETRY_MS = 100;
/** A replica that keeps losing to another waits up to this many times longer before it takes over. */
const PATIENCE_FACTOR_MAX = 32;

/** What can fail: reaching the hub, sending a page, and applying a feed. */
type Part = 'link' | 'send' | 'feed';

export interface UplinkParts {
  readonly driver: Driver;
  /** The replica's certificates, if any. */
  readonly certificates: CredentialFiles | null;
  readonly log: Log;
}

/** A replica's view of its hub. */
export interface UplinkState {
  /** The Unix time of the hub's last answer, in milliseconds; null if it has not answered since the start. */
  readonly contactAt: number | null;
  /** The approximate number of changes that the hub lacks; null until it has answered. */
  readonly backlog: number | null;
  /** True if this replica is the one that sends. */
  readonly isSending: boolean;
  /** Why changes or feeds do not pass; null if they do. */
  readonly error: BaristaError | null;
}

/**
 * Connects a replica to its hub: it sends the site's changes, and applies the site's feeds.
 *
 * Several replicas of a site may have one. Correctness needs no agreement between them, since the hub accepts only a page
 * that follows its position. To save traffic, a replica stands by while another makes progress.
 */
export class Uplink {
  readonly #parts: UplinkParts;
  readonly #pace: Pace;
  readonly #link: HubLink;
  readonly #store: LocalStore;
  /** Null while the replica stands by. */
  #sender: Sender | null = null;
  /** The hub's page at the last contact, and its cursor when this replica last stood by. */
  #page: string | null = null;
  #cursor: SiteCursor | null = null;
  #heads = new Map<string, number>();
  #applied = new Map<string, number>();
  /** Set while there is work and the hub's position does not move. */
  #stalled: { readonly page: string; readonly since: number } | null = null;
  #patienceMs: number;
  /** True if this replica applies the feeds. */
  #isInCharge = false;
  /** True if the replica lacks writes that the hub has. That is normal for a moment, while another replica sends. */
  #isBehind = false;
  /** The monotonic time at which to ask the hub for its state again. */
  #refreshAt = 0;
  #contactAt: number | null = null;
  readonly #errors = new Map<Part, BaristaError>();
  #isWoken = false;
  #wake: () => void = () => undefined;
  #cancelPause: () => void = () => undefined;
  #isClosed = false;

  /** Connects in the background. Throws ERR_OPTION if the options are invalid. */
  constructor(options: HubOptions, parts: UplinkParts) {
    this.#parts = parts;
    this.#pace = options.pace ?? DEFAULT_PACE;
    this.#patienceMs = this.#pace.takeoverMs;
    this.#store = new LocalStore(parts.driver);
    this.#link = new HubLink(parts.driver.feeds.core.terms.cluster, options, parts.certificates);
    this.#link.onWake = () => {
      this.#refreshAt = 0;
      this.#onChange();
    };
    void this.#run();
  }

  get state(): UplinkState {
    return {
      contactAt: this.#contactAt,
      backlog: this.#contactAt === null ? null : this.#backlog,
      isSending: this.#sender !== null,
      error: this.#errors.get('link') ?? this.#problem,
    };
  }

  /** The warnings for `barista status`. */
  get notices(): readonly string[] {
    const { error } = this.state;
    return error === null ? [] : [`${error.message}. ${error.advice}`];
  }

  close(): void {
    this.#isClosed = true;
    this.#link.close();
    this.#sender?.close();
    this.#cancelPause();
  }

  async #run(): Promise<void> {
    for (let failures = 0; !this.#isClosed; ) {
      try {
        const hasMore = await this.#turn();
        if (!this.#errors.has('send')) failures = 0;
        if (!hasMore) await this.#idle();
      } catch {
        // `#attempt` has recorded the error. After any doubt, only the hub knows the position.
        this.#refreshAt = 0;
        await this.#pause(
          Math.min(FIRST_RETRY_MS * 2 ** failures++, this.#pace.retryMsMax) * (0.5 + Math.random() / 2),
        );
      }
    }
  }

  /** Moves at most one page in each direction, so that neither starves the other. True if more are waiting. */
  async #turn(): Promise<boolean> {
    this.#isWoken = false;
    if (monotonicMs() >= this.#refreshAt) {
      await this.#attempt('link', this.#refresh());
      this.#recover('link');
    }
    const feed = this.#isInCharge ? this.#pendingFeed : undefined;
    if (feed !== undefined) await this.#attempt('feed', this.#applyPage(feed)).catch(() => undefined);
    const progress = this.#sender === null ? 'idle' : await this.#attempt('send', this.#sender.step());
    if (progress === 'idle' || progress === 'sent') this.#recover('send');
    if (progress === 'ended') this.#standBy();
    if (progress === 'ended' || progress === 'stale') this.#refreshAt = 0;
    return feed !== undefined || progress !== 'idle';
  }

  /** Records a failure, and logs it unless it is the same as before. */
  async #attempt<T>(part: Part, work: Promise<T>): Promise<T> {
    try {
      return await work;
    } catch (thrown) {
      const error = toBaristaError(thrown);
      if ([...this.#errors.values()].every(({ code }) => code !== error.code)) this.#warn(error);
      this.#errors.set(part, error);
      throw error;
    }
  }

  #recover(part: Part): void {
    if (this.#errors.delete(part) && this.#errors.size === 0)
      this.#parts.log.info({}, 'the link to the hub works again');
  }

  #warn({ code, message, advice }: BaristaError): void {
    if (!this.#isClosed) this.#parts.log.warn({ code }, `${message}. ${advice}`);
  }

  /** Learns the hub's position and the feeds, and reports to it. */
  async #refresh(): Promise<void> {
    this.#refreshAt = monotonicMs() + this.#pace.reportMs;
    const report = this.#sender === null ? null : this.#report(this.#backlog);
    const { position, heads } = (await this.#link.call({ call: 'state', report })).head;
    this.#contactAt = Date.now();
    const applied = await Promise.all(heads.map(async ([feed]) => [feed, await appliedOf(this.#store, feed)] as const));
    [this.#heads, this.#applied] = [new Map(heads), new Map(applied)];
    if (this.#pendingFeed === undefined) this.#recover('feed');
    const isQuiet = position.page === this.#page;
    this.#page = position.page;
    if (this.#sender?.recognizes(position) === true) return;
    if (this.#sender !== null)
      this.#patienceMs = Math.min(2 * this.#patienceMs, PATIENCE_FACTOR_MAX * this.#pace.takeoverMs);
    this.#standBy();
    await this.#decide(position);
    // A replica that stands by keeps the contact fresh while no pages arrive. One that merely lags has nothing to say.
    const isReporting = this.#sender === null && (this.#isBehind ? this.#isInCharge : isQuiet);
    if (isReporting) await this.#link.call({ call: 'state', report: this.#report(this.#backlog) });
  }

  /** Takes over if this replica sent the last page, or the one that did has stalled. */
  async #decide(position: Position): Promise<void> {
    const cursor = await this.#cursorAt(position);
    const { feeds } = this.#parts.driver;
    const { id, reader } = feeds.core;
    const wasBlocked = this.#isBehind && this.#isInCharge;
    this.#cursor = cursor;
    this.#isBehind = cursor !== null && reader.claimed.coverageOf(cursor.reached) !== 'covered';
    this.#isInCharge = this.#hasWaited(position) || (cursor?.sender ?? id) === id;
    if (!this.#isInCharge || this.#isClosed) return;
    if (this.#isBehind) return wasBlocked ? undefined : this.#warn(this.#blocked);
    const report = (backlog: number): Report => this.#report(backlog, this.#errors.get('feed') ?? null);
    this.#sender = new Sender({ feeds, link: this.#link, report, onChange: () => this.#onChange() }, position, cursor);
    if (this.#sender.isCopyingAgain) this.#parts.log.info({}, 'sending a new copy of all keys to the hub');
  }

  /** The hub's cursor, in terms of a restored site's own writes if that is the site's first contact. */
  async #cursorAt({ page, cursor: text }: Position): Promise<SiteCursor | null> {
    if (text === null) return null;
    const [cursor, record] = [decodeCursor(text), await this.#store.text(RESTORED_KEY)];
    const restored = record === null ? null : decodeCursor<Restored>(record);
    if (restored?.page !== page) return cursor;
    return { ...cursor, sender: null, seen: restored.seen, reached: restored.seen, walked: null, mustSweep: false };
  }

  /** True once work has been pending for the whole patience, without a page from another replica. */
  #hasWaited({ page }: Position): boolean {
    const now = monotonicMs();
    if (this.#backlog === 0 && this.#pendingFeed === undefined) {
      this.#patienceMs = this.#pace.takeoverMs;
      this.#stalled = null;
      return false;
    }
    if (this.#stalled?.page !== page) this.#stalled = { page, since: now };
    const end = this.#stalled.since + this.#patienceMs;
    if (now < end) this.#refreshAt = Math.min(this.#refreshAt, end);
    return now >= end;
  }

  #standBy(): void {
    this.#sender?.close();
    this.#sender = null;
  }

  async #applyPage(feed: string): Promise<void> {
    const after = await appliedOf(this.#store, feed);
    const head = this.#heads.get(feed) ?? 0;
    // A feed that fails, or has nothing, waits for the next refresh. One that continues goes to the end of the line.
    this.#heads.delete(feed);
    const { head: reply, rows } = await this.#link.call({ call: 'feed', feed, after });
    const entries = rows.map(({ key, value }, i) => ({ key, value, seq: reply.seqs[i] as number }));
    await applyEntries(this.#store, feed, after, entries);
    this.#applied.set(feed, entries.at(-1)?.seq ?? after);
    if (entries.length > 0) this.#heads.set(feed, head);
    this.#recover('feed');
  }

  get #pendingFeed(): string | undefined {
    return [...this.#heads].find(([feed, head]) => (this.#applied.get(feed) ?? 0) < head)?.[0];
  }

  get #backlog(): number {
    if (this.#sender !== null) return this.#sender.backlog;
    const { core } = this.#parts.driver.feeds;
    const { claimed } = core.reader;
    const { seen = null, walked = null, mustSweep = false } = this.#cursor ?? {};
    if (seen === null) return Math.max(1, core.counts.keys);
    const isSettled = walked === null && !mustSweep && !this.#isBehind && seen.dominates(claimed.seen);
    return isSettled ? 0 : Math.max(1, claimed.writesBeyond(seen));
  }

  get #problem(): BaristaError | null {
    if (this.#isBehind && this.#isInCharge) return this.#blocked;
    return this.#errors.get('send') ?? this.#errors.get('feed') ?? null;
  }

  get #blocked(): BaristaError {
    const { id, terms } = this.#parts.driver.feeds.core;
    const advice =
      `If no replica of the site has them, run \`barista hub restore ${terms.cluster}\` to recover the hub's data, ` +
      `or \`barista hub reset ${terms.cluster}\` to replace it with the site's.`;
    return new BaristaError('ERR_HUB', `replica ${id} lacks writes that the hub has, and sends nothing`, { advice });
  }

  #report(backlog: number, error = this.#problem): Report {
    const problem = error === null ? null : `${error.message}. ${error.advice}`.slice(0, PROBLEM_LENGTH_MAX);
    return { replica: this.#parts.driver.feeds.core.id, backlog, applied: [...this.#applied], problem };
  }

  #onChange(): void {
    this.#isWoken = true;
    this.#wake();
  }

  /** Waits for the next refresh, or for a change. The pause after a change fills the page, and spreads the sites out. */
  async #idle(): Promise<void> {
    this.#wake = () => this.#cancelPause();
    if (!this.#isWoken) await this.#pause(this.#refreshAt - monotonicMs());
    this.#wake = () => undefined;
    const { lingerMs, intervalMs } = this.#pace;
    const restMs = (this.#sender?.smallPageAt ?? Number.NEGATIVE_INFINITY) + intervalMs - monotonicMs();
    if (this.#isWoken) await this.#pause(Math.max(restMs, lingerMs * (0.5 + Math.random())));
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.#isClosed) return resolve();
      const timer = setTimeout(resolve, Math.ceil(ms));
      this.#cancelPause = () => resolve(clearTimeout(timer));
    });
  }
}
