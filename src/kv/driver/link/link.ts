import type { Address } from '../../../base/address.js';
import { incarnationOf, type Origin, type ReplicaId } from '../../../base/ids.js';
import { type Done, succeed } from '../../../base/outcome.js';
import type { Clock } from '../../../base/time.js';
import type { PullBatch, UpdateNotice } from '../../core/messages/messages.js';
import type { SurveyNews } from '../../core/messages/survey.js';
import { VersionVector } from '../../core/model/version-vector.js';
import type { LinkConnection } from '../../core/ports/connections.js';
import type { DriverContext } from '../context.js';
import { Contact } from './contact.js';
import { Notifier, withOwnWrites } from './notifier.js';
import { PauseHeartbeat } from './pause-heartbeat.js';
import type { LinkSteps } from './ports.js';
import { Pulls } from './pulls.js';
import { Pusher } from './pusher.js';
import { Schedule } from './schedule.js';
import { ServedBatches } from './served-batches.js';

/** The most notices whose surveys wait for a pull of the peer. The oldest is dropped, and its initiator asks again. */
const UNSENT_MAX = 64;
/** The factor by which one slow reply raises the estimate of the round trip. */
const ROUND_TRIP_GROWTH = 1.25;

/** A neighbour. The link connects the parts that pull from it, push to it and notify it, and tells them what the peer does. */
export class Link<Op> {
  readonly peer: ReplicaId;
  readonly address: Address;
  readonly contact: Contact;
  readonly pulls: Pulls<Op>;
  readonly schedule: Schedule<Op>;
  readonly served: ServedBatches<Op>;
  /** The neighbours to which the peer passes on this replica's writes, as of its last reply. */
  relays: readonly ReplicaId[] = [];
  /** The neighbour that notifies the peer of this replica's writes (delegation.ts); null if this replica does. */
  delegate: Link<Op> | null = null;
  /** About the shortest recent time from a pull request to its reply; null before the first. */
  roundTripMs: number | null = null;
  /** When the notice left that has no reply yet; null if there is none. */
  #noticedAt: number | null = null;
  readonly #clock: Clock;
  readonly #hasAll: () => boolean;
  readonly #sayReceiving: () => void;
  readonly #pusher: Pusher<Op>;
  readonly #notifier: Notifier;
  readonly #pauseHeartbeat: PauseHeartbeat<Op>;
  readonly #connection: LinkConnection<Op>;
  /** The peer's latest known incarnation. */
  #incarnation = 0;
  #held: readonly [Origin, VersionVector] | null = null;
  /** The surveys and answers for a peer that cannot be reached. */
  readonly #unsent: SurveyNews[] = [];

