import { fail, succeed } from '../../base/outcome.js';
import type {
  BundleEnd,
  BundleHead,
  BundleOffer,
  BundlePart,
  BundleSignature,
  ExportReply,
  ExportRequest,
  ImportBatch,
  ImportReply,
  SectionChunk,
} from '../../kv/core/messages/bundle.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { FieldError, malformed } from '../../net/field-error.js';
import { FRAME_BYTES_MAX } from '../../net/limits.js';
import { BinaryReader, BinaryWriter } from '../../net/thrift.js';
import { bool, type Codec, list, structOf } from '../codec.js';
import { failure } from '../failure-codec.js';
import { value as binary, bytes, bytesMax, count, elementsMax, key, origin, time, versionVector } from '../schema.js';
import { packedWrites } from './packed-writes-codec.js';
import {
  clusterTerms,
  corrections,
  horizon,
  inflates,
  pullBatch,
  pullRequest,
  report,
  resume,
  standing,
  storeCursor,
  storePage,
} from './pull-codec.js';

/* The messages about bundles, and the blocks of which bundles consist. */

export const exportRequest: Codec<ExportRequest> = structOf<ExportRequest>('ExportRequest')
  .required(1, 'since', versionVector, (request) => request.since)
  .optional(2, 'resume', resume, (request) => request.resume)
  .optional(3, 'store', storeCursor, (request) => request.store)
  .required(4, 'writesMax', elementsMax, (request) => request.writesMax)
  .required(5, 'bytesMax', bytesMax, (request) => request.bytesMax)
  .optional(6, 'inflates', inflates, () => true)
  .build((since, resume, store, writesMax, bytesMax) => ({ since, resume, store, writesMax, bytesMax }));

export const exportReply: Codec<ExportReply<KvOperation>> = structOf<ExportReply<KvOperation>>('ExportReply')
  .required(1, 'terms', clusterTerms, (reply) => reply.terms)
  .required(2, 'batch', pullBatch, (reply) => reply.batch)
  .build((terms, batch) => ({ terms, batch }));

export const importRequest: Codec<BundleOffer> = structOf<BundleOffer>('ImportRequest')
  .required(1, 'terms', clusterTerms, (offer) => offer.terms)
  .required(2, 'sender', origin, (offer) => offer.from)
  .required(3, 'since', versionVector, (offer) => offer.since)
  .required(4, 'seen', versionVector, (offer) => offer.seen)
  .optional(5, 'live', bool, ({ live }) => live || null)
  .build((terms, from, since, seen, live) => ({ terms, from, since, seen, ...(live === true ? { live } : {}) }));

export const importBatch: Codec<ImportBatch<KvOperation>> = structOf<ImportBatch<KvOperation>>('ImportBatch')
  .required(1, 'number', time, (batch) => batch.number)
  .optional(2, 'batch', pullBatch, ({ batch }) => (batch.ok ? batch.value : null))
  .optional(3, 'failure', failure, ({ batch }) => (batch.ok ? null : batch.error))
  .build((number, batch, error) => {
    if (error !== null) return { number, batch: fail(error) };
    if (batch === null) throw malformed('neither a batch nor a failure');
    return { number, batch: succeed(batch) };
  });

export const importReply: Codec<ImportReply> = structOf<ImportReply>('ImportReply')
  .required(1, 'number', time, (reply) => reply.number)
  .optional(2, 'request', pullRequest, (reply) => reply.request)
  .build((number, request) => ({ number, request }));

export const bundleHead: Codec<BundleHead> = structOf<BundleHead>('BundleHead')
  .required(1, 'terms', clusterTerms, (head) => head.terms)
  .required(2, 'sender', origin, (head) => head.from)
  .required(3, 'since', versionVector, (head) => head.since)
  .build((terms, from, since) => ({ terms, from, since }));

const bundleSignature: Codec<BundleSignature> = structOf<BundleSignature>('BundleSignature')
  .required(1, 'certificates', list(binary), (signature) => signature.certificates)
  .required(2, 'signature', binary, (signature) => signature.signature)
  .build((certificates, signature) => ({ certificates, signature }));

const sectionChunk: Codec<SectionChunk> = structOf<SectionChunk>('SectionChunk')
  .required(1, 'name', key, (chunk) => chunk.name)
  .required(2, 'length', time, (chunk) => chunk.length)
  .required(3, 'offset', time, (chunk) => chunk.offset)
  .required(4, 'bytes', bytes, (chunk) => chunk.bytes)
  .build((name, length, offset, bytes) => ({ name, length, offset, bytes }));

export const bundlePart: Codec<BundlePart<KvOperation>> = structOf<BundlePart<KvOperation>>('BundlePart')
  .required(1, 'writes', packedWrites, (part) => part.writes)
  .optional(2, 'store', storePage, (part) => part.store)
  .optional(3, 'signature', bundleSignature, (part) => part.signature ?? null)
  .optional(4, 'chunk', sectionChunk, (part) => part.chunk ?? null)
  .build((writes, store, signature, chunk) => ({
    writes,
    store,
    ...(signature === null ? {} : { signature }),
    ...(chunk === null ? {} : { chunk }),
  }));

export const bundleEnd: Codec<BundleEnd> = structOf<BundleEnd>('BundleEnd')
  .required(1, 'seen', versionVector, (end) => end.seen)
  .required(2, 'standing', standing, (end) => end.standing)
  .required(3, 'report', report, (end) => end.report)
  .required(4, 'entries', time, (end) => end.entries)
  .optional(5, 'replaced', versionVector, (end) => end.replaced ?? null)
  .optional(6, 'edition', count, (end) => end.edition ?? null)
  .optional(7, 'horizon', horizon, (end) => end.horizon ?? null)
  .optional(8, 'corrections', corrections, (end) => end.corrections ?? null)
  .build((seen, standing, report, entries, replaced, edition, horizon, corrections) => ({
    horizon: horizon ?? undefined,
    corrections: corrections ?? undefined,
    seen,
    standing,
    report,
    entries,
    ...(replaced === null ? {} : { replaced }),
    ...(edition === null ? {} : { edition }),
  }));

const NO_HEAD = new Uint8Array(0);
/** The size of the length and the sequence id of a message without a head. */
const MESSAGE_BYTES = 8;

/** Encodes a struct by itself, in Thrift's binary protocol. */
export function encoded<T>(codec: Codec<T>, value: T): Buffer {
  const writer = new BinaryWriter(FRAME_BYTES_MAX);
  writer.begin(NO_HEAD, 0);
  codec.write(writer, value);
  writer.end();
  return writer.frames().subarray(MESSAGE_BYTES);
}

/** Decodes bytes that `encoded` made, or says what is wrong with them. */
export function decoded<T>(codec: Codec<T>, bytes: Buffer): T | string {
  const reader = new BinaryReader();
  reader.reset(bytes, 0, bytes.length);
  try {
    const value = codec.read(reader);
    if (reader.remaining > 0) throw malformed(`${reader.remaining} bytes after its end`);
    return value;
  } catch (thrown) {
    if (thrown instanceof FieldError) return thrown.toBaristaError('block').message;
    throw thrown;
  }
}
