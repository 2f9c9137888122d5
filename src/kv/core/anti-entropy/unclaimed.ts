import type { Origin } from '../../../base/ids.js';
import { TIME_MAX } from '../../../base/limits.js';
import type { WriteLog } from '../log/write-log.js';
import { VersionVector } from '../model/version-vector.js';
import type { IncomingSnapshot } from './incoming-snapshot.js';

/** How many keys are searched for the pages of an abandoned snapshot. Pages come in key order, so these are the first. */
const SEARCHED_KEYS_MAX = 1_024;

/**
 * For each origin, the last write that an unfinished transfer has left here; null if there is none. Only claimed
 * writes are served to others (invariant 1). Reads hide the rest too, unless they are in merged snapshot pages.
 */
export function unclaimedOf<Op, Value>(
  log: WriteLog<Op, Value>,
  incoming: IncomingSnapshot<Op, Value>,
): VersionVector | null {
  const all = shownUnclaimedOf(log, incoming) ?? new VersionVector();
  for (const origin of log.storage.origins()) all.raise(origin, lastOf(log, origin));
  return log.seen.missing(all);
}

/** Like `unclaimedOf`, for the writes in merged pages alone. */
export function shownUnclaimedOf<Op, Value>(
  log: WriteLog<Op, Value>,
  { awaited, merged }: IncomingSnapshot<Op, Value>,
): VersionVector | null {
  const shown = new VersionVector().join(awaited?.vector).join(merged ?? undefined);
  // A replica serves its bases, including these, only once it has compacted a write.
  if (awaited === null && log.baseTime > 0 && log.baseVector.highestTime() === 0) {
    let searched = 0;
    log.archive.walk(null, false, (_key, { base }) => {
      if (base !== null && !log.formerStamps.includes(base)) shown.raise(base.origin, base.acceptTime);
      return ++searched < SEARCHED_KEYS_MAX;
    });
  }
  return log.seen.missing(shown);
}

/** The last accept time of the origin, if that is unclaimed. It bisects, since there may be millions of such writes. */
function lastOf<Op, Value>(log: WriteLog<Op, Value>, origin: Origin): number {
  let low = log.first(origin, log.seen.get(origin))?.acceptTime ?? 0;
  for (let high = TIME_MAX; low > 0 && low < high;) {
    const middle = low + Math.floor((high - low) / 2);
    const next = log.first(origin, middle);
    if (next === undefined) high = middle;
    else low = next.acceptTime;
  }
  return low;
}
