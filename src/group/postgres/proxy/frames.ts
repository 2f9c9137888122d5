const HEAD_BYTES = 5;
const NOTHING = Buffer.alloc(0);

/** Finds the messages in a stream of PostgreSQL's protocol, after its first message: a type, a length, and the content. */
export class Frames {
  /** The bytes of the present message that are yet to come. */
  #left = 0;
  /** The beginning of a head that came without its end. */
  #head: Buffer = NOTHING;

  /** True if the last message was whole. */
  get isBetween(): boolean {
    return this.#left === 0 && this.#head.length === 0;
  }

  /** Calls `onMessage` for each message that begins here, with as much of its content as is there. */
  push(chunk: Buffer, onMessage: (type: number, content: Buffer) => void): void {
    let bytes = chunk;
    let at = 0;
    if (this.#head.length > 0) {
      bytes = Buffer.concat([this.#head, chunk]);
      this.#head = NOTHING;
    } else if (this.#left > 0) {
      at = Math.min(this.#left, chunk.length);
      this.#left -= at;
    }
    while (at < bytes.length) {
      const from = at + HEAD_BYTES;
      const length = from <= bytes.length ? bytes.readUInt32BE(at + 1) - 4 : 0;
      // The state that PostgreSQL is in is one byte, which is not cut off.
      if (from > bytes.length || (length === 1 && from === bytes.length)) {
        this.#head = Buffer.from(bytes.subarray(at));
        return;
      }
      const end = from + length;
      onMessage(bytes[at] as number, bytes.subarray(from, Math.min(end, bytes.length)));
      at = Math.min(end, bytes.length);
      this.#left = end - at;
    }
  }
}