  constructor(
    peer: ReplicaId,
    address: Address,
    connection: LinkConnection<Op>,
    steps: LinkSteps<Op>,
    context: DriverContext,
  ) {
    this.peer = peer;
    this.address = address;
    this.#connection = connection;
    const contact = new Contact(peer, context, () => steps.isRetired(peer));
    const pulls = new Pulls({ peer, connection, steps, context, contact });
    const pusher = new Pusher({ connection, steps, contact, clock: context.clock, holdings: this });
    this.#clock = context.clock;
    this.contact = contact;
    this.pulls = pulls;
    this.#pusher = pusher;
    this.served = new ServedBatches(context.clock.now());
    this.#notifier = new Notifier({
      nextNews: (known, named, done) => steps.nextNews(peer, known, named, done),
      send: (news, done) => this.#send(news, context.settings.pullTimeoutMs, done),
      failed: () => {
        this.schedule.wake();
        steps.newsFailed(peer);
      },
    });
    this.#hasAll = () => this.#held !== null && steps.isCoveredBy(withOwnWrites(...this.#held));
    this.#sayReceiving = () =>
      connection.news({ ...steps.emptyNews(peer), isReceiving: true }, context.settings.pullTimeoutMs, () => undefined);
    const awaitsDelegate = (): boolean | null => this.delegate && !this.delegate.#hasAll();
    const parts = { peer, connection, steps, context, contact, pulls, pusher, hasAll: this.#hasAll, awaitsDelegate };
    this.#pauseHeartbeat = new PauseHeartbeat({ ...parts, recheck: () => this.schedule.retry() });
    this.schedule = new Schedule({ ...parts, updatePause: () => this.#pauseHeartbeat.update() });
    this.schedule.start();
  }

  #send(news: UpdateNotice, timeoutMs: number, done: Done<void>): void {
    const { contact } = this;
    if (contact.pushes) {
      // A peer that cannot pull gets the writes themselves, so its notice has only the surveys.
      if (news.surveys === undefined) return this.#pusher.push(done);
      const sendSurveys = (): void => this.#connection.news({ ...news, fresh: new VersionVector() }, timeoutMs, done);
      if (news.fresh.size === 0) return sendSurveys();
      return this.#pusher.push((pushed) => (pushed.ok ? sendSurveys() : done(pushed)));
    }

    contact.heartbeat.raise();
    if (contact.oneWay !== 'in') {
      this.#noticedAt = this.#clock.now();
      return this.#connection.news(news, timeoutMs, (outcome) => {
        this.#noticedAt = null;
        done(outcome);
      });
    }

    // A peer that cannot be reached pulls when its heartbeat is answered, and gets the surveys with the reply.
    if (news.surveys !== undefined && this.#unsent.push(news.surveys) > UNSENT_MAX) this.#unsent.shift();
    contact.heartbeat.signal();
    done(succeed(undefined));
  }

  /** Adds to a reply the surveys and answers that no notice could carry. */
  withSurveys(batch: PullBatch<Op>): PullBatch<Op> {
    if (this.#unsent.length === 0) return batch;
    const unsent = this.#unsent.splice(0);
    const surveys = unsent.flatMap(({ asked }) => asked);
    return { surveys, surveyAnswers: unsent.flatMap(({ answers }) => answers), ...batch };
  }

  /** Records that the peer pulls, so that nothing need be pushed to it. */
  asked(): void {
    this.schedule.peerCalled();
    // The peer has resumed the link. Only a pull of its own shows this replica that the link works.
    if (this.contact.isPausedByPeer) this.schedule.wake();
    this.contact.asked();
  }

  /** Called while one large reply is arriving. No request leaves meanwhile, so the peer needs another sign of life. */
  receiving(): void {
    if (this.pulls.isAlternate || !this.contact.works) return;
    this.schedule.downloading();
    this.#sayReceiving();
  }

  /** Records that an operator has paused or resumed the link here. */
  pauseChanged(): void {
    this.contact.pauseChanged();
    this.#pusher.retry();
    this.schedule.peerCalled();
    this.schedule.wake();
    this.#pauseHeartbeat.update();
  }

  /** Records that this replica has a new incarnation, whose writes the peer has yet to pull. */
  reincarnated(): void {
    this.contact.forgetAsked();
    this.schedule.wake();
  }

  /** Pushes writes to the peer, which cannot pull, until it can. */
  startPushing(): void {
    this.contact.pushes = true;
    if (this.isCovered) this.schedule.pushSoon();
    else this.#pusher.push(() => this.#notifier.notify());
  }

  /** Notifies the peer of new writes, unless it knows them. */
  notify(): void {
    // A full peer asks again by itself, and a push to it has its own backoff.
    if (this.contact.isPeerFull && !this.contact.pushes) return;
    this.schedule.changed(this.isCovered);
    this.#notifier.notify();
  }

  /** Records the last batch of a pull over the link's own connection, and when it was requested. */
  replied({ standing: { relays = [] } }: PullBatch<Op>, askedAt: number): void {
    const tookMs = Math.max(this.#clock.now() - askedAt, 0);
    this.roundTripMs = Math.min(tookMs, ROUND_TRIP_GROWTH * (this.roundTripMs ?? tookMs) + 1);
    this.relays = relays;
  }

  /** How long a notice, or the offer of a push, has had no reply; null if none is in flight. */
  get offeringMs(): number | null {
    const offeredAt = this.#pusher.offeredAt ?? this.#noticedAt;
    return offeredAt === null ? null : Math.abs(this.#clock.now() - offeredAt);
  }

  get isCovered(): boolean {
    return this.delegate !== null;
  }

  /** True if the peer is notified of new writes: the last notice did not fail. */
  get isNotified(): boolean {
    return this.#notifier.isNotified;
  }

  /** True while a notice is in flight. */
  get isNotifying(): boolean {
    return this.#notifier.isNotifying;
  }

  /** The origin and vector that the peer last said it holds on disk; null if it never did. */
  get held(): readonly [Origin, VersionVector] | null {
    return this.#held;
  }

  /** Records that the peer holds `vector`. */
  holds(origin: Origin, vector: VersionVector): void {
    this.#held = [origin, vector];
  }

  /** Records that the peer is present, and that it holds `vector` or was notified of it. */
  heardFrom(origin: Origin, vector: VersionVector): void {
    const incarnation = incarnationOf(origin);
    if (incarnation > this.#incarnation) {
      this.#incarnation = incarnation;
      // The new incarnation may have fixed whatever made its batches unusable.
      this.pulls.isUnusable = false;
    }
    this.#notifier.heardFrom(origin, vector);
  }

  /** Closes the link: nothing more is sent to the peer, and its replies are ignored. */
  close(): void {
    this.schedule.stop();
    this.pulls.stop();
    this.#pauseHeartbeat.stop();
    this.#connection.close();
    this.contact.releaseHeartbeats();
    this.pulls.close();
  }
}
