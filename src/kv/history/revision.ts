import { type Content, isContent, referenceIn } from '../../attachments/reference.js';
import { ByteReader, ByteWriter, concatBytes } from '../../base/byte-codec.js';
import { checkId, checkKey } from '../../base/checks.js';
import {
  type RevisionName,
  revisionKey,
  revisionNameOf,
  SUBJECT_LENGTH_MAX,
  shortened,
} from '../../base/history-keys.js';
import { type ClientId, type Origin, originOf, type ReplicaId } from '../../base/ids.js';
import { DEFAULT_LIMITS, LATEST_CLOCK_MS } from '../../base/limits.js';
import { isReservedKey } from '../../base/reserved-keys.js';
import { decodeWrites, encodeWrites } from '../core/keys/write-codec.js';
import { type AcceptStamp, newWrite, type Write } from '../core/model/write.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../machine/kv.js';

/*
 * A revision is a copy of a write, with its user and times. It is the value of an ordinary, expiring put under a reserved
 * key. So pruning never meets it, and snapshots, bundles and backups carry it (docs/internals/protocol/history.md).
 */

/** The state of a key at one replica. */
export interface Checkpoint {
  /** A total, or a delete if the key is absent. */
  readonly state: KvOperation;
  /** The Unix time from which the key has had that state. */
  readonly sinceMs: number;
  /** Each origin's last write on the key at that replica. */
  readonly stamps: readonly AcceptStamp[];
}

export interface Revision {
  readonly write: Write<KvOperation>;
  /** The authenticated user; empty if there was none. */
  readonly user: string;
  /** Unix times. They differ only for the write of a device. */
  readonly madeMs: number;
  readonly acceptedMs: number;
  /** For a part of a batch, the key of the next part, and for the last part that of the first. Otherwise empty. */
  readonly nextKey: string;
  /** For the write of an undo, the IDs of the operations that it undoes. */
  readonly undoes: readonly number[];
  /** The state just before the write, if the chain needed a new start. */
  readonly before: Checkpoint | null;
  readonly chain: Chain;
}

/** Describes the revisions since the last one from which a replay can begin. */
export interface Chain {
  readonly writes: number;
  /** The Unix time at which that revision expires. */
  readonly expiresMs: number;
}

/** The beginning of a revision, which is always within its first piece. */
interface Head {
  readonly chain: Chain;
  readonly key: string;
  /** The attachments that the revision refers to. */
  readonly contents: readonly Content[];
}

const FORMAT = 1;
export const PIECE_BYTES = DEFAULT_LIMITS.valueBytesMax;
/** The stamp of a write is in the key of its revision, so the encoded write has this origin. */
const NO_ORIGIN = originOf('x' as ReplicaId, 1);
const NO_BYTES = new Uint8Array();

/** The keys and values that store a revision. Every piece but the last is full. */
export function piecesOf(revision: Revision): readonly (readonly [key: string, value: Uint8Array])[] {
  const { write, user, madeMs, acceptedMs, nextKey, undoes, before, chain } = revision;
  const { key, operation } = write;
  const writer = new ByteWriter();
  const writeAll = <T>(items: readonly T[], writeOne: (item: T) => void): void => {
    writer.number(items.length);
    for (const item of items) writeOne(item);
  };
  for (const number of [FORMAT, chain.writes, chain.expiresMs]) writer.number(number);
  writer.text(key.length > SUBJECT_LENGTH_MAX ? key : '');
  const operations = [kvMachine.outdatedOf(operation)?.original ?? operation, before?.state];
  const references = operations.flatMap((it) =>
    it !== undefined && 'value' in it ? (referenceIn(it.value) ?? []) : [],
  );
  writeAll(references, ({ hash, size }) => {
    writer.text(hash);
    writer.number(size);
  });

  writer.number(acceptedMs);
  writer.number(acceptedMs - madeMs);
  writer.text(user);
  writer.text(nextKey);
  writeAll(undoes, (id) => writer.number(id));
  writer.bytes(encodeWrites([{ ...write, origin: NO_ORIGIN }], kvOperationCodec, { key, body: NO_BYTES }));
  if (before !== null) {
    writer.number(before.sinceMs);
    writeAll(before.stamps, ({ origin, acceptTime }) => {
      writer.text(origin);
      writer.number(acceptTime);
    });
    const state = newWrite(NO_ORIGIN, 1, '' as ClientId, 1, key, before.state);
    writer.bytes(encodeWrites([state], kvOperationCodec, { key, body: kvOperationCodec.bodyOf(operation) }));
  }
  const bytes = writer.take();
  return Array.from({ length: Math.ceil(bytes.length / PIECE_BYTES) }, (_, piece) => [
    revisionKey(key, write, piece),
    bytes.slice(piece * PIECE_BYTES, (piece + 1) * PIECE_BYTES),
  ]);
}

