import { ByteWriter } from '../../base/byte-codec.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { START, type WatchCursor, type WatchFrom } from '../../kv/core/messages/watch.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { WatchOptions } from './calls.js';
import { fromChecksummedText, kindOf, readText, toChecksummedText } from './checksummed-text.js';
import { checkPrefix } from './key-checks.js';
import { type CursorScope, readPosition, readScope, writePosition, writeScope } from './position-bytes.js';
import { checkedStamp } from './stamp.js';
import { decodeToken } from './token.js';

/*
 * A watch cursor is URL-safe base64 of:
 *
 * - the letter w
 * - the version, 1
 * - the hashes of the cluster and of the prefix
 * - flags
 * - the vectors `target` and `told`
 * - while a snapshot is being delivered, its time and the last key
 * - a CRC-32 of all the above
 */

const VERSION = 1;
const IS_DELIVERED = 1;
const HAS_SNAPSHOT = 2;
const HAS_AFTER = 4;

export function encodeWatchCursor({ told, target, store }: WatchCursor, scope: CursorScope): string {
  const isDelivered = told.equals(target);
  const bytes = new ByteWriter();
  writeScope(bytes, VERSION, scope);
  bytes.number(
    (isDelivered ? IS_DELIVERED : 0) + (store === null ? 0 : HAS_SNAPSHOT) + (store?.after == null ? 0 : HAS_AFTER),
  );
  writePosition(bytes, { told, target }, isDelivered);
  if (store !== null) bytes.number(store.time);
  if (store?.after != null) bytes.text(store.after);
  return toChecksummedText('watch cursor', bytes.take());
}

/** Throws ERR_TOKEN if the cursor is corrupt, or is for another version, cluster or prefix. */
export function decodeWatchCursor(cursor: string, scope: CursorScope): WatchCursor {
  return fromChecksummedText('watch cursor', cursor, (bytes) => {
    readScope(bytes, 'watch cursor', VERSION, scope);
    const flags = bytes.number();
    if (flags > 7) throw new RangeError('unknown flags');
    const position = readPosition(bytes, (flags & IS_DELIVERED) !== 0);
    if ((flags & HAS_SNAPSHOT) === 0) {
      if ((flags & HAS_AFTER) !== 0) throw new RangeError('a snapshot key without a snapshot');
      return { ...position, store: null };
    }
    const time = bytes.number();
    const after = (flags & HAS_AFTER) === 0 ? null : readText(bytes, DEFAULT_LIMITS.keyBytesMax);
    return { ...position, store: { time, after } };
  });
}

const VALID_FROM = "from must be 'now', 'start', a stamp, a cursor or a token";

/** Where a watch starts, and which writes the replica must have first. */
export interface WatchStart {
  readonly from: WatchFrom;
  readonly needs: VersionVector | null;
}

/**
 * Parses the option `from`. Throws ERR_INVALID_KEY for an invalid prefix, ERR_OPTION for an invalid `from`, and
 * ERR_TOKEN for a cursor or token that is corrupt or belongs to another cluster or prefix.
 */
export function watchStartOf(from: WatchOptions['from'], scope: CursorScope): WatchStart {
  checkPrefix(scope.prefix);
  if (from === undefined || from === 'now') return { from: { kind: 'now' }, needs: null };
  if (from === 'start') return { from: { kind: 'cursor', cursor: START }, needs: null };
  if (typeof from !== 'string') return { from: { kind: 'stamp', stamp: checkedStamp(from, VALID_FROM) }, needs: null };
  if (kindOf(from) !== 'token') {
    return { from: { kind: 'cursor', cursor: decodeWatchCursor(from, scope) }, needs: null };
  }
  const { writeNeeds, otherNeeds, keyNeeds } = decodeToken(from, scope.cluster);
  const needs = new VersionVector();
  for (const vector of [writeNeeds, otherNeeds, ...keyNeeds.map(([, needs]) => needs)]) needs.merge(vector);
  return { from: { kind: 'now' }, needs };
}
