import { bytesOf, lossyTextOf } from '../../base/byte-codec.js';
import { MARK_TTL_MS, markKeyOf, writerOfClient } from '../../base/device-id.js';
import type { ClientId } from '../../base/ids.js';
import { isRefused } from '../../base/outcome.js';
import type { BatchPart } from '../../kv/core/messages/messages.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import type { Claimed } from '../../kv/feed/feed.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { Mark, MarkReport, Refusal } from '../protocol/messages.js';

export interface StoredMark {
  /** Each write that this replica accepts or refuses raises its number (`markAfter` in uploads.ts). */
  readonly mark: Mark;
  /** The refused writes that the device may not have heard of. */
  readonly refused: readonly Refusal[];
  /** Null if the device has no mark. */
  readonly stamp: AcceptStamp | null;
}

/**
 * The value of a mark's key, as JSON. `Mark.at` and `Mark.heard` are stored as a refusal with the number 0, which no
 * write has, because earlier releases read every further element as a refusal.
 */
type MarkValue = readonly [number: number, tag: number, made: number, ...refused: Refusal[]];

export const NO_MARK: StoredMark = { mark: { number: 0, tag: 0, made: 0 }, refused: [], stamp: null };

/** Reads a writer's mark from the claimed state. */
export function readMark(state: Claimed, client: ClientId, now: number): StoredMark {
  const key = markKeyOf(client);
  // An expired mark counts for as long as it is stored. A replica whose clock is years ahead would otherwise hide the mark
  // of a write that it has just received from a peer, and ask the device for that write again.
  const found = state.read(key, state.entryOf(key), now, true);
  if (found === null || isRefused(found)) return NO_MARK;
  const [number, tag, made, ...entries] = JSON.parse(lossyTextOf(found.value)) as MarkValue;
  const [, at, heard] = entries.find(([of]) => of === 0) ?? [];
  const more = { ...(at && { at: Number(at) }), ...(heard && { heard: Number(heard) }) };
  const mark = { number, tag, made, writer: writerOfClient(client), ...more };
  return { mark, refused: entries.filter(([of]) => of !== 0), stamp: found.stamp };
}

/** The times that accompany a mark. */
export function timesOf(state: Claimed, now: number): Pick<MarkReport, 'time' | 'ahead'> {
  const time = state.utc(now);
  return time === null ? { time: 0, ahead: 0 } : { time, ahead: Math.max(state.dropped - time, 0) };
}

/** The part of a device's batch that sets its mark. A replica that has never known the time cannot let it expire. */
export function markPart(
  client: ClientId,
  mark: Mark,
  refused: readonly Refusal[],
  expires: boolean,
): BatchPart<KvOperation> {
  const at: readonly Refusal[] = mark.at === undefined ? [] : [[0, String(mark.at), String(mark.heard ?? '')]];
  const value = bytesOf(JSON.stringify([mark.number, mark.tag, mark.made, ...at, ...refused] satisfies MarkValue));
  return { key: markKeyOf(client), operation: { kind: 'put', value, ...(expires && { ttlMs: MARK_TTL_MS }) } };
}
