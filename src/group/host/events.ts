import { utf8Length } from '../../base/byte-codec.js';
import { countBefore } from '../../base/maps.js';
import type { Space } from '../machine/group-codec.js';
import type { IndexedEvent } from '../machine/group-state.js';

/** The number of recent events that a member keeps for watches that resume, and the most characters of their paths. */
export const EVENTS_KEPT = 100_000;
const CHARACTERS_KEPT = 32 * 1024 * 1024;
/** A reply ends after this many events. */
const PAGE_EVENTS = 1_000;
/** The most events, and bytes, of a reply to a client that cannot resume within an entry: the limits of the wire. */
const WHOLE_EVENTS_MAX = 65_536;
const WHOLE_BYTES_MAX = 16 * 1024 * 1024 - 4_096;
/** The size of an event on the wire, without its path. */
const EVENT_BYTES = 30;

/** The scope of a watch: one node, and with `isDeep` all its descendants. */
export interface WatchedNodes {
  readonly space: Space;
  readonly path: string;
  readonly isDeep: boolean;
}

/** A change of a node in the watched space. */
export type WatchedEvent = Omit<IndexedEvent, 'space'>;

export type Events =
  /**
   * `upTo` is the log index from which the watch continues, at any member. `skip` is set if the reply ends within the
   * next entry: it counts the events of that entry that need not be sent again.
   */
  | { readonly kind: 'events'; readonly events: readonly WatchedEvent[]; readonly upTo: number; readonly skip?: number }
  /** The events after the index have been discarded: reread the nodes, and continue from `upTo`. */
  | { readonly kind: 'missed'; readonly upTo: number };

/** Recent node changes by log index, so that a watch misses none when it moves to another member. */
export class EventHistory {
  readonly #events: IndexedEvent[] = [];
  #characters = 0;
  /** The history is complete after this index. */
  #since: number;
  #upTo: number;

  constructor(index: number) {
    this.#since = index;
    this.#upTo = index;
  }

  /** The index of the last entry. */
  get upTo(): number {
    return this.#upTo;
  }

  applied(index: number, events: readonly IndexedEvent[]): void {
    this.#upTo = index;
    for (const event of events) {
      this.#events.push(event);
      this.#characters += event.path.length;
    }
    const { length } = this.#events;
    const kept = Math.min(EVENTS_KEPT, Math.ceil((length * CHARACTERS_KEPT) / (this.#characters + 1)));
    if (length === 0 || length < 2 * kept) return;
    // Only whole entries are dropped, so a watch has time to page through a large one.
    const oldest = this.#events[length - kept] as IndexedEvent;
    for (const event of this.#events.splice(0, this.#offsetAfter(oldest.index - 1))) {
      this.#since = event.index;
      this.#characters -= event.path.length;
    }
  }

  /**
   * The events after `index`, without the first `skip` of the next entry; null if there is none yet. If `skip` is undefined
   * the client cannot resume within an entry: it gets whole entries, and `missed` for one that fits no reply.
   */
  after(index: number, watched: WatchedNodes, skip?: number): Events | null {
    if (index < this.#since) return { kind: 'missed', upTo: this.#upTo };
    const events: WatchedEvent[] = [];
    let bytes = 0;
    const first = Math.min(this.#offsetAfter(index) + (skip ?? 0), this.#offsetAfter(index + 1));
    for (let at = first; at < this.#events.length; at++) {
      const event = this.#events[at] as IndexedEvent;
      const upTo = event.index - 1;
      if (events.length >= PAGE_EVENTS) {
        if (event.index !== events.at(-1)?.index) return { kind: 'events', events, upTo };
        if (skip !== undefined) return { kind: 'events', events, upTo, skip: at - this.#offsetAfter(upTo) };
      }
      if (!isWatched(event, watched)) continue;
      events.push({ path: event.path, version: event.version, index: event.index });
      bytes += EVENT_BYTES + utf8Length(event.path);
      if (events.length <= WHOLE_EVENTS_MAX && bytes <= WHOLE_BYTES_MAX) continue;
      const earlier = events.filter((other) => other.index <= upTo);
      return earlier.length > 0 ? { kind: 'events', events: earlier, upTo } : { kind: 'missed', upTo: this.#upTo };
    }
    return events.length === 0 ? null : { kind: 'events', events, upTo: this.#upTo };
  }

  #offsetAfter(index: number): number {
    return countBefore(this.#events.length, (at) => (this.#events[at] as IndexedEvent).index <= index);
  }
}

/** The common prefix of the paths below a recursive watch. */
export function prefixOf({ space, path }: WatchedNodes): string {
  return space === 'keys' || path === '/' ? path : `${path}/`;
}

function isWatched(event: IndexedEvent, watched: WatchedNodes): boolean {
  if (event.space !== watched.space) return false;
  return event.path === watched.path || (watched.isDeep && event.path.startsWith(prefixOf(watched)));
}
