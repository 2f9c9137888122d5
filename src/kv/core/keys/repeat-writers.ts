import type { ClientId } from '../../../base/ids.js';
import { countEarlier, type History } from '../model/history.js';
import type { Write } from '../model/write.js';
import type { ClientTable, ClientWrites } from './client-table.js';

/** The memory of one client's list in bytes, and its greatest length. */
const LIST_BYTES = 192;
const TIMES_MAX = 16;

/**
 * Locates the puts and deletes of the clients that have written one key more than once. A put prunes only its own
 * client's writes, and this finds them without a scan of the other clients' writes in between.
 *
 * A list may be incomplete or wrong, for example after a late write. So each is checked against the history when used.
 */
export class RepeatWriters {
  readonly #acceptTimes = new Map<ClientId, number[]>();

  get bytes(): number {
    return LIST_BYTES * this.#acceptTimes.size;
  }

  /** `before` describes the client's writes, excluding the added write. */
  added({ client, acceptTime }: Write<unknown>, before: ClientWrites): void {
    if (before.count === 0) return;
    const times = this.#acceptTimes.get(client);
    if (before.count === 1) this.#acceptTimes.set(client, [before.last, acceptTime]);
    else if (times !== undefined && times.length < TIMES_MAX) times.push(acceptTime);
  }

  removed({ client, acceptTime }: Write<unknown>): void {
    const times = this.#acceptTimes.size === 0 ? undefined : this.#acceptTimes.get(client);
    if (times === undefined) return;
    const at = times.indexOf(acceptTime);
    if (at < 0 || times.length <= 2) this.#acceptTimes.delete(client);
    else times.splice(at, 1);
  }

  /**
   * The positions, descending, of the writes from the accept time `from` on, and of the earlier ones of their clients.
   * Null if only a scan can find them.
   */
  positions<Op>(history: History<Op>, clients: ClientTable, from: number): readonly number[] | null {
    const positions: number[] = [];
    for (let at = history.length - 1; at >= 0; at--) {
      const { client, acceptTime } = history.at(at) as Write<Op>;
      if (acceptTime < from) break;
      positions.push(at);

      const { count, isInOrder } = clients.get(client);
      if (count === 1) continue;
      const times = this.#acceptTimes.get(client);
      if (!isInOrder || times?.length !== count) return null;
      // A client may have several new writes. Its earlier ones are added with the last of them.
      if (acceptTime !== times[count - 1]) continue;

      for (let i = 0; i < count - 1; i++) {
        const time = times[i] as number;
        const position = countEarlier(history, time);
        const found = history.at(position);
        if (found?.acceptTime !== time || found.client !== client) return null;
        if (time < from) positions.push(position);
      }
    }
    return positions.length <= 2 ? positions : positions.sort((a, b) => b - a);
  }
}
