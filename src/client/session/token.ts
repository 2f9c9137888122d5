import { type ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { hashText } from '../../base/hash.js';
import type { Origin } from '../../base/ids.js';
import { DEFAULT_LIMITS, ORIGINS_MAX } from '../../base/limits.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { GUARANTEES, type SessionState } from '../../kv/core/sessions/session.js';
import { fromChecksummedText, readList, readText, toChecksummedText } from './checksummed-text.js';
import { readOrigin, writeOrigin } from './position-bytes.js';

/*
 * A session token, from which another process can resume, is URL-safe base64 of:
 *
 * - the letter s
 * - the version, 1
 * - the guarantees, one bit each
 * - the hash of the cluster
 * - the highest accept time
 * - the origins that the vectors below name, once each
 * - the needs of writes
 * - the needs of reads of any key not listed below
 * - the keys with needs of their own, least recently used first
 * - a CRC-32 of all the above
 *
 * Times are stored as their distance from the highest.
 *
 * A token is not a secret or a credential. A forged one only yields a session that waits for writes that do not exist.
 */

const VERSION = 1;

/**
 * The maximum bytes for keys with needs of their own. Beyond that, the needs of the least recently used keys are
 * merged.
 */
export const TOKEN_KEYS_BYTES_MAX = 1_024;

export function encodeToken(state: SessionState, cluster: string): string {
  const { guarantees, highest, writeNeeds } = state;
  const origins = new Map<Origin, number>();
  const indexOf = (origin: Origin): number => {
    const index = origins.get(origin) ?? origins.size;
    origins.set(origin, index);
    return index;
  };
  const writeVector = (bytes: ByteWriter, needs: VersionVector): void => {
    bytes.number(needs.size);
    for (const [origin, time] of needs.sorted()) {
      bytes.number(indexOf(origin));
      bytes.number(highest - time);
    }
  };

  const otherNeeds = state.otherNeeds.clone();
  const keys: Uint8Array[] = [];
  let left = TOKEN_KEYS_BYTES_MAX;
  for (const [key, needs] of [...state.keyNeeds].reverse()) {
    const bytes = new ByteWriter();
    bytes.text(key);
    writeVector(bytes, needs);
    const entry = bytes.take();
    left -= entry.length;
    if (left >= 0) keys.push(entry);
    else otherNeeds.merge(needs);
  }
  const vectors = new ByteWriter();
  writeVector(vectors, writeNeeds);
  writeVector(vectors, otherNeeds);

  const bytes = new ByteWriter();
  bytes.number(VERSION);
  bytes.number(GUARANTEES.reduce((bits, guarantee, i) => bits | (guarantees.includes(guarantee) ? 1 << i : 0), 0));
  bytes.number(hashText(cluster));
  bytes.number(highest);
  bytes.number(origins.size);
  for (const origin of origins.keys()) writeOrigin(bytes, origin);
  bytes.raw(vectors.take());
  bytes.number(keys.length);
  for (const entry of keys.reverse()) bytes.raw(entry);
  return toChecksummedText('token', bytes.take());
}

/** Throws ERR_TOKEN if the token is corrupt, has another version, or belongs to another cluster. */
export function decodeToken(token: string, cluster: string): SessionState {
  return fromChecksummedText('token', token, (bytes) => decodeBody(bytes, cluster));
}

function decodeBody(bytes: ByteReader, cluster: string): SessionState {
  const version = bytes.number();
  if (version !== VERSION) throw new BaristaError('ERR_TOKEN', `the token has version ${version}, not ${VERSION}`);
  const bits = bytes.number();
  if (bits >= 1 << GUARANTEES.length) throw new RangeError('unknown guarantees');
  if (bytes.number() !== hashText(cluster)) {
    throw new BaristaError('ERR_TOKEN', `the token is for a cluster other than ${JSON.stringify(cluster)}`);
  }
  const highest = bytes.number();
  const origins = readList(bytes, ORIGINS_MAX, () => readOrigin(bytes));
  const vector = (): VersionVector => {
    const needs = new VersionVector();
    readList(bytes, ORIGINS_MAX, () => {
      const origin = origins[bytes.number()];
      const time = highest - bytes.number();
      if (origin === undefined || time < 0 || needs.has(origin)) throw new RangeError('invalid version vector');
      needs.raise(origin, time);
    });
    return needs;
  };
  const writeNeeds = vector();
  const otherNeeds = vector();
  const keyNeeds = readList(
    bytes,
    TOKEN_KEYS_BYTES_MAX,
    () => [readText(bytes, DEFAULT_LIMITS.keyBytesMax), vector()] as const,
  );
  return {
    guarantees: GUARANTEES.filter((_, i) => (bits & (1 << i)) !== 0),
    highest,
    writeNeeds,
    otherNeeds,
    keyNeeds,
  };
}
