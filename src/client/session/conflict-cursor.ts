import { ByteWriter } from '../../base/byte-codec.js';
import type { ConflictCursor, ConflictsFrom } from '../../kv/core/messages/conflict.js';
import type { ConflictsOptions } from './calls.js';
import { fromChecksummedText, kindOf, toChecksummedText } from './checksummed-text.js';
import { checkPrefix } from './key-checks.js';
import {
  type CursorScope,
  readOrigin,
  readPosition,
  readScope,
  writeOrigin,
  writePosition,
  writeScope,
} from './position-bytes.js';
import { checkedStamp } from './stamp.js';
import { decodeWatchCursor } from './watch-cursor.js';

/*
 * The cursor of `conflicts` is URL-safe base64 of:
 *
 * - the letter x
 * - the version, 1
 * - the hashes of the cluster and of the prefix
 * - flags
 * - the vectors `target` and `told`
 * - if the remainder was partly delivered, its last delivered stamp
 * - if that is a batch that was partly delivered, its last delivered key
 * - a CRC-32 of all the above
 */

const VERSION = 1;
const IS_DELIVERED = 1;
const HAS_AFTER = 2;
const HAS_AFTER_KEY = 4;
const VALID_SINCE = "since must be 'start', 'now', a stamp or a cursor";

export function encodeConflictCursor({ told, target, after, afterKey }: ConflictCursor, scope: CursorScope): string {
  const isDelivered = told.equals(target);
  const bytes = new ByteWriter();
  writeScope(bytes, VERSION, scope);
  const hasAfter = after === null ? 0 : HAS_AFTER + (afterKey === undefined ? 0 : HAS_AFTER_KEY);
  bytes.number((isDelivered ? IS_DELIVERED : 0) + hasAfter);
  writePosition(bytes, { told, target }, isDelivered);
  if (after !== null) {
    writeOrigin(bytes, after.origin);
    bytes.number(after.acceptTime);
    if (afterKey !== undefined) bytes.text(afterKey);
  }
  return toChecksummedText('conflict cursor', bytes.take());
}

function decodeConflictCursor(cursor: string, scope: CursorScope): ConflictCursor {
  return fromChecksummedText('conflict cursor', cursor, (bytes) => {
    readScope(bytes, 'conflict cursor', VERSION, scope);
    const flags = bytes.number();
    if (flags > IS_DELIVERED + HAS_AFTER + HAS_AFTER_KEY) throw new RangeError('unknown flags');
    const position = readPosition(bytes, (flags & IS_DELIVERED) !== 0);
    if ((flags & HAS_AFTER) === 0) return { ...position, after: null };
    const origin = readOrigin(bytes);
    const after = { origin, acceptTime: bytes.number() };
    return (flags & HAS_AFTER_KEY) === 0
      ? { ...position, after }
      : { ...position, after, afterKey: bytes.uncachedText() };
  });
}

/**
 * Parses the option `since`. Throws ERR_INVALID_KEY for an invalid prefix, ERR_OPTION for an invalid `since`, and
 * ERR_TOKEN for a cursor that is corrupt or belongs to another cluster or prefix.
 */
export function conflictsFrom(since: ConflictsOptions['since'], scope: CursorScope): ConflictsFrom {
  checkPrefix(scope.prefix);
  if (since === undefined || since === 'start') return { kind: 'start' };
  if (since === 'now') return { kind: 'now' };
  if (typeof since !== 'string') return { kind: 'stamp', stamp: checkedStamp(since, VALID_SINCE) };
  if (kindOf(since) !== 'watch cursor') return { kind: 'cursor', cursor: decodeConflictCursor(since, scope) };
  const { told, target } = decodeWatchCursor(since, scope);
  return { kind: 'cursor', cursor: { told, target, after: null } };
}
