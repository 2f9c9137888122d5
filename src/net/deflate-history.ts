import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { continuedHistory } from '../base/byte-history.js';
import { HISTORY_BYTES, PACKED_STRUCTURE_BYTES_MAX } from './limits.js';

/** The window holds the history and one text. Small tables are quicker to set up. */
const DEFLATE = { windowBits: 14, memLevel: 5, chunkSize: 1024 };

/**
 * Deflates the small texts of one direction of a connection against the previous ones. It keeps their last bytes, and no
 * zlib stream, which would take 300 kB. Both ends must `remember` the same texts, in the same order.
 */
export class DeflateHistory {
  #last: Uint8Array = new Uint8Array(0);

  get heldBytes(): number {
    return this.#last.length;
  }

  /** Null if the text is too large. */
  deflate(text: Uint8Array): Buffer | null {
    return text.length > PACKED_STRUCTURE_BYTES_MAX ? null : deflateRawSync(text, this.#options);
  }

  /** Throws if the bytes are invalid, or the text is too large. */
  inflate(bytes: Uint8Array): Buffer {
    return inflateRawSync(bytes, { ...this.#options, maxOutputLength: PACKED_STRUCTURE_BYTES_MAX });
  }

  remember(text: Uint8Array): void {
    this.#last = continuedHistory(this.#last, text, HISTORY_BYTES);
  }

  get #options(): typeof DEFLATE & { readonly dictionary?: Uint8Array } {
    return this.#last.length === 0 ? DEFLATE : { ...DEFLATE, dictionary: this.#last };
  }
}
