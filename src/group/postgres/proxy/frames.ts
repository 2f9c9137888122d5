const HEAD_BYTES = 5;
const NOTHING = Buffer.alloc(0);

/** Splits a PostgreSQL protocol stream, after its first message, into messages: a type, a length, and the content. */
export class Frames {
  /** The remaining bytes of the current message. */
  #left = 0;
  /** An incomplete message header. */
  #head: Buffer = NOTHING;

  /** True at a message boundary. */
  get isBetween(): boolean {
    return this.#left === 0 && this.#head.length === 0;
  }

  /** Calls `onMessage` for each message that starts in this chunk, with as much of its content as has arrived. */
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
      // The one-byte content of ReadyForQuery, the transaction status, is never split from its header.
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
