/** The number of writes that share a span, and its memory in bytes. */
const SPAN_WRITES = 8;
const SPAN_BYTES = 24;

/** Records how far back writes refer, as ranges of accept times. Ranges are joined, so its answers are upper bounds. */
export class Spans {
  /** The first and the last accept time of each span. Objects would take four times the memory. */
  #times: number[] = [];
  /** The number of writes in the last span. */
  #writes = 0;

  get size(): number {
    return this.#times.length / 2;
  }

  get bytes(): number {
    return SPAN_BYTES * this.size;
  }

  /** Notes that the write at `to` refers to writes from `from` on. */
  add(from: number, to: number): void {
    const times = this.#times;
    const lastFrom = times.at(-2) ?? -1;
    const lastTo = times.at(-1) ?? -1;
    // Only spans that overlap are joined. Otherwise two rare conflicts would tie all writes between them together.
    if (from > lastTo || (this.#writes >= SPAN_WRITES && from > lastFrom)) {
      times.push(from, to);
      this.#writes = 1;
      return;
    }
    times[times.length - 2] = Math.min(lastFrom, from);
    times[times.length - 1] = Math.max(lastTo, to);
    this.#writes += 1;
  }

  /** The last write that may refer to one up to `upTo`; `upTo` if no later one does. */
  lastReferring(upTo: number): number {
    const times = this.#times;
    let end = upTo;
    for (let at = 0; at < times.length; at += 2) {
      if ((times[at] as number) <= upTo) end = Math.max(end, times[at + 1] as number);
    }
    return end;
  }

  /** Notes that no write before `first` is left. */
  trim(first: number): void {
    let count = 0;
    while ((this.#times[count + 1] ?? first) < first) count += 2;
    // Each step of compaction ends a few spans, and must not copy all the others.
    if (count > this.#times.length / 8) this.#times = this.#times.slice(count);
  }
}
