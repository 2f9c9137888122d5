import { isUtf8 } from 'node:buffer';
import { checkId } from '../../base/checks.js';
import { type ClientId, type Origin, originOf, type ReplicaId } from '../../base/ids.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { TextCache } from '../../base/text-cache.js';
import { marked, newWrite, type Write } from '../../kv/core/model/write.js';
import { type KvOperation, kvOperationCodec } from '../../kv/machine/kv.js';
import { FieldError, located, malformed } from '../../net/field-error.js';
import { FRAME_BYTES_MAX, LIST_SIZE_MAX } from '../../net/limits.js';
import {
  NUMBER_BYTES_MAX,
  PACKED_DELETE,
  PACKED_FORMAT,
  PACKED_PART,
  PACKED_PUT,
  WRITE_BYTES_MIN,
} from './packed-format.js';

/** Each batch of a busy peer names the same clients again. */
const CHECKED_IDS = new TextCache(1_024);
const { idBytesMax, keyBytesMax } = DEFAULT_LIMITS;
const PUT = kvOperationCodec.kindOf({ kind: 'put', value: new Uint8Array() });
const DELETE = kvOperationCodec.kindOf({ kind: 'delete' });

/**
 * Values are copied together in blocks of this size, because an allocation per value would dominate the cost. So a
 * retained value keeps at most this much of its neighbours in memory.
 */
const SHARED_BYTES = 8 * 1024;

/** The size at which a value gets its own buffer. */
const UNSHARED_BYTES_MIN = 2 * 1024;

const NO_MEMORY = new Uint8Array(0);

/** The length up to which copying byte by byte is faster than a call into the runtime. */
const SHORT_BYTES = 48;

/** The last key, with which the next may share a prefix. Reading is synchronous, so one buffer serves all readers. */
const KEY = Buffer.allocUnsafeSlow(keyBytesMax);

/** Reads packed writes, whose format barista.thrift describes under PackedWrites. No result points into `bytes`. */
export function readPackedWrites(bytes: Buffer): readonly Write<KvOperation>[] {
  return new PackedReader(bytes).writes();
}

class PackedReader {
  readonly #bytes: Buffer;
  #at = 0;
  readonly #origins: Origin[] = [];
  readonly #clients: ClientId[] = [];
  /** The client time of each client's last write, by client index. */
  readonly #clientTimes: number[] = [];
  #keyLength = 0;
  /** The length of the key's ASCII prefix. */
  #keyAscii = 0;
  /** The size of all keys and values so far, in bytes. */
  #contentBytes = 0;
  /** A copy of `#bytes` from `#sharedStart` on, into which values point. */
  #shared = NO_MEMORY;
  #sharedStart = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  writes(): readonly Write<KvOperation>[] {
    const format = this.#number();
    if (format !== PACKED_FORMAT) throw malformed(`unsupported packed format ${format}, expected ${PACKED_FORMAT}`);
    const count = this.#number();
    const left = this.#bytes.length - this.#at;
    if (count > LIST_SIZE_MAX) throw malformed(`too many writes: ${count} (limit ${LIST_SIZE_MAX})`);
    if (count * WRITE_BYTES_MIN > left) throw malformed(`invalid count of ${count} writes with ${left} bytes left`);
    const writes: Write<KvOperation>[] = [];
    let acceptTime = 0;
    try {
      while (writes.length < count) {
        const write = this.#write(acceptTime);
        acceptTime = write.acceptTime;
        writes.push(write);
      }
    } catch (thrown) {
      throw located(thrown, `[${writes.length}]`);
    }
    if (this.#at < this.#bytes.length) throw malformed(`${this.#bytes.length - this.#at} bytes after the last write`);
    return writes;
  }

