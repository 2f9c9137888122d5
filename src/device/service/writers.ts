import { DEVICE_DIGITS, deviceClientOf, markKeyOf, TAGS } from '../../base/device-id.js';
import type { ClientId } from '../../base/ids.js';
import { countBefore } from '../../base/maps.js';
import type { Claimed } from '../../kv/feed/feed.js';
import { WRITERS_MAX } from '../protocol/limits.js';
import type { Hello, Writer } from '../protocol/messages.js';
import { NO_MARK, readMark, type StoredMark } from './marks.js';
import { malformed } from './parse.js';

/**
 * The writers that one connection has named. A replica accepts their writes in the order of their numbers, so the
 * device's mark is that of the last writer which has one.
 */
export class Writers {
  readonly #device: string;
  readonly #user: string;
  readonly #all: Writer[] = [];
  /** Where the mark was found last; -1 if nowhere. */
  #marked = -1;

  constructor({ device, user, writers = [[device.slice(DEVICE_DIGITS), 0]] }: Hello) {
    this.#device = device;
    this.#user = user;
    this.add(writers);
  }

  /** The name of the last writer. */
  get last(): string {
    return (this.#all.at(-1) as Writer)[0];
  }

  get lastClient(): ClientId {
    return this.#clientAt(this.#all.length - 1);
  }

  /** The keys of the marks that can become the device's. */
  get markKeys(): readonly string[] {
    const first = Math.max(this.#marked, 0);
    return this.#all.slice(first).map((_, i) => markKeyOf(this.#clientAt(first + i)));
  }

  /** Adds later writers. The first may replace the last one, which then has no writes. */
  add(writers: readonly Writer[]): void {
    const all = this.#all;
    if (all.at(-1)?.[1] === writers[0]?.[1]) all.pop();
    for (const writer of writers) {
      if (writer[1] <= (all.at(-1)?.[1] ?? -1)) throw malformed('the writers are out of order');
      if (all.push(writer) > WRITERS_MAX) throw malformed(`a connection names at most ${WRITERS_MAX} writers`);
    }
  }

  /** The client ID of the write with this number. */
  clientOf(number: number): ClientId {
    const at = this.#positionOf(number);
    if (at < 0) throw malformed(`the write ${number} has no writer`);
    return this.#clientAt(at);
  }

  /** True for a write of the device that an earlier writer than that of `number` has made, and not for one of a copy. */
  isEarlier(
    { client, clientTime }: { readonly client: ClientId; readonly clientTime: number },
    number: number,
  ): boolean {
    const at = this.#positionOf(Math.floor(clientTime / TAGS));
    return at >= 0 && at < this.#positionOf(number) && client === this.#clientAt(at);
  }

  mark(state: Claimed, now: number): StoredMark {
    const read = (at: number): StoredMark =>
      at >= 0 && at < this.#all.length ? readMark(state, this.#clientAt(at), now) : NO_MARK;
    let at = this.#marked;
    let found = read(this.#marked);
    if (found.stamp === null) {
      for (at = this.#all.length; found.stamp === null && at >= 0; ) found = read(--at);
    } else {
      // A device may have thousands of writers ahead of its mark. One that replaced another may have no writes.
      for (let next = at + 1; next <= at + 2; next++) {
        const later = read(next);
        if (later.stamp !== null) {
          at = next;
          found = later;
        }
      }
    }
    this.#marked = at;
    return found;
  }

  #positionOf(number: number): number {
    return countBefore(this.#all.length, (at) => (this.#all[at] as Writer)[1] <= number) - 1;
  }

  #clientAt(position: number): ClientId {
    return deviceClientOf(this.#device, (this.#all[position] as Writer)[0], this.#user);
  }
}
