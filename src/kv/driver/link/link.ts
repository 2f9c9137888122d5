import type { Address } from '../../../base/address.js';
import { incarnationOf, type Origin, type ReplicaId } from '../../../base/ids.js';
import { succeed } from '../../../base/outcome.js';
import type { VersionVector } from '../../core/model/version-vector.js';
import type { LinkConnection } from '../../core/ports/connections.js';
import type { DriverContext } from '../context.js';
import { Contact } from './contact.js';
import { Notifier } from './notifier.js';
import type { LinkSteps } from './ports.js';
import { Pulls } from './pulls.js';
import { Pusher } from './pusher.js';
import { Schedule } from './schedule.js';
import { ServedBatches } from './served-batches.js';

/** A neighbour. The link connects the parts that pull from it, push to it and notify it, and tells them what the peer does. */
export class Link<Op> {
  readonly peer: ReplicaId;
  readonly address: Address;
  readonly contact: Contact;
  readonly pulls: Pulls<Op>;
  readonly schedule: Schedule<Op>;
  readonly served: ServedBatches<Op>;
  readonly #pusher: Pusher;
  readonly #notifier: Notifier;
  readonly #connection: LinkConnection<Op>;
  /** The peer's latest known incarnation. */
  #incarnation = 0;
  #held: readonly [Origin, VersionVector] | null = null;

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
    const pusher = new Pusher(contact, context.clock, (done) => steps.push(connection, done));
    this.contact = contact;
    this.pulls = pulls;
    this.#pusher = pusher;
    this.served = new ServedBatches(context.clock.now());
    this.#notifier = new Notifier({
      nextNews: (known, named, done) => steps.nextNews(peer, known, named, done),
      send: (news, done) => {
        // A peer that cannot pull gets the writes themselves.
        if (contact.pushes) return pusher.push(done);
        contact.heartbeat.raise();
        if (contact.oneWay !== 'in') return connection.news(news, context.settings.pullTimeoutMs, done);
        // A peer that cannot be reached learns of them by the answer to its heartbeat.
        contact.heartbeat.signal();
        done(succeed(undefined));
      },
      failed: () => {
        this.schedule.wake();
        steps.newsFailed(peer);
      },
    });
    const hasAll = (): boolean => this.#held !== null && steps.isCoveredBy(this.#held[1]);
    this.schedule = new Schedule({ peer, connection, steps, context, contact, pulls, pusher, hasAll });
    this.schedule.start();
  }

  /** Records that the peer pulls, so that nothing need be pushed to it. */
  asked(): void {
    this.schedule.peerCalled();
    this.contact.asked();
  }

  /** Records that this replica has a new incarnation, whose writes the peer has yet to pull. */
  reincarnated(): void {
    this.contact.forgetAsked();
    this.schedule.wake();
  }

  /** Pushes writes to the peer, which cannot pull, until it can. */
  startPushing(): void {
    this.contact.pushes = true;
    this.#pusher.push(() => this.#notifier.notify());
  }

  /** Notifies the peer of new writes, unless it knows them. */
  notify(): void {
    this.schedule.changed();
    this.#notifier.notify();
  }

  /** True if the peer is notified of new writes: the last notice did not fail. */
  get isNotified(): boolean {
    return this.#notifier.isNotified;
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
    this.#connection.close();
    this.contact.heartbeat.signal();
    this.pulls.close();
  }
}
