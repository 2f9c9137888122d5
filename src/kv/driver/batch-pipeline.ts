/**
 * Overlaps the network and the disk during a pull. The next batch is requested while the last one is flushed, but the
 * pull continues after a batch only once the batch before it is durable. So at most two batches per pull are not
 * durable.
 */
export class BatchPipeline {
  #flushing = false;
  #waiting: (() => void)[] = [];

  /**
   * Begins to flush a batch and continues with `next`, both once the batch before it is durable. `flush` calls back
   * when this batch is.
   */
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
