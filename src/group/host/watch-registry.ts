import type { BaristaError } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Cancel, Clock } from '../../base/time.js';
import type { Space } from '../machine/group-codec.js';
import type { IndexedEvent } from '../machine/group-state.js';
import { EVENTS_KEPT, EventHistory, type Events, prefixOf, type WatchedNodes } from './events.js';

/** A subscription outlives its last request by this many milliseconds, which covers the gap until the next one. */
const LINGER_MS = 60_000;
/** The most subscriptions without a request. The oldest is dropped first. */
const LINGERING_MAX = 100_000;
/** Waiting requests get an empty reply after this many events, so that their index stays within every member's history. */
const PROGRESS_EVENTS = EVENTS_KEPT / 2;

interface Waiter {
  readonly after: number;
  readonly skip: number | undefined;
  readonly requireLeader: boolean;
  readonly done: Done<Events>;
}

/** The state that all watches of the same nodes share. */
interface Subscription {
  readonly key: string;
  readonly watched: WatchedNodes;
  readonly waiters: Set<Waiter>;
  /** No entry after `quietFrom`, up to `quietTo`, changed these nodes. `quietTo` is infinite until one does. */
  quietFrom: number;
  quietTo: number;
}

/** Finds the subscriptions of a path with one lookup per distinct prefix length, however many subscriptions there are. */
class PathIndex {
  readonly #exact = new Map<string, Set<Subscription>>();
  readonly #byPrefixLength = new Map<number, Map<string, Set<Subscription>>>();

