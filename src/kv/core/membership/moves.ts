import { isDeviceClient } from '../../../base/device-id.js';
import { hashText } from '../../../base/hash.js';
import { type Origin, originOf, quarantineIdOf, replicaIdOf } from '../../../base/ids.js';
import { iterable } from '../compaction/archive.js';
import { positionOf } from '../log/key-history.js';
import type { WriteLog } from '../log/write-log.js';
import { type AcceptStamp, marked, type Write, withCausality } from '../write.js';
import { skipping } from './starts.js';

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
  log.replaced.raise(origin, claimed);
  return apart;
}

/** Returns the write, without a summary, under the stamp that `moved` gives it. What it names must still precede it. */
export function restamped<Op>(write: Write<Op>, moved: (stamp: AcceptStamp) => AcceptStamp): Write<Op> {
  const { origin, acceptTime } = moved(write);
  const isSound = (stamp: AcceptStamp): boolean => stamp.acceptTime >= 1 && stamp.acceptTime < acceptTime;
  const overToo = (write.overToo ?? []).map(moved).filter(isSound);
  const over = write.over && moved(write.over);
  const shiftedAfter = isDeviceClient(write.client) ? acceptTime : 1;
  const copy = marked({ ...write, origin, acceptTime }, write.resubmitted === true, write.part === true);
  return withCausality(copy, {
    ...(write.after === undefined ? {} : { after: write.after < acceptTime ? write.after : shiftedAfter }),
    ...(over !== undefined && isSound(over) ? { over } : {}),
    ...(overToo.length === 0 ? {} : { overToo }),
    ...(write.spares !== undefined && write.spares < acceptTime ? { spares: write.spares } : {}),
    ...(write.replaced === true ? { replaced: true } : {}),
  });
}

/** Removes the writes of `origin` after the accept time `after` from the log and from the claims, and returns them. */
export function dropWrites<Op, Value>(log: WriteLog<Op, Value>, origin: Origin, after: number): readonly Write<Op>[] {
  const writes = [...iterable(log.storage.run(origin, after, Number.POSITIVE_INFINITY))];
  for (const write of writes) log.drop(write);
  // A vector that ends where a start skipped would look like another branch.
  const last = skipping(log.lineage.startsOf(origin), after)?.after ?? after;
  log.lineage.truncate(origin, last);
  log.lowerSeen(origin, last);
  return writes;
}
