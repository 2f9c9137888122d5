/** Overlaps network and disk during a pull. At most two batches of a pull are not durable at a time. */
export class BatchPipeline {
  #flushing = false;
  #waiting: (() => void)[] = [];

  /** Once the previous batch is durable, starts `flush` for this one and calls `next`. */
  taken(flush: (done: () => void) => void, next: () => void): void {
    if (this.#flushing) {
      this.#waiting.push(() => this.taken(flush, next));
      return;
    }
    this.#flushing = true;
    flush(() => {
      this.#flushing = false;
      for (const waiting of this.#waiting.splice(0)) waiting();
    });
    next();
  }
}
