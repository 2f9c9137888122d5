import { BaristaError } from '../../base/errors.js';
import type { ScanReply, ScanRequest } from '../../kv/core/messages/read.js';
import { nameStamp } from '../../kv/core/model/write.js';
import { AsyncLoop, allOf } from './async-loop.js';
import type { Missing, Scan, ScanEntry } from './calls.js';
import { missingWrites } from './missing-writes.js';
import { encodeCursor, type ScanPosition } from './scan-range.js';

type Page = Extract<ScanReply<Uint8Array>, { kind: 'page' }>;
type PageEntry = Page['entries'][number];

export interface ScanSteps<V> {
  /** Requests a page. */
  page(request: Omit<ScanRequest, 'needs'>): Promise<Page | Missing>;
  /** Converts an entry for the program, and records it as read. Null if its value is invalid and skipped. */
  read(entry: PageEntry): ScanEntry<V> | null;
  /** True if `read` would skip the entry. */
  skips(entry: PageEntry): boolean;
}

export interface ScanSettings {
  readonly limit: number;
  readonly hold: boolean;
}

/** The maximum number of entries per request. */
const PAGE_ENTRIES = 1_024;

/** A scan whose first page has arrived. */
export class SessionScan<V> implements Scan<V> {
  readonly kind = 'scan';
  readonly #steps: ScanSteps<V>;
  readonly #hold: boolean;
  readonly #from: ScanPosition;
  #after: string | null;
  #left: number;
  #page: Page;
  /** The number of entries of the current page that were consumed. */
  #consumed = 0;
  /** The number of invalid values so far. They do not count towards the limit, and enlarge the next pages. */
  #skipped = 0;
  #isIterated = false;

  private constructor(steps: ScanSteps<V>, position: ScanPosition, { limit, hold }: ScanSettings, page: Page) {
    this.#steps = steps;
    this.#from = position;
    this.#after = position.after;
    this.#left = limit;
    this.#hold = hold;
    this.#page = page;
  }

  static async begin<V>(
    steps: ScanSteps<V>,
    position: ScanPosition,
    settings: ScanSettings,
  ): Promise<SessionScan<V> | Missing> {
    const entriesMax = Math.min(settings.limit, PAGE_ENTRIES);
    // A scan of a single page needs no snapshot.
    let hold = settings.hold && settings.limit > entriesMax;
    let page = await steps.page({ ...position, entriesMax, hold, snapshot: null });
    const isShort = ({ entries, upTo }: Page): boolean =>
      upTo !== null && (entries.length < entriesMax || entries.some(steps.skips));
    if (settings.hold && !hold && page.kind === 'page' && isShort(page)) {
      // The page falls short of the limit, so more pages follow, and they must come from the same snapshot.
      hold = true;
      page = await steps.page({ ...position, entriesMax, hold, snapshot: null });
    }
    return page.kind === 'missing' ? page : new SessionScan(steps, position, { ...settings, hold }, page);
  }

  get cursor(): string {
    return encodeCursor({ ...this.#from, after: this.#after });
  }

  [Symbol.asyncIterator](): AsyncIterator<ScanEntry<V>, undefined> {
    if (this.#isIterated)
      throw new BaristaError('ERR_OPTION', 'a scan can be iterated only once: start another from its cursor');
    this.#isIterated = true;
    return new AsyncLoop({ next: () => this.#step(), end: () => this.#release() });
  }

  toArray(): Promise<ScanEntry<V>[]> {
    return allOf(this);
  }

  /** Returns the next entry, null if there is none. Returns a promise only if it must request a page. */
  #step(): ScanEntry<V> | null | Promise<ScanEntry<V> | null> {
    if (this.#left <= 0) return null;
    const { entries, upTo } = this.#page;
    while (this.#consumed < entries.length) {
      const entry = entries[this.#consumed] as PageEntry;
      const read = this.#steps.read(entry);
      this.#consumed += 1;
      this.#after = entry.key;
      if (read === null) {
        this.#skipped += 1;
        continue;
      }
      this.#left -= 1;
      return read;
    }
    return upTo === null ? null : this.#next(upTo).then(() => this.#step());
  }

  async #next(after: string): Promise<void> {
    const { snapshot } = this.#page;
    const entriesMax = Math.min(this.#left + this.#skipped, PAGE_ENTRIES);
    const page = await this.#steps.page({ ...this.#from, after, entriesMax, hold: this.#hold, snapshot });
    if (page.kind === 'missing') {
      // This happens only without a snapshot, when a different replica serves this page.
      const missingStamps = page.missing.map(nameStamp).join(', ');
      throw missingWrites(`cannot continue the scan: the replica is missing ${missingStamps}`, page);
    }
    this.#after = after;
    this.#page = page;
    this.#consumed = 0;
  }

  /** Releases the snapshot at the replica, without waiting: it would also expire by itself. */
  #release(): void {
    const { snapshot, upTo } = this.#page;
    if (snapshot === null || upTo === null) return;
    this.#page = { ...this.#page, snapshot: null };
    this.#steps.page({ ...this.#from, after: upTo, entriesMax: 1, hold: false, snapshot }).catch(() => undefined);
  }
}