/** The head in the value of a stored key; null unless that is the first piece of a valid revision. */
export function headOf(storedKey: string, value: Uint8Array): Head | null {
  const name = revisionNameOf(storedKey);
  return name?.piece === 0 ? unlessMalformed(() => readHead(new ByteReader(value), name)) : null;
}

/**
 * Decodes a revision; null if it was erased, or is malformed, as that of a restricted replica may be. `origin` is that of
 * the put which stores it. Unlike the key, it follows the write when a fork is resolved, and no replica can choose it.
 */
export function decodeRevision(name: RevisionName, origin: Origin, pieces: readonly Uint8Array[]): Revision | null {
  return unlessMalformed(() => {
    const reader = new ByteReader(pieces.length === 1 ? (pieces[0] as Uint8Array) : concatBytes(pieces));
    const { chain, key } = readHead(reader, name);
    const acceptedMs = reader.number();
    const madeMs = acceptedMs - reader.number();
    const user = reader.text();
    const nextKey = reader.uncachedText();
    const undoes = readAll(reader, () => reader.number());
    const write = { ...readWrite(reader, key, NO_BYTES), origin };
    const before = reader.remaining === 0 ? null : readCheckpoint(reader, write);
    const isSound = write.acceptTime === name.acceptTime && madeMs >= 0 && acceptedMs <= LATEST_CLOCK_MS;
    if (!isSound || checkId(write.client) !== null || (nextKey !== '' && checkKey(nextKey) !== null))
      throw new RangeError('invalid revision');
    return { write, user, madeMs, acceptedMs, nextKey, undoes, before, chain };
  });
}

function readHead(reader: ByteReader, { subject }: RevisionName): Head {
  if (reader.number() !== FORMAT) throw new RangeError('unknown format');
  const chain = { writes: reader.number(), expiresMs: reader.number() };
  const key = reader.uncachedText() || subject;
  const contents = readAll(reader, () => ({ hash: reader.uncachedText(), size: reader.number() }));
  if (shortened(key) !== subject || checkKey(key) !== null || isReservedKey(key) || !contents.every(isContent))
    throw new RangeError('invalid head');
  return { chain, key, contents };
}

function readCheckpoint(reader: ByteReader, { key, operation }: Write<KvOperation>): Checkpoint {
  const sinceMs = reader.number();
  const stamps = readAll(reader, () => ({ origin: reader.text() as Origin, acceptTime: reader.number() }));
  const { operation: state } = readWrite(reader, key, kvOperationCodec.bodyOf(operation));
  if (!kvMachine.isBlind(state) || sinceMs > LATEST_CLOCK_MS) throw new RangeError('invalid checkpoint');
  return { state, sinceMs, stamps };
}

function readWrite(reader: ByteReader, key: string, body: Uint8Array): Write<KvOperation> {
  const [write] = decodeWrites(reader.view(), kvOperationCodec, { key, body });
  if (write?.key !== key || kvMachine.reads(write.operation).length > 0) throw new RangeError('invalid write');
  return write;
}

/** A false count fails at the end of the bytes, before it takes memory. */
function readAll<T>(reader: ByteReader, readOne: () => T): readonly T[] {
  const items: T[] = [];
  for (let left = reader.number(); left > 0; left--) items.push(readOne());
  return items;
}

function unlessMalformed<T>(decode: () => T): T | null {
  try {
    return decode();
  } catch (thrown) {
    if (thrown instanceof RangeError) return null;
    throw thrown;
  }
}
