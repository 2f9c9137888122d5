import type { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { hashText } from '../../base/hash.js';
import { incarnationOf, type Origin, originOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { DEFAULT_LIMITS, ORIGINS_MAX } from '../../base/limits.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { type Kind, readList, readText } from './checksummed-text.js';

/*
 * The common parts of the cursors of watches and conflicts.
 */

/** The cluster and prefix that a cursor belongs to. It is rejected for any other. */
export interface CursorScope {
  readonly cluster: string;
  readonly prefix: string;
}

/** `target` covers everything to be delivered. `told` covers the part already delivered. */
export interface Position {
  readonly told: VersionVector;
  readonly target: VersionVector;
}

/** Writes the version and the hashes of the cluster and the prefix. */
export function writeScope(bytes: ByteWriter, version: number, { cluster, prefix }: CursorScope): void {
  bytes.number(version);
  bytes.number(hashText(cluster));
  bytes.number(hashText(prefix));
}

/** Checks what `writeScope` wrote. Throws ERR_TOKEN for another version, cluster or prefix. */
export function readScope(bytes: ByteReader, kind: Kind, version: number, { cluster, prefix }: CursorScope): void {
  const wrong = (what: string): BaristaError => new BaristaError('ERR_TOKEN', `the ${kind} is for ${what}`);
  const actual = bytes.number();
  if (actual !== version) throw wrong(`version ${actual}, not ${version}`);
  if (bytes.number() !== hashText(cluster)) throw wrong(`a cluster other than ${JSON.stringify(cluster)}`);
  if (bytes.number() !== hashText(prefix)) throw wrong(`a prefix other than ${JSON.stringify(prefix)}`);
}

/**
 * Writes the target's highest accept time. Then, for each origin, it writes the distance of the origin's time below
 * that and, unless everything was delivered, the distance of `told` below the origin's time.
 */
export function writePosition(bytes: ByteWriter, { told, target }: Position, isDelivered: boolean): void {
  const highest = target.highestTime();
  bytes.number(highest);
  bytes.number(target.size);
  for (const [origin, time] of target.sorted()) {
    writeOrigin(bytes, origin);
    bytes.number(highest - time);
    if (!isDelivered) bytes.number(time - told.get(origin));
  }
}

/** Reads the output of `writePosition`. Throws a RangeError for an invalid time. */
export function readPosition(bytes: ByteReader, isDelivered: boolean): Position {
  const highest = bytes.number();
  const target = new VersionVector();
  const told = new VersionVector();
  readList(bytes, ORIGINS_MAX, () => {
    const origin = readOrigin(bytes);
    const time = highest - bytes.number();
    const deliveredTime = isDelivered ? time : time - bytes.number();
    if (deliveredTime < 0 || target.has(origin)) throw new RangeError('invalid time');
    target.raise(origin, time);
    told.raise(origin, deliveredTime);
  });
  return { told, target };
}

export function writeOrigin(bytes: ByteWriter, origin: Origin): void {
  bytes.text(replicaIdOf(origin));
  bytes.number(incarnationOf(origin));
}

export function readOrigin(bytes: ByteReader): Origin {
  return originOf(readText(bytes, DEFAULT_LIMITS.idBytesMax) as ReplicaId, bytes.number());
}
