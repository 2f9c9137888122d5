import type { Row } from '../engine.js';
import { FIRST_DOWNLOAD_BYTES, PAGE_ROWS_MAX } from '../limits.js';
import { type HubCalls, type Message, malformed, type Replies } from '../protocol.js';
import { PageSize } from './page-size.js';

/** Reads rows and feeds from the hub, in pages that the link has recently managed. */
export class Downloads {
  readonly #link: HubCalls;
  readonly #size: PageSize;
  /** The rows that an upload needs have their own size, since a short answer splits its page. */
  readonly #fetchSize: PageSize;

  constructor(link: HubCalls, steady: () => number) {
    this.#link = link;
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

  /** `feeds` are all those of the site. */
  feed(feed: string, feeds: readonly string[], after: number): Promise<Message<Replies['feed']>> {
    const several = feeds.length > 1 && { feeds };
    return this.#size.transfer(
      (bytesMax) => this.#link.call({ call: 'feed', feed, after, bytesMax, ...several }),
      ({ head }) => !head.isLast,
    );
  }
}
