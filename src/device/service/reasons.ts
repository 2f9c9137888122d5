import { lossyTextOf } from '../../base/byte-codec.js';
import { MARK_KEYS, TAGS } from '../../base/device-id.js';
import type { ClientId } from '../../base/ids.js';
import type { BatchRequest } from '../../kv/core/messages/messages.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { MADE_MIN, type Write } from '../../kv/core/model/write.js';
import type { Claimed } from '../../kv/feed/feed.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { OUT_OF_ORDER, type Refusal } from '../protocol/messages.js';
import { markPart, readMark } from './marks.js';

/*
 * The reason of a refusal is the application's text, and may quote any record. A mark does not say which, so an erasure
 * removes all reasons. The refusals stay, because a device may not have heard of them.
 */

const ERASED = 'the server refused the write, and has erased the reason';

function isReason([number, code, message]: Refusal): boolean {
  return number !== 0 && code !== OUT_OF_ORDER && message !== ERASED;
}

/** True if a write of a mark holds the reason of a refusal. */
export function hasReasons({ operation }: Write<KvOperation>): boolean {
  const text = 'value' in operation && operation.value ? lossyTextOf(operation.value) : '';
  return (
    text !== '' && (JSON.parse(text) as readonly unknown[]).some((it) => Array.isArray(it) && isReason(it as never))
  );
}

/** The batch that sets a mark again without its reasons; null if it has none, or was written after `upTo`. */
export function erasingReasons(
  state: Claimed,
  markKey: string,
  upTo: number,
  now: number,
): BatchRequest<KvOperation> | null {
  const client = markKey.slice(MARK_KEYS.length) as ClientId;
  const { mark, refused, stamp } = readMark(state, client, now);
  if (stamp === null || stamp.acceptTime > upTo || !refused.some(isReason)) return null;

  const erased = refused.map((it): Refusal => (isReason(it) ? [it[0], it[1], ERASED] : it));
  return {
    client,
    // This replaces the mark, but yields to a later write of the device that another replica has accepted meanwhile.
    clientTime: mark.number * TAGS + (mark.tag % TAGS) + 1,
    after: MADE_MIN,
    needs: null,
    parts: [markPart(client, mark, erased, state.utc(now) !== null)],
    saw: { times: new Map(), seen: new VersionVector(), isEarlier: () => false },
  };
}
