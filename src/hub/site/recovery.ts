import { bytesOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import { latestTimeOf } from '../../kv/core/anti-entropy/key-exchange.js';
import { stampsOf } from '../../kv/core/keys/summary.js';
import { divergence, type OriginTimeline } from '../../kv/core/model/starts.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Core } from '../../kv/driver/watch-handler.js';
import type { Position, Row } from '../engine.js';
import { unwrapped, unwrappedKeyOf } from '../held-rows.js';
import { EXPIRED_KEPT_MS } from '../limits.js';
import { decodeCursor, type SiteCursor } from './cursor.js';
import { markersAmong, requireRecheck } from './feeds.js';
import { FEED_KEYS, type HubView, type Recovered, recoveredKeyOf } from './hub-view.js';
import type { LocalStore } from './local-store.js';
import { isPlain, type State, stateOf } from './state-codec.js';

/**
 * Brings the writes that only the hub has back into a replica. They keep their stamps, so they count once even if the
 * replica that accepted them returns.
 */
export class Recovery {
  /** The key after which the next rows must begin. */
  after = '';
  /** Only rows with a write after this accept time are needed. */
  readonly since: number;
  readonly #store: LocalStore;
  readonly #core: Core;
  readonly #view: HubView;
  readonly #lacking: ReadonlySet<Origin>;
  readonly #timelines: ReadonlyMap<Origin, OriginTimeline>;
  readonly #news: ReadonlyMap<Origin, string>;
  readonly #forks: number;
  readonly #claimed: NonNullable<Recovered['claimed']>;

  /** The view must be aligned. */
  constructor(store: LocalStore, view: HubView) {
    const { core } = store;
    this.#store = store;
    this.#core = core;
    this.#view = view;
    this.#lacking = view.lacking();
    const { admitted } = view;
    this.#timelines = new Map(
      [...this.#lacking].map((origin) => [origin, view.timelineOf(origin, admitted.get(origin))]),
    );
    this.#news = new Map([...this.#lacking].map((origin) => [origin, view.admittedNewsOf(origin)]));
    store.driver.exchange(({ exchange }) => exchange.expect(this.#timelines));
    this.#forks = core.status.forks.length;
    this.#claimed = [...this.#lacking].map((origin) => [origin, core.reader.claimed.seen.get(origin)]);
    this.since = Math.min(Number.MAX_SAFE_INTEGER, ...Array.from(this.#lacking, (origin) => this.#sinceOf(origin)));
  }

  /**
   * True if rows that were read before this position have the names of the view and of the replica, and all writes of the
   * view. The engine may have been restored since.
   */
  accepts({ cursor, copy }: Position): boolean {
    const isCurrent = this.#core === this.#store.core && this.#core.status.forks.length === this.#forks;
    const decoded = (text: string | null): SiteCursor | null => (text === null ? null : decodeCursor(text));
    const now = decoded(cursor);
    const then = decoded(this.#view.position.cursor);
    const isSameHistory = now !== null && now.history === this.#view.cursor.history;
    // After a restore of the engine, the rows may lack writes of the view. `finish` would record those as received
    // although the replica has not read them, and it would later overwrite their rows instead of merging.
    const hasAll = then?.seen == null || now?.seen?.dominates(then.seen) === true;
    const isOpen = this.#core.reader.claimed.isReadable && !this.#core.incarnation.hasLeft;
    return isCurrent && isOpen && isSameHistory && hasAll && copy === this.#view.position.copy;
  }

  /**
   * Merges rows into the replica. False if they show a fork, which only a new view can resolve. Throws ERR_CLOCK_DRIFT if
   * one is beyond the drift limit.
   */
  take(rows: readonly Row[]): boolean {
    // One merge has one state for each key, and a held row may repeat the key of another row.
    const held = rows.filter(({ key }) => unwrappedKeyOf(key) !== null);
    return this.#merge(rows) && held.every((row) => this.#merge([unwrapped(row)]));
  }

  #merge(rows: readonly Row[]): boolean {
    const view = this.#view;
    const store = this.#store;
    const states = rows.flatMap((row) => this.#neededOf(row) ?? []);
    if (states.length === 0) return true;
    const ahead = states.find((state) => this.#core.exchange.isAhead(latestTimeOf(state), store.now()));
    if (ahead !== undefined) {
      const message = `the hub has a write of ${ahead.origin} that is beyond the drift limit of replica ${this.#core.id}`;
      throw new BaristaError('ERR_CLOCK_DRIFT', message);
    }
    const later = this.#laterTimelines(states);
    const { timelines } = this.#core.exchange;
    if ([...later].some(([origin, hubs]) => divergence(timelines.timelineOf(origin), hubs) !== null)) return false;
    // The hub may have a feed's marker without all the entries before it.
    const isPartial = view.prefixes !== null || !view.seen.dominates(view.cursor.reached);
    const markers = states.map(({ key }) => key).filter((key) => key.startsWith(FEED_KEYS));
    const before = markersAmong(store, markers);
    store.driver.exchange(({ exchange }) => {
      // A row may have a write that reached the hub after the recovery began. If it were merged without its timeline, and
      // its origin's disk then went back, it would be mistaken for a write of the later branch.
      exchange.expect(later);
      exchange.merge(states, view.admitted);
    });
    if (isPartial && markers.length > 0) requireRecheck(store, before);
    return true;
  }

  /** Records that all rows were taken, and passes them on to the replica's peers. */
  finish(): void {
    const view = this.#view;
    const store = this.#store;
    store.driver.exchange(({ exchange }) => exchange.publish(this.#timelines, store.now()));
    const forks = this.#forks;
    const claimed = this.#claimed;
    for (const [origin, news] of this.#news) {
      const recovered: Recovered = { news, upTo: view.seen.get(origin), forks, claimed };
      const value = bytesOf(JSON.stringify(recovered));
      store.write([{ key: recoveredKeyOf(origin), operation: { kind: 'put', value } }]);
    }
  }

  /** The accept time up to which the replica needs no writes of a lacking origin. */
  #sinceOf(origin: Origin): number {
    const claimed = this.#core.seen().get(origin);
    const recovered = this.#view.recoveredOf(origin);
    const held = Math.max(claimed, recovered?.forks === this.#forks ? recovered.upTo : 0);
    return held < this.#view.cursor.reached.get(origin) ? held : claimed;
  }

  /** The timelines of the writes in these states that have reached the hub since the view. */
  #laterTimelines(states: readonly State[]): ReadonlyMap<Origin, OriginTimeline> {
    const view = this.#view;
    const later = new VersionVector();
    for (const stamp of states.flatMap(stampsOf)) {
      if (!view.cursor.reached.includes(stamp)) later.raise(stamp.origin, stamp.acceptTime);
    }
    return new Map(Array.from(later.entries(), ([origin, reach]) => [origin, view.timelineOf(origin, reach)]));
  }

  #neededOf(row: Row): State | null {
    const { exchange, rules } = this.#core;
    const view = this.#view;
    if (isReservedKey(row.key) && !view.isSent(row.key)) return null;
    const base = exchange.baseOf(row.key);
    const claimed = exchange.claimedOn(row.key);
    // The hub keeps expired rows forever. One matters here only if it may hide an earlier value.
    const droppable = this.#core.reader.claimed.droppable(this.#store.now());
    const isLongExpired = row.expires !== null && row.expires < droppable - EXPIRED_KEPT_MS;
    if (isLongExpired && base === null && claimed.length === 0) return null;
    const isComputed = (base !== null && !isPlain(base)) || claimed.some((it) => !rules.machine.isBlind(it.operation));
    const whole = stateOf(row, this.#core, view.history, isComputed);
    const state = whole && view.admittedPart(whole);
    if (state === null) return null;
    // A third replica may have overwritten a lacking write since the recovery began, so that the row no longer names it.
    // That row is needed too. Otherwise the marker of a feed could arrive without any value for one of its entries.
    const later = stampsOf(state).filter((stamp) => !view.cursor.reached.includes(stamp));
    const origins = later.length === 0 ? this.#lacking : new Set([...this.#lacking, ...later.map((it) => it.origin)]);
    return view.isAhead(state, origins, this.#core.reader.claimed.seen) ? state : null;
  }
}