  #write(timeBefore: number): Write<KvOperation> {
    let field = 'origin';
    try {
      const word = this.#number();
      const flags = word % 4;
      const origin = this.#origin(Math.floor(word / 4));
      field = 'client';
      const index = this.#client();
      const client = this.#clients[index] as ClientId;
      field = 'acceptTime';
      const acceptTime = this.#timeAfter(timeBefore, 1);
      field = 'clientTime';
      const clientTime = this.#timeAfter(this.#clientTimes[index] as number, 0);
      this.#clientTimes[index] = clientTime;
      field = 'key';
      const key = this.#key();
      field = 'operation';
      const operation = this.#operation();
      const write = newWrite(origin, acceptTime, client, clientTime, key, operation);
      return flags === 0 ? write : marked(write, { resubmitted: flags % 2 === 1, part: flags >= PACKED_PART });
    } catch (thrown) {
      throw located(thrown, `.${field}`);
    }
  }

  #origin(index: number): Origin {
    const origins = this.#origins;
    checkIndex(index, origins.length);
    if (index === origins.length) {
      const id = this.#id() as ReplicaId;
      const incarnation = this.#number();
      if (incarnation < 1) throw new FieldError('ERR_INVALID_TIME', 'invalid incarnation 0');
      origins.push(originOf(id, incarnation));
    }
    return origins[index] as Origin;
  }

  /** Reads a client and returns its index. */
  #client(): number {
    const clients = this.#clients;
    const index = this.#number();
    checkIndex(index, clients.length);
    if (index === clients.length) {
      clients.push(this.#id() as ClientId);
      this.#clientTimes.push(0);
    }
    return index;
  }

  #id(): string {
    const length = this.#number();
    if (length > idBytesMax) throw new FieldError('ERR_INVALID_ID', `too long: ${length} bytes (limit ${idBytesMax})`);
    const at = this.#take(length);
    const known = CHECKED_IDS.find(this.#bytes, at, length);
    if (known !== undefined) return known;

    if (!isUtf8(this.#bytes.subarray(at, at + length))) throw new FieldError('ERR_INVALID_ID', 'not valid UTF-8');
    const id = this.#bytes.toString('utf8', at, at + length);
    const error = checkId(id);
    if (error !== null) throw new FieldError(error.code, error.message);
    CHECKED_IDS.add(id, length);
    return id;
  }

  #key(): string {
    const shared = this.#number();
    const length = this.#number();
    const end = shared + length;
    if (shared > this.#keyLength)
      throw malformed(`a shared prefix of ${shared} bytes exceeds the previous key of ${this.#keyLength}`);
    if (end < 1 || end > keyBytesMax) {
      throw new FieldError('ERR_INVALID_KEY', `invalid length: ${end} bytes (allowed: 1 to ${keyBytesMax})`);
    }
    this.#count(end);
    const from = this.#take(length) - shared;
    let ascii = Math.min(this.#keyAscii, shared);
    if (length > SHORT_BYTES) this.#bytes.copy(KEY, shared, from + shared, from + end);
    else for (let i = shared; i < end; i++) KEY[i] = this.#bytes[from + i] as number;
    if (ascii === shared) while (ascii < end && (KEY[ascii] as number) < 0x80) ascii++;
    this.#keyAscii = ascii;
    this.#keyLength = end;
    if (ascii === end) return KEY.toString('latin1', 0, end);
    if (!isUtf8(KEY.subarray(0, end))) throw new FieldError('ERR_INVALID_KEY', 'not valid UTF-8');
    return KEY.toString('utf8', 0, end);
  }

  #operation(): KvOperation {
    const word = this.#number();
    if (word === PACKED_DELETE) return { kind: 'delete' };
    if (word >= PACKED_PUT) return { kind: 'put', value: this.#body(word - PACKED_PUT, PUT) };
    const kind = this.#number();
    // Puts and deletes have their own encodings, and each operation has only one valid encoding.
    if (kind === PUT || kind === DELETE) throw malformed(`a put or delete must not be encoded as kind ${kind}`);
    const body = this.#body(this.#number(), kind);
    try {
      return kvOperationCodec.decode(kind, body);
    } catch (thrown) {
      if (thrown instanceof RangeError) throw new FieldError('ERR_INVALID_VALUE', thrown.message);
      throw thrown;
    }
  }

  #body(length: number, kind: number): Uint8Array {
    const bytesMax = kvOperationCodec.bodyBytesMax(kind);
    if (length > bytesMax) throw new FieldError('ERR_INVALID_VALUE', `too long: ${length} bytes (limit ${bytesMax})`);
    this.#count(length);
    return this.#copy(this.#take(length), length);
  }

  /** Copies `length` bytes. The copy may share its memory with other values. */
  #copy(at: number, length: number): Uint8Array {
    if (length === 0) return NO_MEMORY;
    if (length >= UNSHARED_BYTES_MIN) return this.#copyUnshared(at, length);
    if (at + length > this.#sharedStart + this.#shared.length) {
      this.#sharedStart = at;
      this.#shared = this.#copyUnshared(at, Math.min(SHARED_BYTES, this.#bytes.length - at));
    }
    return new Uint8Array(this.#shared.buffer, at - this.#sharedStart, length);
  }

  #copyUnshared(at: number, length: number): Uint8Array<ArrayBuffer> {
    const copy = new Uint8Array(length);
    this.#bytes.copy(copy, 0, at, at + length);
    return copy;
  }

  /**
   * Counts the full size of keys and values, although keys are prefix-compressed. Together they must fit into a frame.
   */
  #count(bytes: number): void {
    this.#contentBytes += bytes;
    if (this.#contentBytes > FRAME_BYTES_MAX) throw malformed(`keys and values exceed ${FRAME_BYTES_MAX} bytes`);
  }

  #timeAfter(before: number, min: number): number {
    const time = before + this.#difference();
    // A sum that had to be rounded is out of bounds too.
    if (!Number.isSafeInteger(time) || time < min) {
      throw new FieldError('ERR_INVALID_TIME', `not an integer from ${min} to 2^53 - 1`);
    }
    return time;
  }

  #number(): number {
    const first = this.#bytes[this.#take(1)] as number;
    if (first < 0x80) return first;
    const number = this.#rest(first & 0x7f, 0x80);
    if (number > Number.MAX_SAFE_INTEGER) throw malformed('number exceeds 2^53 - 1');
    return number;
  }

  #difference(): number {
    const first = this.#bytes[this.#take(1)] as number;
    let size = (first & 0x7f) >> 1;
    if (first >= 0x80) size = this.#rest(size, 0x40);
    return (first & 1) === 0 ? size : -size - 1;
  }

  /** Reads the rest of a number. `value` is the part that was read, and `factor` the weight of the next bits. */
  #rest(value: number, factor: number): number {
    let sum = value;
    let weight = factor;
    for (let i = 1; i < NUMBER_BYTES_MAX; i++) {
      const byte = this.#bytes[this.#take(1)] as number;
      sum += (byte & 0x7f) * weight;
      if (byte < 0x80) return sum;
      weight *= 0x80;
    }
    throw malformed(`varint longer than ${NUMBER_BYTES_MAX} bytes`);
  }

  #take(bytes: number): number {
    const at = this.#at;
    if (bytes > this.#bytes.length - at) throw malformed('truncated write');
    this.#at = at + bytes;
    return at;
  }
}

function checkIndex(index: number, size: number): void {
  if (index > size) throw malformed(`index ${index} is out of range: ${size} are defined`);
}
