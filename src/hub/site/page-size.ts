import { LONG_PAGE_BYTES_MAX, PAGE_BYTES_MAX, PAGE_BYTES_MIN, PAGE_MS, PAGE_ROUND_TRIPS } from '../limits.js';
import type { HubCalls } from '../protocol.js';

/** The factor by which a page may exceed the last. */
const GROWTH_MAX = 8;

/**
 * The size of the pages of one kind. It does not pace them, as `PacedSender` does. A page is the unit that a failure
 * repeats, and the link idles for a round trip after each. So a page should last some round trips, and no longer.
 */
export class PageSize {
  bytesMax: number;
  readonly #link: Pick<HubCalls, 'roundTripMs'>;
  readonly #steady: () => number;

  constructor(link: Pick<HubCalls, 'roundTripMs'>, steady: () => number, firstBytes = PAGE_BYTES_MAX) {
    this.#link = link;
    this.#steady = steady;
    this.bytesMax = firstBytes;
  }

  /** Transfers a page. A failure halves the size: a page that outlasts the link or the engine would fail forever. */
  async transfer<T>(page: (bytesMax: number) => Promise<T>, isFull: (result: T) => boolean = () => false): Promise<T> {
    const bytesMax = this.bytesMax;
    const begun = this.#steady();
    this.bytesMax = Math.max(Math.floor(bytesMax / 2), PAGE_BYTES_MIN);
    const result = await page(bytesMax);

    const { roundTripMs = 0 } = this.#link;
    const tookMs = Math.max(this.#steady() - begun, 1);
    const busyMs = Math.max(tookMs - roundTripMs, 1);
    const wasFull = isFull(result);
    const fitting = (ms: number): number => bytesMax * Math.min(ms / busyMs, wasFull ? GROWTH_MAX : 2);
    const ordinary = Math.min(fitting(Math.max(PAGE_MS, PAGE_ROUND_TRIPS * roundTripMs)), PAGE_BYTES_MAX);
    // Only a distant link justifies the memory of a longer page.
    const long = Math.min(fitting(PAGE_ROUND_TRIPS * roundTripMs), wasFull ? LONG_PAGE_BYTES_MAX : bytesMax);
    this.bytesMax = Math.round(Math.max(ordinary, long, PAGE_BYTES_MIN));
    return result;
  }
}
