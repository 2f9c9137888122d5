import { type BytesPart, ByteWriter } from '../../base/byte-codec.js';
import { STORAGE_LIMITS } from '../../disk/limits.js';
import { RECORD_HEADER_BYTES } from '../../disk/write-ahead-log.js';

/** The upper bound on an entry's offset within its chunk. */
const OFFSETS_PER_CHUNK = 2 ** 22;
/** Each entry is prefixed with its length, like a log record. */
const LENGTH_BYTES = RECORD_HEADER_BYTES;

/**
 * Packs encoded entries into large chunks of memory, and identifies each by a number. The changes kept until the next
 * checkpoint are thus not objects, which the garbage collector would copy twice and then keep scanning.
 */
export class EntryArena {
  #writer: ByteWriter | null = null;
  readonly #chunks: Uint8Array[] = [];
  readonly #chunkBytes: number;

  constructor(chunkBytes = STORAGE_LIMITS.arenaBytes) {
    this.#chunkBytes = chunkBytes;
  }

  /** Returns the writer for the next entry. The entry must be written completely before `keep` is called. */
  begin(): ByteWriter {
    this.#writer ??= new ByteWriter(this.#chunkBytes);
    this.#writer.word(0);
    return this.#writer;
  }

  /** Ends the entry and returns its number. */
  keep(): number {
    const writer = this.#writer as ByteWriter;
    const { length } = writer;
    const start = writer.pass();
    const bytes = writer.buffer;
    if (this.#chunks.at(-1) !== bytes) this.#chunks.push(bytes);
    // After a very large entry, the next offset in this buffer would overflow into the chunk's part of the number.
    if (start + length >= OFFSETS_PER_CHUNK) this.#writer = null;
    let rest = length - LENGTH_BYTES;
    for (let at = start; at < start + LENGTH_BYTES; at++, rest >>>= 8) bytes[at] = rest & 0xff;
    return (this.#chunks.length - 1) * OFFSETS_PER_CHUNK + start;
  }

  /** Returns the entry with this number. The result stays valid. */
  at(entry: number): BytesPart {
    const offset = entry % OFFSETS_PER_CHUNK;
    const bytes = this.#chunks[(entry - offset) / OFFSETS_PER_CHUNK] as Uint8Array;
    let length = 0;
    for (let at = LENGTH_BYTES - 1; at >= 0; at--) length = length * 0x100 + (bytes[offset + at] as number);
    const start = offset + LENGTH_BYTES;
    return { bytes, start, end: start + length };
  }

  /**
   * Takes over the entries of `other`, which must not be written to any more. Returns the offset to add to their
   * numbers.
   */
  absorb(other: EntryArena): number {
    const added = this.#chunks.length * OFFSETS_PER_CHUNK;
    this.#chunks.push(...other.#chunks);
    return added;
  }
}