  add(subscription: Subscription): void {
    const { watched } = subscription;
    addTo(this.#exact, watched.path, subscription);
    if (!watched.isDeep) return;
    const prefix = prefixOf(watched);
    const prefixes = this.#byPrefixLength.get(prefix.length) ?? new Map();
    this.#byPrefixLength.set(prefix.length, prefixes);
    addTo(prefixes, prefix, subscription);
  }

  delete(subscription: Subscription): void {
    const prefix = prefixOf(subscription.watched);
    const prefixes = this.#byPrefixLength.get(prefix.length);
    deleteFrom(this.#exact, subscription.watched.path, subscription);
    if (prefixes !== undefined) deleteFrom(prefixes, prefix, subscription);
    if (prefixes?.size === 0) this.#byPrefixLength.delete(prefix.length);
  }

  collect(path: string, found: Set<Subscription>): void {
    for (const subscription of this.#exact.get(path) ?? []) found.add(subscription);
    for (const [length, prefixes] of this.#byPrefixLength) {
      if (length > path.length) continue;
      for (const subscription of prefixes.get(path.slice(0, length)) ?? []) found.add(subscription);
    }
  }
}

/**
 * The watch requests that wait at a member. A change costs time only for the watches that it matches. A watch whose nodes
 * have not changed resumes without the event history, so changes of other nodes cannot expire it.
 */
export class WatchRegistry {
  readonly #clock: Clock;
  #history: EventHistory;
  readonly #subscriptions = new Map<string, Subscription>();
  readonly #indexes: Readonly<Record<Space, PathIndex>> = { tree: new PathIndex(), keys: new PathIndex() };
  /** The subscriptions without a request, each with the time of its last one, oldest first. */
  readonly #lingering = new Map<Subscription, number>();
  #eventsSinceProgress = 0;
  #stall: BaristaError | null = null;

  constructor(index: number, clock: Clock) {
    this.#history = new EventHistory(index);
    this.#clock = clock;
  }

  get hasWaiters(): boolean {
    return this.#subscriptions.size > this.#lingering.size;
  }

  /** Replies with the events after an index, once there are some. `skip` is as in `EventHistory.after`. */
  watch(
    after: number,
    skip: number | undefined,
    watched: WatchedNodes,
    done: Done<Events>,
    requireLeader = false,
  ): Cancel {
    const key = `${watched.space} ${Number(watched.isDeep)} ${watched.path}`;
    const waiter = { after, skip, requireLeader, done };
    const known = this.#subscriptions.get(key);
    const { upTo } = this.#history;
    const isQuiet = known !== undefined && known.quietFrom <= after;
    const events = this.#eventsFor(waiter, watched, isQuiet ? Math.min(known.quietTo, upTo) : after);
    if (events !== null) {
      done(succeed(events));
      return () => undefined;
    }
    if (requireLeader && this.#stall !== null) {
      done(fail(this.#stall));
      return () => undefined;
    }
    const subscription = known ?? this.#subscribe(key, watched);
    const from = Math.min((skip ?? 0) > 0 ? after + 1 : after, upTo);
    const isOpen = subscription.quietTo === Number.POSITIVE_INFINITY;
    subscription.quietFrom = isOpen ? Math.min(subscription.quietFrom, from) : from;
    subscription.quietTo = Number.POSITIVE_INFINITY;
    subscription.waiters.add(waiter);
    this.#lingering.delete(subscription);
    return () => this.#release(subscription, waiter);
  }

  applied(index: number, events: readonly IndexedEvent[]): void {
    this.#history.applied(index, events);
    if (events.length === 0 || this.#subscriptions.size === 0) return;
    const matched = new Set<Subscription>();
    for (const { space, path } of events) this.#indexes[space].collect(path, matched);
    for (const subscription of matched) subscription.quietTo = Math.min(subscription.quietTo, index - 1);
    this.#reply(matched, (waiter, watched) => replyOf(this.#eventsFor(waiter, watched, index - 1)));
    this.#eventsSinceProgress += events.length;
    if (this.#eventsSinceProgress < PROGRESS_EVENTS) return;
    this.#eventsSinceProgress = 0;
    this.#reply(this.#subscriptions.values(), ({ after }) =>
      after < index ? succeed({ kind: 'events', events: [], upTo: index }) : null,
    );
  }

  /** Continues after a snapshot from the leader. The events up to its index are unknown. */
  restart(index: number): void {
    this.#history = new EventHistory(index);
    for (const subscription of this.#subscriptions.values()) {
      subscription.quietFrom = index;
      subscription.quietTo = Number.POSITIVE_INFINITY;
    }
    this.#reply(this.#subscriptions.values(), (waiter, watched) => replyOf(this.#eventsFor(waiter, watched, 0)));
  }

  /** While `error` is set, requests with `requireLeader` fail with it instead of waiting. */
  setStall(error: BaristaError | null): void {
    if (error === this.#stall) return;
    this.#stall = error;
    if (error !== null)
      this.#reply(this.#subscriptions.values(), ({ requireLeader }) => (requireLeader ? fail(error) : null));
  }

  /** Drops the subscriptions that have had no request for too long. */
  sweep(): void {
    const now = this.#clock.now();
    for (const [subscription, since] of this.#lingering) {
      if (now - since < LINGER_MS && this.#lingering.size <= LINGERING_MAX) return;
      this.#lingering.delete(subscription);
      this.#subscriptions.delete(subscription.key);
      this.#indexes[subscription.watched.space].delete(subscription);
    }
  }

  close(error: BaristaError): void {
    this.#reply(this.#subscriptions.values(), () => fail(error));
  }

  /** The events for a request whose nodes are known not to have changed up to `quietTo`. */
  #eventsFor({ after, skip }: Waiter, watched: WatchedNodes, quietTo: number): Events | null {
    if (quietTo <= after) return this.#history.after(after, watched, skip);
    return this.#history.after(quietTo, watched, skip === undefined ? undefined : 0);
  }

  #reply(
    subscriptions: Iterable<Subscription>,
    replyTo: (waiter: Waiter, watched: WatchedNodes) => Outcome<Events> | null,
  ): void {
    for (const subscription of [...subscriptions]) {
      for (const waiter of [...subscription.waiters]) {
        const outcome = replyTo(waiter, subscription.watched);
        if (outcome === null) continue;
        this.#release(subscription, waiter);
        waiter.done(outcome);
      }
    }
  }

  #subscribe(key: string, watched: WatchedNodes): Subscription {
    const subscription = { key, watched, waiters: new Set<Waiter>(), quietFrom: 0, quietTo: 0 };
    this.#subscriptions.set(key, subscription);
    this.#indexes[watched.space].add(subscription);
    return subscription;
  }

  #release(subscription: Subscription, waiter: Waiter): void {
    const { waiters } = subscription;
    if (waiters.delete(waiter) && waiters.size === 0) this.#lingering.set(subscription, this.#clock.now());
  }
}

function replyOf(events: Events | null): Outcome<Events> | null {
  return events === null ? null : succeed(events);
}

function addTo<T>(sets: Map<string, Set<T>>, key: string, item: T): void {
  sets.set(key, (sets.get(key) ?? new Set<T>()).add(item));
}

function deleteFrom<T>(sets: Map<string, Set<T>>, key: string, item: T): void {
  const set = sets.get(key);
  if (set?.delete(item) === true && set.size === 0) sets.delete(key);
}
