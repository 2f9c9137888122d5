import { toBase64 } from '../../base/base64.js';
import { bytesOf, textOf } from '../../base/byte-codec.js';
import { continuedHistory } from '../../base/byte-history.js';
import { BaristaError } from '../../base/errors.js';
import { MESSAGE_BYTES_MAX } from './limits.js';
import { fromData } from './values.js';

/** The word with which a device asks for packed messages: in the query of a WebSocket, and in the header of a poll. */
export const PACKED = 'packed';

/** How much of the earlier messages a message may refer to. It is all that a connection keeps in each direction. */
const HISTORY_BYTES = 4_096;
/** A packed message begins with its plain size, in this many bytes. */
const SIZE_BYTES = 3;
/** Smaller messages do not show how well the data compresses. */
const SAMPLE_BYTES_MIN = 1_024;

/** Raw DEFLATE (RFC 1951) with a preset dictionary. It keeps nothing between two calls. */
export interface Deflate {
  deflate(bytes: Uint8Array, dictionary: Uint8Array): Uint8Array;
  /** If the result exceeds `size`, it throws or returns more than that, without inflating the rest. */
  inflate(bytes: Uint8Array, dictionary: Uint8Array, size: number): Uint8Array;
}

/**
 * Compresses the messages of one connection, each against the end of the packed ones before it in its direction.
 *
 * The size of a packed message shows how much it shares with those, so none may hold a credential. A device therefore packs
 * only after it has unpacked a message. Its hello, the only message with a token, precedes that.
 */
export class Packing {
  /** The packed size of the last large message that was sent, as a part of its plain size. */
  ratio = 1;
  readonly #codec: Deflate;
  #sent: Uint8Array = new Uint8Array(0);
  #received: Uint8Array = new Uint8Array(0);

  constructor(codec: Deflate) {
    this.#codec = codec;
  }

  get hasUnpacked(): boolean {
    return this.#received.length > 0;
  }

  /** Returns an oversized message as it is, so that the receiver refuses it as usual. */
  pack(text: string): Uint8Array<ArrayBuffer> | string {
    const plain = bytesOf(text);
    if (plain.length > MESSAGE_BYTES_MAX) return text;
    const deflated = this.#codec.deflate(plain, this.#sent);
    const packed = new Uint8Array(SIZE_BYTES + deflated.length);
    packed.set([plain.length >> 16, plain.length >> 8, plain.length]);
    packed.set(deflated, SIZE_BYTES);
    this.#sent = continuedHistory(this.#sent, plain, HISTORY_BYTES);
    if (plain.length >= SAMPLE_BYTES_MIN) this.ratio = packed.length / plain.length;
    return packed;
  }

  /** Throws ERR_FRAME_TOO_LARGE or ERR_PROTOCOL. */
  unpack(packed: Uint8Array): string {
    const size = packed.subarray(0, SIZE_BYTES).reduce((sum, byte) => 256 * sum + byte, 0);
    if (size > MESSAGE_BYTES_MAX) {
      const advice = 'Send less at a time.';
      throw new BaristaError('ERR_FRAME_TOO_LARGE', `the message exceeds ${MESSAGE_BYTES_MAX} bytes`, { advice });
    }
    const plain = orDamaged(() => this.#codec.inflate(packed.subarray(SIZE_BYTES), this.#received, size));
    const text = size > 0 && plain.length === size ? textOf(plain) : null;
    if (text === null) throw damaged(undefined);
    this.#received = continuedHistory(this.#received, plain, HISTORY_BYTES);
    return text;
  }

  /** For polling, where a packed message is a line of `=` and Base64. */
  packLine(text: string): string {
    const packed = this.pack(text);
    return typeof packed === 'string' ? packed : `=${toBase64(packed)}`;
  }

  unpackLine(line: string): string {
    return line.startsWith('=') ? this.unpack(orDamaged(() => fromData([line.slice(1)]))) : line;
  }
}

function orDamaged(decode: () => Uint8Array): Uint8Array {
  try {
    return decode();
  } catch (cause) {
    throw damaged(cause);
  }
}

function damaged(cause: unknown): BaristaError {
  const advice = 'Check the proxies between the device and the server.';
  return new BaristaError('ERR_PROTOCOL', 'a compressed message is damaged', { cause, advice });
}
