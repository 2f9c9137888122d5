import { markKeyOf } from '../../base/device-id.js';
import { type BaristaError, toBaristaError } from '../../base/errors.js';
import type { ClientId, Origin } from '../../base/ids.js';
import type { Cancel } from '../../base/time.js';
import { VersionVector } from '../../kv/core/version-vector.js';
import type { AcceptStamp } from '../../kv/core/write.js';
import type { Feed, FeedPage, FoundValue } from '../../kv/feed/feed.js';
import { nextPageBytes, PAGE_BYTES_MAX, PAGE_BYTES_MIN, WROTE_MAX } from '../protocol/limits.js';
import type { Entry, StatePage, SyncRequest, Welcome, WireConflict } from '../protocol/messages.js';
import { digestOf, isUnder, toData } from '../protocol/values.js';
import { readMark } from './marks.js';
import type { Grant, ServiceContext } from './ports.js';
import { bytesOfConflict, toWireConflict } from './requests.js';

/** The most `state` messages that a device has not acknowledged. */
const WINDOW = 4;
/** The most keys that wait to be searched for the device's conflicts. */
const SUSPECTS_MAX = 65_536;

interface Peer {
  readonly client: ClientId;
  send(message: StatePage): void;
  fail(error: BaristaError): void;
}

export function vectorOf(cursor: SyncRequest['cursor']): VersionVector {
  return new VersionVector(cursor?.seen as Iterable<readonly [Origin, number]> | undefined);
}

/** Sends the states of its prefixes to one device, as fast as it acknowledges them. */
export class Downloads {
  readonly #context: Pick<ServiceContext<Grant>, 'host' | 'clock' | 'timers' | 'counts'>;
  readonly #peer: Peer;
  readonly #feed: Feed;
  /** The vector of the device's last state. */
  #seen: VersionVector;
  /** The keys on which the device may have lost a conflict since its last state. */
  readonly #suspects = new Set<string>();
  /** The latest keys that the device has written, and does not follow. They are always suspects. */
  readonly #unfollowed: Set<string>;
  /** The unacknowledged messages. Only a full one shows what the link can carry. */
  readonly #sent: { readonly at: number; readonly isFull: boolean }[] = [];
  #pageBytes = PAGE_BYTES_MIN;
  #isBusy = false;
  #cancel: Cancel | null = null;
  #isClosed = false;

