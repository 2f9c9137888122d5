import { PAGE_BYTES_MAX, PAGE_BYTES_MIN, SLOW_PAGE_MS } from '../limits.js';

/** The size of the pages in one direction. A page that outlasts the link or the engine would otherwise fail forever. */
export class PageSize {
  bytesMax = PAGE_BYTES_MAX;
  readonly #steady: () => number;

  constructor(steady: () => number) {
    this.#steady = steady;
  }

  /** Transfers a page. The size is halved if that fails or is slow, and doubled otherwise. */
  async transfer<T>(page: (bytesMax: number) => Promise<T>): Promise<T> {
    const bytesMax = this.bytesMax;
    const begun = this.#steady();
    this.bytesMax = Math.max(bytesMax / 2, PAGE_BYTES_MIN);
    const result = await page(bytesMax);
    if (this.#steady() - begun < SLOW_PAGE_MS) this.bytesMax = Math.min(bytesMax * 2, PAGE_BYTES_MAX);
    return result;
  }
}
