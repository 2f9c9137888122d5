interface QueuedChunk {
  readonly chunk: Buffer;
  readonly arrivedAt: number;
}

/** Received chunks that have not been served yet, each with its arrival time. */
export class Backlog {
  #chunks: QueuedChunk[] = [];
  #at = 0;
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  push(chunk: Buffer, arrivedAt: number): void {
    this.#chunks.push({ chunk, arrivedAt });
    this.#bytes += chunk.length;
  }

  /** Removes and returns the oldest chunk; null if there is none. */
  next(): QueuedChunk | null {
    const queued = this.#chunks[this.#at];
    if (queued === undefined) return null;
    this.#at += 1;
    this.#bytes -= queued.chunk.length;
    if (this.#at === this.#chunks.length) {
      this.#chunks = [];
      this.#at = 0;
    }
    return queued;
  }

  /** Resets all arrival times to `now`, because the client caused the delay. */
  restart(now: number): void {
    this.#chunks = this.#chunks.slice(this.#at).map(({ chunk }) => ({ chunk, arrivedAt: now }));
    this.#at = 0;
  }
}
