import { words, XdrError } from './xdr.js';

/** The high bit of a fragment's length, which marks the last fragment of a record (RFC 5531, section 11). */
const LAST = 0x8000_0000;
const MARK_BYTES = 4;
/** A longer record indicates another protocol, such as HTTP, and is rejected without waiting for its end. */
const LENGTH_MAX = 64 * 1024 * 1024;

export interface Received {
  readonly bytes: Buffer;
  /** False if the record exceeded the limit, so `bytes` is truncated. */
  readonly isUntruncated: boolean;
}

/** Wraps a message in a single-fragment record. */
export function recordOf(...parts: readonly Uint8Array[]): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  return Buffer.concat([words(LAST + length), ...parts]);
}

/** Reassembles records from a byte stream, buffering at most `bytesMax` of each. */
export class RecordSplitter {
  readonly #bytesMax: number;
  #mark = Buffer.alloc(0);
  #isLast = false;
  /** The bytes of the current fragment that have not arrived yet. */
  #missing = 0;
  /** The total length of the record's fragments so far. */
  #length = 0;
  #held = Buffer.alloc(0);
  #filled = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get heldBytes(): number {
    return this.#held.length;
  }

  /** Yields the records that `chunk` completes. Throws an XdrError if the connection must be closed. */
  *split(chunk: Buffer): Generator<Received> {
    let rest = chunk;
    while (rest.length > 0) {
      if (this.#missing === 0) {
        const part = rest.subarray(0, MARK_BYTES - this.#mark.length);
        rest = rest.subarray(part.length);
        this.#mark = Buffer.concat([this.#mark, part]);
        if (this.#mark.length < MARK_BYTES) return;
        this.#begin(this.#mark.readUInt32BE());
      } else {
        const part = rest.subarray(0, this.#missing);
        rest = rest.subarray(part.length);
        this.#missing -= part.length;
        this.#hold(part);
      }
      if (this.#missing > 0 || !this.#isLast) continue;
      const received = { bytes: this.#held.subarray(0, this.#filled), isUntruncated: this.#filled === this.#length };
      this.#isLast = false;
      this.#length = 0;
      this.#held = Buffer.alloc(0);
      this.#filled = 0;
      yield received;
    }
  }

  #begin(mark: number): void {
    this.#mark = Buffer.alloc(0);
    this.#isLast = mark >= LAST;
    this.#missing = mark % LAST;
    this.#length += this.#missing;
    if (this.#length > LENGTH_MAX) throw new XdrError(`a message of ${this.#length} bytes`);
    if (this.#isLast && this.#length % MARK_BYTES !== 0) {
      throw new XdrError(`a message of ${this.#length} bytes, which is no multiple of ${MARK_BYTES}`);
    }
  }

  #hold(part: Buffer): void {
    const end = Math.min(this.#filled + part.length, this.#bytesMax);
    if (end > this.#held.length) {
      // Doubling keeps byte-by-byte arrival cheap, and allocates nothing for a length that is only claimed.
      const grown = Buffer.alloc(Math.min(Math.max(end, 2 * this.#held.length), this.#bytesMax));
      this.#held.copy(grown, 0, 0, this.#filled);
      this.#held = grown;
    }
    part.copy(this.#held, this.#filled, 0, end - this.#filled);
    this.#filled = end;
  }
}
