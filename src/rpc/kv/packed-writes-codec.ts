import { WireType } from '../../base/thrift-types.js';
import type { Write } from '../../kv/core/model/write.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { deflated, inflated } from '../../net/compression.js';
import { type Codec, enumeration, structOf } from '../codec.js';
import {
  addPackedKnowledge,
  asSent,
  packDates,
  packExtensions,
  packKnowledge,
  packSpared,
  packSummaries,
  withPackedDates,
  withPackedExtensions,
  withPackedSpared,
  withPackedSummaries,
} from './packed-knowledge.js';
import { readPackedWrites } from './packed-reader.js';
import { firstKeyAt, packWrites } from './packed-writer.js';

type Compression = 'none' | 'deflate';

const compression: Codec<Compression> = enumeration<Compression>('Compression', {
  none: ['NONE', 1],
  deflate: ['DEFLATE', 2],
});

/** Returns bytes without copying them. */
const bytesInPlace: Codec<Buffer> = {
  shape: { kind: 'binary' },
  wireType: WireType.string,
  read: (reader) => reader.view(reader.length()),
  write: (writer, bytes) => writer.bytes(bytes),
};

const knowledgeInPlace: Codec<Uint8Array> = bytesInPlace;

/** The bytes of the writes, and the offset from which they may have keys and values. */
const writesInPlace: Codec<readonly [bytes: Buffer, contentAt: number]> = {
  ...bytesInPlace,
  read: (reader) => [bytesInPlace.read(reader), 0],
  write: (writer, [bytes, contentAt]) => writer.bytes(bytes, contentAt),
};

interface Packed {
  readonly compression: Compression;
  readonly bytes: readonly [bytes: Buffer, contentAt: number];
  readonly known: Uint8Array | null;
  readonly summaries: Uint8Array | null;
  readonly trails: Uint8Array | null;
  readonly dates: Uint8Array | null;
  readonly spared: Uint8Array | null;
}

const packed: Codec<Packed> = structOf<Packed>('PackedWrites')
  .required(1, 'compression', compression, (packed) => packed.compression)
  .required(2, 'bytes', writesInPlace, (packed) => packed.bytes)
  .optional(3, 'known', knowledgeInPlace, (packed) => packed.known)
  .optional(4, 'summaries', knowledgeInPlace, (packed) => packed.summaries)
  .optional(5, 'trails', knowledgeInPlace, (packed) => packed.trails)
  .optional(6, 'dates', knowledgeInPlace, (packed) => packed.dates)
  .optional(7, 'spared', knowledgeInPlace, (packed) => packed.spared)
  .build((compression, bytes, known, summaries, trails, dates, spared) => ({
    compression,
    bytes,
    known,
    summaries,
    trails,
    dates,
    spared,
  }));

export const packedWrites: Codec<readonly Write<KvOperation>[]> = {
  shape: packed.shape,
  wireType: packed.wireType,
  read: (reader) => {
    const { compression, bytes, known, summaries, trails, dates, spared } = packed.read(reader);
    const plain = readPackedWrites(compression === 'deflate' ? inflated(bytes[0]) : bytes[0]);
    const dated = dates === null ? plain : withPackedDates(plain, dates);
    const writes = spared === null ? dated : withPackedSpared(dated, spared);
    if (known !== null) addPackedKnowledge(writes, known);
    const bases = summaries === null ? writes : withPackedSummaries(writes, summaries);
    return trails === null ? bases : withPackedExtensions(bases, trails);
  },
  write: (writer, writes) => {
    const known = packKnowledge(writes);
    const bytes = packWrites(known === null ? writes : writes.map(asSent));
    const fewer = writer.deflates ? deflated(bytes) : null;
    const summaries = packSummaries(writes);
    const trails = summaries && packExtensions(writes);
    packed.write(writer, {
      compression: fewer === null ? 'none' : 'deflate',
      bytes: fewer === null ? [bytes, firstKeyAt()] : [fewer, 0],
      known,
      summaries,
      trails,
      dates: packDates(writes),
      spared: packSpared(writes),
    });
  },
};
