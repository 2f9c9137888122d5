import type { HubCalls } from '../protocol.js';
import type { System } from './uplink-schedule.js';

interface Requested<Page> {
  readonly name: string;
  /** Yields null if the request has failed. */
  readonly page: Promise<Page | null>;
}

/**
 * Fetches the next page of a download on a second connection. A connection carries one call at a time, so uploads and
 * reports would otherwise wait for each page, and the page for them.
 */
export class ReadAhead<Page> {
  readonly #open: () => HubCalls;
  readonly #after: System['after'];
  readonly #waitMs: number;
  #link: HubCalls | null = null;
  #requested: Requested<Page> | null = null;

  /** `take` waits for `waitMs` at most. */
  constructor(open: () => HubCalls, after: System['after'], waitMs: number) {
    this.#open = open;
    this.#after = after;
    this.#waitMs = waitMs;
  }

  get isOpen(): boolean {
    return this.#link !== null;
  }

  request(name: string, fetch: (link: HubCalls) => Promise<Page>): void {
    this.#link ??= this.#open();
    this.#requested = { name, page: fetch(this.#link).catch(() => null) };
  }

  /** Returns the page with this name, or 'pending' while it is on its way. After null, the caller fetches it itself. */
  async take(name: string): Promise<Page | 'pending' | null> {
    const requested = this.#requested;
    const page = requested?.name === name ? await this.#within(requested.page) : null;
    if (page === null) this.close();
    else if (page !== 'pending') this.#requested = null;
    return page;
  }

  /** Discards the page, and closes the connection. A later request opens another. */
  close(): void {
    this.#link?.close();
    this.#link = this.#requested = null;
  }

  #within(page: Promise<Page | null>): Promise<Page | 'pending' | null> {
    return new Promise((resolve) => {
      const cancel = this.#after(this.#waitMs, () => resolve('pending'));
      void page.then(resolve).finally(cancel);
    });
  }
}
