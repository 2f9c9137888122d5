import { isDeviceClient } from '../../../base/device-id.js';
import { hashText } from '../../../base/hash.js';
import { type Origin, originOf, quarantineIdOf, replicaIdOf } from '../../../base/ids.js';
import { positionOf } from '../keys/key-history.js';
import type { WriteLog } from '../log/write-log.js';
import { iterable } from '../model/sequences.js';
import { bypassing } from '../model/starts.js';
import {
  type AcceptStamp,
  boundOf,
  type Causality,
  type Draft,
  setBound,
  type Write,
  withCausality,
  withFlags,
} from '../model/write.js';

/*
 * A write keeps its origin unless it follows a forbidden write, or its run cannot be told from that of a copy. Its own
 * replica then moves it to a fresh origin. It keeps its accept time, client and client time, so a replica with both
 * versions applies one.
 */

/** An origin for the writes of `origin` that no replica runs under. `salt` distinguishes it from that of a copy. */
export function freshOrigin(origin: Origin, salt: string): Origin {
  return originOf(quarantineIdOf(replicaIdOf(origin)), hashText(`${origin} ${salt}`) || 1);
}

/**
 * Moves the writes of `origin` after `after` to a new origin, and returns it. `salt` distinguishes this move from one
 * by a copy of the replica.
 */
export function moveWrites<Op, Value>(log: WriteLog<Op, Value>, origin: Origin, after: number, salt: string): Origin {
  const claimed = log.seen.get(origin);
  const apart = freshOrigin(origin, `${claimed} ${salt}`);
  const moved = (stamp: AcceptStamp): AcceptStamp =>
    stamp.origin !== origin || stamp.acceptTime <= after ? stamp : { origin: apart, acceptTime: stamp.acceptTime };
  for (const write of dropWrites(log, origin, after)) {
    const copy = restamped(write, moved);
    log.insert(copy, positionOf(log.storage.history(copy.key), copy, log.order));
    log.raiseSeen(apart, copy.acceptTime);
  }
  // Sessions need these writes by their first stamps.
  log.formerStamps.raise(origin, claimed);
  return apart;
}

/** Returns the write, without a summary, under the stamp that `moved` gives it. What it names must still precede it. */
export function restamped<Op>(write: Write<Op>, moved: (stamp: AcceptStamp) => AcceptStamp): Write<Op> {
  const { origin, acceptTime } = moved(write);
  const precedes = (stamp: AcceptStamp): boolean => stamp.acceptTime >= 1 && stamp.acceptTime < acceptTime;
  const causality: Pick<Draft<Op>, keyof Causality> = {};
  const bound = boundOf(write);
  if (bound !== undefined) {
    // The write has moved to before its bound. A device then made it just now, and a session follows nothing.
    const fallback = isDeviceClient(write.client) ? acceptTime : 1;
    setBound(causality, write.client, bound < acceptTime ? bound : fallback);
  }
  if (write.placedAt !== undefined) causality.placedAt = Math.min(write.placedAt, acceptTime);
  if (write.bornAt !== undefined) causality.bornAt = Math.min(write.bornAt, acceptTime);
  const over = write.over && moved(write.over);
  if (over !== undefined && precedes(over)) causality.over = over;
  const overToo = (write.overToo ?? []).map(moved).filter(precedes);
  if (overToo.length > 0) causality.overToo = overToo;
  if (write.keepsOwnWritesUpTo !== undefined && write.keepsOwnWritesUpTo < acceptTime)
    causality.keepsOwnWritesUpTo = write.keepsOwnWritesUpTo;
  if (write.valueDropped === true) causality.valueDropped = true;
  return withCausality(withFlags({ ...write, origin, acceptTime }), causality);
}

/** Removes the writes of `origin` after the accept time `after` from the log and from the claims, and returns them. */
export function dropWrites<Op, Value>(log: WriteLog<Op, Value>, origin: Origin, after: number): readonly Write<Op>[] {
  const writes = [...iterable(log.storage.run(origin, after, Number.POSITIVE_INFINITY))];
  for (const write of writes) log.drop(write);
  // `after` may lie between two runs, where the origin has no write. A peer that found such a time in this replica's vector
  // would take it for a write that a reverted disk has lost, and declare a fork. So the claim ends with the earlier run.
  const last = bypassing(log.timelines.startsOf(origin), after)?.after ?? after;
  log.timelines.truncate(origin, last);
  log.lowerSeen(origin, last);
  return writes;
}
