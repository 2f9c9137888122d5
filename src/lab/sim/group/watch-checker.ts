import type { Events, WatchedEvent } from '../../../group/host/events.js';
import type { GroupChangeEvent } from '../../check/group/events.js';

/** One reply to a watch, for the log indexes after `after`, up to `upTo`. */
interface WatchReply {
  readonly client: string;
  readonly path: string;
  readonly after: number;
  readonly upTo: number;
  readonly received: readonly WatchedEvent[];
}

/** Checks that watches of the tree receive each change once, in order, also when they move between members. */
export class WatchChecker {
  readonly #replies: WatchReply[] = [];
  /** By log index, the paths and versions of each acknowledged change. */
  readonly #changes = new Map<number, GroupChangeEvent['nodes']>();

  changed({ space, index, outcome, nodes }: GroupChangeEvent): void {
    if (space === 'tree' && outcome === 'changed' && index !== undefined) this.#changes.set(index, nodes);
  }

  /** Records a reply, and returns the violation if it is inconsistent in itself; otherwise null. */
  received(client: string, path: string, after: number, events: Events): string | null {
    if (events.upTo < after) return `the watch of ${path} by ${client} goes back from ${after} to ${events.upTo}`;
    if (events.kind === 'missed') return null;
    let last = after;
    for (const event of events.events) {
      if (event.index < last || event.index === after || event.index > events.upTo) {
        return `the watch of ${path} by ${client}, from ${after} to ${events.upTo}, is told of ${event.path} at ${event.index}`;
      }
      last = event.index;
    }
    this.#replies.push({ client, path, after, upTo: events.upTo, received: events.events });
    return null;
  }

  /** Describes the first change that a watch missed; null if there is none. */
  missed(): string | null {
    const indices = [...this.#changes.keys()].sort((a, b) => a - b);
    for (const { client, path, after, upTo, received } of this.#replies) {
      for (const index of indices) {
        if (index <= after) continue;
        if (index > upTo) break;
        for (const [changed, version] of this.#changes.get(index) ?? []) {
          if (path !== '/' && changed !== path && !changed.startsWith(`${path}/`)) continue;
          if (received.some((event) => event.index === index && event.path === changed && event.version === version))
            continue;
          return `the watch of ${path} by ${client}, from ${after} to ${upTo}, was not told of ${changed} at ${index}`;
        }
      }
    }
    return null;
  }
}
