import { fail, succeed } from '../../base/outcome.js';
import type {
  BundleEnd,
  BundleHead,
  BundleOffer,
  BundlePart,
  BundleSignature,
  ExportReply,
  ExportRequest,
  GuessedBatch,
  ImportBatch,
  ImportReply,
  SectionChunk,
} from '../../kv/core/messages/bundle.js';
import { IMPORT_REQUESTS_MAX } from '../../kv/core/messages/bundle.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { FieldError, malformed } from '../../net/field-error.js';
import { FRAME_BYTES_MAX } from '../../net/limits.js';
import { BinaryReader, BinaryWriter } from '../../net/thrift.js';
import { bool, type Codec, list, nullable, optional, recordOf, required, structOf } from '../codec.js';
import { failure } from '../failure-codec.js';
import { value as binary, bytes, bytesMax, count, elementsMax, key, origin, time, versionVector } from '../schema.js';
import { announcementsFrom, corrections, horizon } from './announcement-codec.js';
import { packedWrites } from './packed-writes-codec.js';
import {
  clusterTerms,
  inflates,
  pullBatch,
  pullRequest,
  report,
  resume,
  standing,
  storeCursor,
  storePage,
} from './pull-codec.js';

/* The messages for exporting and importing bundles, and the blocks of a bundle file. */

export const exportRequest: Codec<ExportRequest> = structOf<ExportRequest>('ExportRequest')
  .required(1, 'since', versionVector)
  .optional(2, 'resume', resume)
  .optional(3, 'store', storeCursor)
  .required(4, 'writesMax', elementsMax)
  .required(5, 'bytesMax', bytesMax)
  .optional(6, 'inflates', inflates, () => true)
  .build((since, resume, store, writesMax, bytesMax) => ({ since, resume, store, writesMax, bytesMax }));

export const exportReply: Codec<ExportReply<KvOperation>> = recordOf<ExportReply<KvOperation>>('ExportReply', {
  terms: required(1, clusterTerms),
  batch: required(2, pullBatch),
});

const guessedBatch: Codec<GuessedBatch<KvOperation>> = recordOf<GuessedBatch<KvOperation>>('GuessedBatch', {
  seen: required(1, versionVector),
  life: required(2, time),
  batch: required(3, pullBatch),
});

export const importRequest: Codec<BundleOffer> = structOf<BundleOffer>('ImportRequest')
  .required(1, 'terms', clusterTerms)
  .required(2, 'sender', origin, (offer) => offer.from)
  .required(3, 'since', versionVector)
  .required(4, 'seen', versionVector)
  .optional(5, 'live', bool, ({ live }) => live || null)
  .optional(6, 'guess', guessedBatch, ({ guess }) => (guess ?? null) as GuessedBatch<KvOperation> | null)
  .build((terms, from, since, seen, live, guess) => ({
    terms,
    from,
    since,
    seen,
    ...(live === true ? { live } : {}),
    ...(guess === null ? {} : { guess }),
  }));

export const importBatch: Codec<ImportBatch<KvOperation>> = structOf<ImportBatch<KvOperation>>('ImportBatch')
  .required(1, 'number', time)
  .optional(2, 'batch', pullBatch, ({ batch }) => (batch.ok ? batch.value : null))
  .optional(3, 'failure', failure, ({ batch }) => (batch.ok ? null : batch.error))
  .optional(4, 'index', time, ({ index }) => index ?? null)
  .build((number, batch, error, index) => {
    const place = index === null ? { number } : { number, index };
    if (error !== null) return { ...place, batch: fail(error) };
    if (batch === null) throw malformed('neither a batch nor a failure');
    return { ...place, batch: succeed(batch) };
  });

export const importReply: Codec<ImportReply> = recordOf<ImportReply>('ImportReply', {
  number: required(1, time),
  request: nullable(2, pullRequest),
  requests: optional(3, list(pullRequest, IMPORT_REQUESTS_MAX)),
  index: optional(4, time),
});

/** The first block of a bundle file. */
export interface FileHead extends BundleHead {
  /** When a backup began, in milliseconds since 1970. Absent in other bundles, and up to release 0.3.0. */
  readonly takenMs?: number | undefined;
}

export const bundleHead: Codec<FileHead> = recordOf<FileHead>('BundleHead', {
  terms: required(1, clusterTerms),
  from: required(2, origin, 'sender'),
  since: required(3, versionVector),
  takenMs: optional(4, time, 'taken'),
});

const bundleSignature: Codec<BundleSignature> = recordOf<BundleSignature>('BundleSignature', {
  certificates: required(1, list(binary)),
  signature: required(2, binary),
});

const sectionChunk: Codec<SectionChunk> = recordOf<SectionChunk>('SectionChunk', {
  name: required(1, key),
  length: required(2, time),
  offset: required(3, time),
  bytes: required(4, bytes),
});

export const bundlePart: Codec<BundlePart<KvOperation>> = recordOf<BundlePart<KvOperation>>('BundlePart', {
  writes: required(1, packedWrites),
  store: nullable(2, storePage),
  signature: optional(3, bundleSignature),
  chunk: optional(4, sectionChunk),
});

export const bundleEnd: Codec<BundleEnd> = recordOf<BundleEnd>('BundleEnd', {
  seen: required(1, versionVector),
  standing: required(2, standing),
  report: required(3, report),
  entries: required(4, time),
  formerStamps: optional(5, versionVector, 'replaced'),
  edition: optional(6, count),
  horizon: optional(7, horizon),
  corrections: optional(8, corrections),
  ...announcementsFrom(9),
});

const NO_HEAD = new Uint8Array(0);
/** The size of the length and the sequence id of a message without a head. */
const MESSAGE_BYTES = 8;

/** Encodes a standalone struct in Thrift's binary protocol. */
export function encoded<T>(codec: Codec<T>, value: T): Buffer {
  const writer = new BinaryWriter(FRAME_BYTES_MAX);
  writer.begin(NO_HEAD, 0);
  codec.write(writer, value);
  writer.end();
  return writer.frames().subarray(MESSAGE_BYTES);
}

/** The inverse of `encoded`. Returns an error message if the bytes are malformed. */
export function decoded<T>(codec: Codec<T>, bytes: Buffer): T | string {
  const reader = new BinaryReader();
  reader.reset(bytes, 0, bytes.length);
  try {
    const value = codec.read(reader);
    if (reader.remaining > 0) throw malformed(`${reader.remaining} trailing bytes`);
    return value;
  } catch (thrown) {
    if (thrown instanceof FieldError) return thrown.toBaristaError('block').message;
    throw thrown;
  }
}
