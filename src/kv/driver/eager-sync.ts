import { type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { type Done, succeed } from '../../base/outcome.js';
import type { Cancel } from '../../base/time.js';
import type { PullBatch, UpdateNotice } from '../core/messages/messages.js';
import { VersionVector } from '../core/model/version-vector.js';
import type { KvOperation } from '../machine/kv.js';
import { pullAnnounced } from './announced.js';
import type { Compactor } from './compactor.js';
import { Delegation } from './delegation.js';
import { DuplicateSuppression } from './duplicate-suppression.js';
import type { Link } from './link/link.js';
import { UpdatePacer } from './notice-pacer.js';
import { isEager, REPORT_HOPS } from './settings.js';
import type { StepContext } from './step-context.js';
import type { SurveyHandler } from './survey-handler.js';

/** With more links than this a request for stability reports is not forwarded, since a mesh would amplify it. */
const REPORT_LINKS_MAX = 8;
/** How long forwarded requests are collected into one. */
const FORWARD_DELAY_MS = 10;

interface EagerSyncParts extends StepContext {
  readonly compactor: Pick<Compactor, 'ask'>;
  readonly surveys: Pick<SurveyHandler, 'ask' | 'take' | 'next' | 'forget'>;
}

/**
 * Starts syncs on events, between the periodic pulls of the links. It sends update notices, pulls the writes that
 * neighbours announce, and asks them on behalf of a waiting caller. It starts none unless `isEager` holds.
 */
export class EagerSync {
  readonly pacer: UpdatePacer;
  readonly delegation: Delegation;
  readonly #parts: EagerSyncParts;
  readonly #duplicates: DuplicateSuppression;
  /** The part of a vector that the replica lacks; null if it lacks nothing. */
  readonly #missing = (vector: VersionVector) => this.#parts.current.replica.missing(vector);
  #cancelForward: Cancel | null = null;
  /** The number of neighbours asked so far. The next round begins with the one after them. */
  #asked = 0;

  constructor(parts: EagerSyncParts) {
    this.#parts = parts;
    this.#duplicates = new DuplicateSuppression(parts.links);
    this.delegation = new Delegation(parts, () => this.notify());
    this.pacer = new UpdatePacer({ ...parts, isNotifying: () => this.#isNotifying(), notify: () => this.notify() });
  }

  close(): void {
    this.#cancelForward?.();
    this.pacer.close();
    this.delegation.close();
  }

  /** Notifies the neighbours of new writes. */
  notify(): void {
    if (!isEager(this.#parts.settings)) return;
    this.delegation.choose();
    for (const link of this.#parts.links.values()) link.notify();
  }

  /** True if a notice is in flight to each neighbour that can be notified, and there is one. */
  #isNotifying(): boolean {
    let isAny = false;
    for (const link of this.#parts.links.values()) {
      if (link.isNotified && !link.isCovered && !link.isNotifying) return false;
      isAny ||= link.isNotifying;
    }
    return isAny;
  }

  /** A step of a sync may write signed records again, under this replica's origin. They count as its own writes. */
  noteRelayed(lastOwnBefore: number): void {
    if (this.#parts.current.replica.status.lastOwn <= lastOwnBefore) return;
    this.#parts.gate.changed('own writes');
    this.notify();
  }

  /** See `LinkSteps.nextNews`. */
  nextNews(peer: ReplicaId, known: VersionVector, named: readonly ReplicaId[], done: Done<UpdateNotice | null>): void {
    const { current, surveys } = this.#parts;
    // A notice claims nothing as durable: the peer can send its request while the writes are on their way to disk.
    done(succeed(this.#duplicates.nextNews(current.replica, peer, known, named, surveys.next(peer))));
  }

  /** Sends new notices, because other neighbours may rely on this replica having notified the peer. */
  newsFailed(peer: ReplicaId): void {
    this.#parts.surveys.forget(peer);
    this.delegation.lost(peer);
    this.notify();
  }

  /** Answers an update notice or a heartbeat of a neighbour. */
  takeNews(link: Link<KvOperation>, notice: UpdateNotice, done: Done<void>): void {
    const { current, settings, surveys } = this.#parts;
    link.contact.heard();
    // A replica that sends no notices holds no heartbeats, so that the peer keeps pulling.
    const heldMs = isEager(settings) ? Math.min(notice.budgetMs ?? 0, settings.heartbeatMs ?? 0) : 0;
    if (heldMs > 0) return link.contact.heartbeat.hold(heldMs, done);
    done(succeed(undefined));
    const news = current.replica.restrictions.trustedNews(notice);
    this.#duplicates.heard(news, this.#missing(news.fresh));
    this.noteVector(link, news.from, news.fresh);
    if (news.surveys !== undefined && isEager(settings)) surveys.take(link.peer, news.surveys, news.told);
  }

  /** Takes the surveys and answers that a neighbour has sent with a batch, because it cannot reach this replica. */
  takeSurveys(peer: ReplicaId, { from, surveys: asked, surveyAnswers: answers }: PullBatch<KvOperation>): void {
    const { current, settings, links } = this.#parts;
    if (asked === undefined || answers === undefined || !isEager(settings)) return;
    if (!links.has(peer) || replicaIdOf(from) !== peer) return;
    const { terms, id: to, restrictions } = current.replica;
    const { surveys } = restrictions.trustedNews({
      terms,
      from,
      to,
      fresh: new VersionVector(),
      surveys: { asked, answers },
    });
    if (surveys !== undefined) this.#parts.surveys.take(peer, surveys);
  }

  /** Records that a neighbour holds at least `vector`, and pulls the missing writes. */
  noteVector(link: Link<KvOperation>, from: Origin, vector: VersionVector): void {
    if (!isEager(this.#parts.settings)) return;
    link.heardFrom(from, vector);
    const lacking = this.#missing(this.#parts.current.replica.restrictions.trusted(link.peer, vector));
    if (lacking === null) return;
    link.pulls.announce(lacking);
    this.pullAnnounced();
  }

  /** Pulls the announced writes that no pull has delivered. */
  pullAnnounced(): void {
    pullAnnounced(this.#parts.links, this.#missing);
  }

  /** Records the last batch from a neighbour. `askedAt` is the time of its request; null if it was pushed. */
  synced(link: Link<KvOperation>, batch: PullBatch<KvOperation>, askedAt: number | null): void {
    if (askedAt === null) return this.delegation.pushed(link);
    const { relays } = link;
    link.replied(batch, askedAt);
    if (relays.length !== link.relays.length || relays.some((peer, i) => peer !== link.relays[i])) this.notify();
  }

  /** See `DuplicateSuppression.pulled`. */
  pulled({ from, seen }: PullBatch<KvOperation>): void {
    this.#duplicates.pulled(from, seen);
  }

  /** See `DuplicateSuppression.relays`. */
  relays(peer: ReplicaId): void {
    this.#duplicates.relays(peer);
  }

  /** Records that a pull from `peer` has failed, so that other neighbours must deliver what it announced. */
  lost(peer: ReplicaId): void {
    this.#duplicates.lost(peer, this.#missing);
    this.delegation.lost(peer);
    const link = this.#parts.links.get(peer);
    if (link === undefined || link.relays.length === 0 || link.pulls.isAlternate) return;
    link.relays = [];
    this.notify();
  }

  /** Asks other replicas what they hold, because a caller waits for that. */
  ask({ needsReports }: { readonly needsReports: boolean }): void {
    const { links, settings, surveys } = this.#parts;
    if (isEager(settings)) surveys.ask();
    const hops = links.size > REPORT_LINKS_MAX ? 0 : REPORT_HOPS;
    this.#pullFromSome(needsReports ? hops : null);
  }

  /** Forwards a request for stability reports after a short delay, so that concurrent requests share one round. */
  forwardReportRequest(hops: number): void {
    this.#cancelForward ??= this.#parts.timers.after(FORWARD_DELAY_MS, () => {
      this.#cancelForward = null;
      this.#pullFromSome(hops);
    });
  }

  /** Pulls from some neighbours for a waiting caller. Unless `hops` is null, the pulls also request reports. */
  #pullFromSome(hops: number | null): void {
    const { settings, compactor } = this.#parts;
    if (!isEager(settings)) return;
    const links = [...this.#parts.links.values()];
    for (let i = 0; i < Math.min(links.length, settings.askedMax); i++) {
      const link = links[(this.#asked + i) % links.length] as Link<KvOperation>;
      if (!link.schedule.mayAsk) continue;
      if (hops !== null) compactor.ask([link.peer], hops);
      link.pulls.pull(() => undefined);
    }
    this.#asked += settings.askedMax;
  }
}
