import { ByteReader, ByteWriter } from '../base/byte-codec.js';
import { DeflateHistory } from './deflate-history.js';
import { malformed } from './field-error.js';
import { PACKED_FRAME_BYTES_MAX } from './limits.js';
import type { BinaryReader, BinaryWriter } from './thrift.js';

/** The first byte of a packed frame. A Thrift message begins with 0x80. */
const PACKED = 1;
/** The size of that byte and of the length of the deflated structure. */
const HEAD_BYTES = 3;

/**
 * Packs the frames of one direction of a link, in the format that barista.thrift describes under Replication.
 *
 * Replicas repeat their names, vectors and reports almost unchanged, so this *structure* of a message is deflated against
 * that of the previous ones. Its *content*, such as keys and values, is sent as it is and never enters the history.
 * Otherwise a user who watched the lengths of frames could guess what others had written.
 *
 * Both ends have the same history, because every packed frame is unpacked, in order.
 */
export class FrameHistory {
  readonly #history = new DeflateHistory();

  static isPacked(reader: BinaryReader): boolean {
    return reader.remaining > 0 && reader.viewAt(reader.position, 1)[0] === PACKED;
  }

  get heldBytes(): number {
    return this.#history.heldBytes;
  }

  /** Calls `write`, which completes the writer's last message, and packs that message unless it is too large. */
  pack(writer: BinaryWriter, write: () => void): void {
    const ranges: number[] = [];
    writer.content = ranges;
    try {
      write();
    } finally {
      writer.content = null;
    }
    const { message } = writer;
    if (message.length > PACKED_FRAME_BYTES_MAX) return;
    const { structure, content } = split(message, ranges);
    const deflated = this.#history.deflate(structure);
    if (deflated === null) return;

    const head = Buffer.from([PACKED, deflated.length >> 8, deflated.length]);
    const packed = Buffer.concat([head, deflated, ...content]);
    if (packed.length >= message.length) return;
    writer.replace(packed);
    this.#history.remember(structure);
  }

  /** Points the reader, which is at a packed frame, at its message. Throws a FieldError if the frame is invalid. */
  unpack(reader: BinaryReader, frameBytesMax: number): void {
    const deflated = reader.view(reader.view(HEAD_BYTES).readUInt16BE(1));
    const content = reader.view(reader.remaining);
    let structure: Buffer;
    let message: Buffer;
    try {
      structure = this.#history.inflate(deflated);
      message = join(structure, content);
    } catch (thrown) {
      throw malformed(`invalid packed frame: ${(thrown as Error).message}`);
    }
    const bytesMax = Math.min(frameBytesMax, PACKED_FRAME_BYTES_MAX);
    if (message.length > bytesMax) throw malformed(`a packed frame has more than ${bytesMax} bytes`);
    this.#history.remember(structure);
    reader.reset(message, 0, message.length);
  }
}

/** Cuts the ranges, which are pairs of offset and length, out of a message. The structure begins with their places. */
function split(message: Buffer, ranges: readonly number[]): { structure: Buffer; content: Buffer[] } {
  const places = new ByteWriter();
  const rest: Buffer[] = [];
  const content: Buffer[] = [];
  let end = 0;
  places.number(ranges.length / 2);
  for (let i = 0; i < ranges.length; i += 2) {
    const [at, length] = [ranges[i] as number, ranges[i + 1] as number];
    places.number(at - end);
    places.number(length);
    rest.push(message.subarray(end, at));
    end = at + length;
    content.push(message.subarray(at, end));
  }
  return { structure: Buffer.concat([places.take(), ...rest, message.subarray(end)]), content };
}

/** The inverse of `split`. Throws a RangeError if the places do not fit. */
function join(structure: Buffer, content: Buffer): Buffer {
  const places = new ByteReader(structure);
  const lengths: number[] = [];
  for (let left = 2 * places.number(); left > 0; left--) lengths.push(places.number());

  const sources = [structure.subarray(structure.length - places.remaining), content];
  const parts = lengths.map((length, i) => {
    const source = sources[i % 2] as Buffer;
    if (length > source.length) throw new RangeError('a range is beyond the end of the frame');
    sources[i % 2] = source.subarray(length);
    return source.subarray(0, length);
  });
  const [tail, unused] = sources as [Buffer, Buffer];
  if (unused.length > 0) throw new RangeError(`${unused.length} bytes after the last range`);
  return Buffer.concat([...parts, tail]);
}
