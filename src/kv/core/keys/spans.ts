/** The number of writes that share a span, and its memory in bytes. */
const SPAN_WRITES = 8;
const SPAN_BYTES = 96;

/** Records how far back writes refer, as ranges of accept times. Ranges are joined, so its answers are upper bounds. */
export class Spans {
  #spans: { from: number; to: number; writes: number }[] = [];

  get size(): number {
    return this.#spans.length;
  }

  get bytes(): number {
    return SPAN_BYTES * this.#spans.length;
  }

  /** Notes that the write at `to` refers to writes from `from` on. */
  add(from: number, to: number): void {
    const last = this.#spans.at(-1);
    // Only spans that overlap are joined. Otherwise two rare conflicts would tie all writes between them together.
    if (last === undefined || from > last.to || (last.writes >= SPAN_WRITES && from > last.from)) {
      this.#spans.push({ from, to, writes: 1 });
      return;
    }
    last.from = Math.min(last.from, from);
    last.to = Math.max(last.to, to);
    last.writes += 1;
  }

  /** The last write that may refer to one up to `upTo`; `upTo` if no later one does. */
  lastReferring(upTo: number): number {
    let end = upTo;
    for (const { from, to } of this.#spans) if (from <= upTo && to > end) end = to;
    return end;
  }

  /** Notes that no write before `first` is left. */
  trim(first: number): void {
    if ((this.#spans[0]?.to ?? first) < first) this.#spans = this.#spans.filter(({ to }) => to >= first);
  }
}
