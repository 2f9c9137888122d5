/* The subset of XDR (RFC 4506) that metaDR uses: 32-bit words, and strings zero-padded to whole words. */

const WORD = 4;

/** Thrown for malformed data. */
export class XdrError extends Error {}

export function words(...values: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(values.length * WORD);
  for (const [i, value] of values.entries()) bytes.writeUInt32BE(value, i * WORD);
  return bytes;
}

export function xdrString(content: Uint8Array): Buffer {
  return Buffer.concat([words(content.length), content, Buffer.alloc(paddingOf(content.length))]);
}

export class XdrReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  word(): number {
    return this.#take(WORD).readUInt32BE();
  }

  string(bytesMax = Number.POSITIVE_INFINITY): Buffer {
    const length = this.word();
    if (length > bytesMax) throw new XdrError(`a string of ${length} bytes, where ${bytesMax} are allowed`);
    const content = this.#take(length);
    this.#take(paddingOf(length));
    return content;
  }

  rest(): Buffer {
    return this.#take(this.#bytes.length - this.#at);
  }

  end(): void {
    if (this.#at < this.#bytes.length) throw new XdrError(`${this.#bytes.length - this.#at} bytes too many`);
  }

  #take(length: number): Buffer {
    if (length > this.#bytes.length - this.#at) throw new XdrError('the bytes end too early');
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }
}

function paddingOf(length: number): number {
  return (WORD - (length % WORD)) % WORD;
}
