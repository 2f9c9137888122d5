/** Remembers short ASCII strings by a hash of their bytes, so that one that recurs is decoded once. */
export class TextCache {
  readonly #texts: (string | undefined)[];
  /** The slot of the last lookup. */
  #slot = 0;

  /** `slots` is a power of two. */
  constructor(slots: number) {
    this.#texts = new Array<string | undefined>(slots).fill(undefined);
  }

  find(bytes: Uint8Array, start: number, length: number): string | undefined {
    let hash = length;
    for (let at = 0; at < length; at++) hash = (Math.imul(hash, 31) + (bytes[start + at] as number)) | 0;
    this.#slot = (hash ^ (hash >>> 8)) & (this.#texts.length - 1);

    const text = this.#texts[this.#slot];
    if (text?.length !== length) return undefined;
    for (let at = 0; at < length; at++) if (text.charCodeAt(at) !== bytes[start + at]) return undefined;
    return text;
  }

  /** Adds the text of the `length` bytes that the last `find` has missed. */
  add(text: string, length: number): void {
    // A string with as many characters as bytes is ASCII, so it can be compared directly with the bytes.
    if (text.length === length && !text.includes('\ufffd')) this.#texts[this.#slot] = text;
  }
}