  constructor(
    context: Pick<ServiceContext<Grant>, 'host' | 'clock' | 'timers' | 'counts'>,
    peer: Peer,
    { cursor, ranges, wrote = [] }: SyncRequest,
    { prefixes, kept }: Pick<Welcome, 'prefixes' | 'kept'>,
  ) {
    this.#context = context;
    this.#peer = peer;
    this.#seen = vectorOf(cursor);
    this.#unfollowed = new Set(wrote.toReversed());
    this.#feed = context.host.feeds.follow({
      prefixes,
      cursor: cursor && { seen: this.#seen, recent: cursor.recent },
      fresh: prefixes.filter((prefix) => !kept.includes(prefix)),
      ranges,
      digestOf: digestOfValue,
      // A comparison omits the keys that are absent or equal on both sides, where a write may still have lost.
      onNewer: (key) => this.#suspectIfWritten(key),
      wakeKey: markKeyOf(peer.client),
      onChange: () => this.send(),
    });
  }

  /** Notes a key that the device has written. It need not follow it. */
  suspect(key: string): void {
    if (this.#suspects.size < SUSPECTS_MAX) this.#suspects.add(key);
    if (isUnder(this.#feed.request.prefixes, key)) return;
    const unfollowed = this.#unfollowed;
    unfollowed.delete(key);
    if (unfollowed.add(key).size > WROTE_MAX) unfollowed.delete(unfollowed.values().next().value as string);
  }

  /** False if no message awaited an acknowledgement. */
  acknowledged(): boolean {
    const sent = this.#sent.shift();
    if (sent === undefined) return false;
    if (sent.isFull) this.#pageBytes = nextPageBytes(this.#pageBytes, this.#context.clock.now() - sent.at);
    this.send();
    return true;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
    this.#feed.close();
  }

  /** Sends the next page, if there is one and the window has room. */
  send(): void {
    if (this.#isBusy || this.#isClosed || this.#sent.length >= WINDOW) return;
    const { host, clock, timers } = this.#context;
    let page: FeedPage | null;
    try {
      page = host.feeds.next(this.#feed, this.#pageBytes);
    } catch (thrown) {
      return this.#peer.fail(toBaristaError(thrown));
    }
    if (page === null) return;
    const messages = this.#messagesOf(page);
    const isWhole = page.cursor !== null;
    this.#isBusy = true;
    host.feeds.settle((outcome) => {
      if (this.#isClosed) return;
      if (!outcome.ok) return this.#peer.fail(outcome.error);
      for (const message of messages) {
        this.#sent.push({ at: clock.now(), isFull: !isWhole });
        this.#peer.send(message);
      }
      const next = (): void => {
        this.#isBusy = false;
        this.send();
      };
      // A long walk must not keep other connections waiting.
      if (isWhole) next();
      else this.#cancel = timers.after(0, next);
    });
  }

  #suspectIfWritten(key: string): void {
    if (this.#context.host.feeds.core.reader.claimed.hasWriteOf(this.#peer.client, key)) this.suspect(key);
  }

  #messagesOf({ changes, differing, unchanged, cursor }: FeedPage): readonly StatePage[] {
    const { host, clock, counts } = this.#context;
    const state = host.feeds.core.reader.claimed;
    const { client } = this.#peer;
    for (const { key } of changes) this.#suspectIfWritten(key);
    const page: StatePage = {
      type: 'state',
      changes: changes.map(({ key, found }) => (found === null ? [key] : entryOf(key, found))),
      ...(differing && { differing }),
      ...(unchanged !== undefined && { unchanged }),
    };
    if (cursor === null) return changes.length > 0 || differing || unchanged !== undefined ? [page] : [];
    const isNew = (stamp: AcceptStamp | undefined): boolean => stamp !== undefined && !this.#seen.includes(stamp);
    for (const key of this.#unfollowed) this.#suspects.add(key);
    const lost = state
      .lostBy(client, this.#suspects)
      .filter((conflict) => isNew(conflict.lost.stamp) || isNew(conflict.winner?.stamp));
    this.#suspects.clear();
    this.#seen = cursor.seen;
    counts.states += 1;
    const time = Math.floor(clock.now());
    const { mark, refused } = readMark(state, client, time);
    const ahead = state.aheadMs(time);
    const end = { cursor: { seen: [...cursor.seen.entries()], recent: cursor.recent }, mark, refused, time, ahead };
    // The device may write keys that it may not read, and must not learn who else writes them.
    const { prefixes } = this.#feed.request;
    const conflicts = lost.map((it) => toWireConflict(isUnder(prefixes, it.key) ? it : { ...it, winner: null }));
    return [...lostPages(conflicts), { ...page, end }];
  }
}

function lostPages(conflicts: readonly WireConflict[]): readonly StatePage[] {
  const pages: WireConflict[][] = [];
  let room = 0;
  for (const conflict of conflicts) {
    if (room <= 0) {
      pages.push([]);
      room = PAGE_BYTES_MAX;
    }
    pages.at(-1)?.push(conflict);
    room -= bytesOfConflict(conflict);
  }
  return pages.map((lost) => ({ type: 'state', changes: [], lost }));
}

function entryOf(key: string, { value, stamp, expiresAt }: FoundValue): Entry {
  const data = toData(value);
  return expiresAt === null ? [key, data, stamp.acceptTime] : [key, data, stamp.acceptTime, expiresAt];
}

function digestOfValue(key: string, found: FoundValue): number {
  return digestOf(entryOf(key, found));
}
