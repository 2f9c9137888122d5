import type { Row } from '../engine.js';
import { FIRST_DOWNLOAD_BYTES, PAGE_ROWS_MAX, READ_AHEAD } from '../limits.js';
import { type HubCalls, type Message, malformed, type Replies } from '../protocol.js';
import { PageSize } from './page-size.js';
import type { ReadAhead } from './read-ahead.js';

type HubFeedPage = Message<Replies['feed']>;

/** Reads rows and feeds from the hub, in pages that the link has recently managed. */
export class Downloads {
  readonly #link: HubCalls;
  readonly #size: PageSize;
  /** The rows that an upload needs have their own size, since a short answer splits its page. */
  readonly #fetchSize: PageSize;
  readonly #steady: () => number;
  readonly #ahead: ReadAhead<HubFeedPage> | undefined;
  /** The duration of the last page of a feed that was not requested ahead. */
  #lastPageMs = 0;

  constructor(link: HubCalls, steady: () => number, ahead?: ReadAhead<HubFeedPage>) {
    this.#link = link;
    this.#steady = steady;
    this.#ahead = ahead;
    this.#size = new PageSize(link, steady, FIRST_DOWNLOAD_BYTES);
    this.#fetchSize = new PageSize(link, steady);
  }

  /** Returns the rows of the first `count` keys, which is at least one. */
  async fetch(keys: readonly string[]): Promise<{ readonly count: number; readonly rows: ReadonlyMap<string, Row> }> {
    const asked = keys.slice(0, PAGE_ROWS_MAX).map((key) => ({ key, value: null, stamp: '', expires: null }));
    const { head, rows } = await this.#fetchSize.transfer((bytesMax) =>
      this.#link.call({ call: 'fetch', bytesMax }, asked),
    );
    if (!(head.count >= 1 && head.count <= asked.length)) throw malformed('a fetch without an answer');
    return { count: head.count, rows: new Map(rows.map((row) => [row.key, row])) };
  }

  scan(after: string, since: number): Promise<Message<Replies['scan']>> {
    return this.#size.transfer((bytesMax) => this.#link.call({ call: 'scan', after, since, bytesMax }));
  }

  /** `feeds` are all those of the site. Returns 'pending' while a page that was requested ahead is on its way. */
  async feed(feed: string, feeds: readonly string[], after: number): Promise<HubFeedPage | 'pending'> {
    const early = await this.#ahead?.take(nameOf(feed, feeds, after));
    if (early != null) return early;
    const begunAt = this.#steady();
    const page = await this.#feedOn(this.#link, feed, feeds, after);
    this.#lastPageMs = this.#steady() - begunAt;
    return page;
  }

  /** Announces the next call of `feed`, and the estimated size of the entries that are left. */
  expect(feed: string, feeds: readonly string[], after: number, bytesLeft: number): void {
    const isWorthwhile = this.#lastPageMs >= READ_AHEAD.pageMsMin && bytesLeft >= READ_AHEAD.bytesMin;
    if (isWorthwhile || this.#ahead?.isOpen === true)
      this.#ahead?.request(nameOf(feed, feeds, after), (link) => this.#feedOn(link, feed, feeds, after));
  }

  /** Withdraws that announcement. */
  expectNothing(): void {
    this.#ahead?.close();
  }

  #feedOn(link: HubCalls, feed: string, feeds: readonly string[], after: number): Promise<HubFeedPage> {
    const several = feeds.length > 1 && { feeds };
    return this.#size.transfer(
      (bytesMax) => link.call({ call: 'feed', feed, after, bytesMax, ...several }),
      ({ head }) => !head.isLast,
    );
  }
}

function nameOf(feed: string, feeds: readonly string[], after: number): string {
  return JSON.stringify([feed, feeds, after]);
}
