const BLOCK_BYTES = 512;
/** The offsets of a ustar header's fields. */
const SIZE = 124;
const CHECKSUM = 148;
const PREFIX = 345;

/** Moves the entries of a tar archive into a directory while it is streamed. PostgreSQL leaves their prefix field empty. */
export class TarPrefixer {
  readonly #prefix: string;
  /** The start of a header whose rest is in the next chunk. */
  #held: Buffer = Buffer.alloc(0);
  /** The bytes until the next header. */
  #left = 0;

  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /** Returns the bytes to write in place of the next chunk, which it may modify. */
  convert(chunk: Buffer): Buffer {
    const bytes = this.#held.length === 0 ? chunk : Buffer.concat([this.#held, chunk]);
    let at = this.#left;
    while (at + BLOCK_BYTES <= bytes.length) at += BLOCK_BYTES + this.#rewrite(bytes.subarray(at, at + BLOCK_BYTES));
    this.#left = Math.max(at - bytes.length, 0);
    this.#held = bytes.subarray(at);
    return bytes.subarray(0, at);
  }

  /** Returns the padded size of the entry's content. */
  #rewrite(header: Buffer): number {
    // Blocks of zeros mark the end.
    if (header[0] === 0) return 0;
    header.write(this.#prefix, PREFIX);
    // The checksum field counts as spaces.
    header.fill(' ', CHECKSUM, CHECKSUM + 8);
    const sum = header.reduce((total, byte) => total + byte, 0);
    header.write(`${sum.toString(8).padStart(6, '0')}\0`, CHECKSUM);
    // Sizes from 8 GiB on are binary.
    const size =
      header[SIZE] === 0x80
        ? Number(header.readBigUInt64BE(SIZE + 4))
        : Number.parseInt(header.toString('latin1', SIZE, SIZE + 12), 8);
    return Math.ceil(size / BLOCK_BYTES) * BLOCK_BYTES;
  }
}
