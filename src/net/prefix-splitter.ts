/** Splits a stream into messages, each of which follows a fixed-size prefix that holds its length. */
export class PrefixSplitter {
  readonly #prefixBytes: number;
  readonly #lengthOf: (prefix: Buffer) => number;
  #chunks: Buffer[] = [];
  #heldBytes = 0;

  /** `lengthOf` reads the length of a message from a buffer that starts with its prefix. It throws to reject one. */
  constructor(prefixBytes: number, lengthOf: (prefix: Buffer) => number) {
    this.#prefixBytes = prefixBytes;
    this.#lengthOf = lengthOf;
  }

  /** The buffered bytes of incomplete messages. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Yields the messages that `chunk` completes, without their prefixes. They may share memory with the chunks. */
  *split(chunk: Buffer): Generator<Buffer> {
    this.#chunks.push(chunk);
    this.#heldBytes += chunk.length;
    while (this.#heldBytes >= this.#prefixBytes) {
      const end = this.#prefixBytes + this.#lengthOf(this.#contiguous(this.#prefixBytes));
      if (this.#heldBytes < end) return;
      const held = this.#contiguous(this.#heldBytes);
      this.#chunks = held.length === end ? [] : [held.subarray(end)];
      this.#heldBytes -= end;
      yield held.subarray(this.#prefixBytes, end);
    }
  }

  /** Returns the first chunk, after joining all chunks if it is shorter than `bytes`. */
  #contiguous(bytes: number): Buffer {
    if ((this.#chunks[0] as Buffer).length < bytes) this.#chunks = [Buffer.concat(this.#chunks)];
    return this.#chunks[0] as Buffer;
  }
}
