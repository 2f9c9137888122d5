import { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { hashText } from '../../base/hash.js';
import type { Origin } from '../../base/ids.js';
import { latestTimeOf } from '../../kv/core/anti-entropy/key-exchange.js';
import { renaming, rewriteBase } from '../../kv/core/forks/rewrite.js';
import { startOf } from '../../kv/core/keys/key-history.js';
import { stampsOf } from '../../kv/core/keys/summary.js';
import { decodeWrites, encodeWrites, NO_REFERENCE } from '../../kv/core/keys/write-codec.js';
import { type AcceptStamp, nameStamp, type Write } from '../../kv/core/model/write.js';
import type { Core } from '../../kv/driver/watch-handler.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { DELETE, kvOperationCodec } from '../../kv/machine/kv-codec.js';
import type { Row, Tombstone } from '../engine.js';
import { droppedPrefixOf } from './drops.js';
import { guessed, withoutSkip } from './editions/rows.js';
import type { SiteHistory } from './history.js';

/*
 * A row's state is the base of its key. It has the highest accept time in the base, a checksum of its stamps, the number
 * of renames in the site's history when it was written, and the base without the bytes that it shares with the value.
 */

export type State = Write<KvOperation>;

/** True if the state is one put or delete, so that no merge can get it wrong. */
export function isPlain({ summary }: State): boolean {
  return summary === undefined;
}

export function rowOf(state: State, core: Core, { renames }: SiteHistory): Row {
  const { key } = state;
  const { value = null, expires } = startOf(state, core.rules);
  const at = expires === null ? null : core.exchange.utcOf(expires);
  const isDropped = value === null ? droppedPrefixOf(state) !== null : undefined;
  return { key, value, stamp: nameStamp(state), expires: at, state: encoded(state, value, renames.length), isDropped };
}

/** Marks a drop that a replica of release 0.7.0 or earlier has sent. Its other deletes may be unmarked drops. */
export function withDropMark(row: Row): Row {
  if (row.value !== null || row.isDropped !== undefined) return row;
  const [state] = validStateIn(row);
  return state === undefined || droppedPrefixOf(state) === null ? row : { ...row, isDropped: true };
}

/**
 * Reduces a row to a delete with the stamp of its last write. Its state may have earlier values, but a replica that is
 * restored from a backup needs that stamp to delete the key again. Undefined if the row has no valid state.
 */
export function tombstoneOf(row: Row): Tombstone | undefined {
  const [state, era] = validStateIn(row);
  if (state === undefined) return undefined;
  const deleted = { ...state, operation: DELETE, summary: undefined, valueDropped: undefined };
  return { stamp: row.stamp, state: encoded(deleted, null, era) };
}

/** The latest write of each origin in a row, under the names with which it was stored. */
export function stampsIn(row: Row): readonly AcceptStamp[] {
  const [state] = validStateIn(row);
  return state === undefined ? [] : stampsOf(state);
}

/** The last write to a row's key; null if the row names none. */
export function stampOfRow({ stamp }: Row): AcceptStamp | null {
  const [, time, origin] = /^([1-9]\d{0,15})@(.+)$/s.exec(stamp) ?? [];
  return origin === undefined ? null : { origin: origin as Origin, acceptTime: Number(time) };
}

function validStateIn(row: Row): ReturnType<typeof decoded> {
  try {
    return row.state === undefined ? [undefined, 0] : decoded(row);
  } catch (thrown) {
    if (thrown instanceof RangeError) return [undefined, 0];
    throw thrown;
  }
}

/**
 * The state of a row under the present names; null if it has none that is valid. `isComputed` says that the key is
 * known to have operations which read it.
 */
export function stateOf(row: Row, core: Core, history: SiteHistory, isComputed: boolean): State | null {
  const { rules } = core;
  try {
    const [state, era] = row.state === undefined ? [guessed(row, core, history, isComputed), 0] : decoded(row);
    if (state?.key !== row.key || !core.exchange.isSound(state)) return null;
    // A row keeps the names under which it was written, so the renames since then still apply to it.
    let renamed = withoutSkip(state, row, core);
    for (const { origin, fork } of history.renames.slice(era))
      renamed = rewriteBase(renamed, renaming(origin, fork), rules);
    return renamed;
  } catch (thrown) {
    if (thrown instanceof RangeError) return null;
    throw thrown;
  }
}

/** The highest accept time in a row, without decoding its state. */
export function latestTimeIn({ state, stamp }: Row): number {
  try {
    return state === undefined ? Number.parseInt(stamp, 10) || 0 : new ByteReader(state).time();
  } catch {
    return 0;
  }
}

/** Does not change when the site compacts the same writes, so the engine does not write the row again. */
function checksumOf(state: State): number {
  const { repeats = [], isInexact = false } = state.summary ?? {};
  const names = new Set([...stampsOf(state), ...repeats].map(nameStamp));
  return hashText(`${[...names].sort()} ${isInexact}`) % 2 ** 32;
}

function encoded(state: State, value: Uint8Array | null, era: number): Uint8Array {
  const writer = new ByteWriter();
  writer.time(latestTimeOf(state));
  writer.word(checksumOf(state));
  writer.number(era);
  writer.raw(encodeWrites([state], kvOperationCodec, { key: state.key, body: value ?? NO_REFERENCE.body }));
  return writer.take().slice();
}

function decoded({ key, value, state }: Row): readonly [State | undefined, era: number] {
  // The copies keep the replica from retaining the whole message.
  const bytes = new Uint8Array(state as Uint8Array);
  const reader = new ByteReader(bytes);
  reader.time();
  reader.word();
  const era = reader.number();
  const rest = bytes.subarray(bytes.length - reader.remaining);
  return [decodeWrites(rest, kvOperationCodec, { key, body: value ?? NO_REFERENCE.body })[0], era];
}
