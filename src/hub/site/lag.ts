/** The most moments that are tracked. Beyond that, the latest replaces the one before it. */
const MOMENTS_MAX = 8;

/**
 * Measures how far something lags behind. At a busy site a write is always in flight, so the lag is the age of the last
 * moment whose work is done.
 */
export class Lag<Work> {
  /** The monotonic time of the last moment whose work is done; null if there was none. */
  doneAt: number | null = null;
  #open: { readonly at: number; readonly work: Work }[] = [];

  /** The time of the first moment whose work is not done; null if there is none. */
  get openSince(): number | null {
    return this.#open[0]?.at ?? null;
  }

  /** The work of that moment. */
  get oldest(): Work | undefined {
    return this.#open[0]?.work;
  }

  /** Adds the work of the present moment, and drops that which is done. */
  note(at: number, work: Work, isDone: (work: Work) => boolean): void {
    const moments = [...this.#open.slice(0, MOMENTS_MAX - 1), { at, work }];
    const last = moments.findLastIndex((moment) => isDone(moment.work));
    this.doneAt = moments[last]?.at ?? this.doneAt;
    this.#open = moments.slice(last + 1);
  }
}
