import { dropWrites, freshOrigin, restamped } from '../../../src/kv/core/forks/moves.js';
import { type AcceptStamp, withOperation } from '../../../src/kv/core/model/write.js';
import { logOver } from './replicas.js';
import { MINUTE, type Site } from './sites.js';

/* The two repairs of release 0.3.0, applied to the storage of a site whose clock is ahead. Both set that clock right. */

const TICKS_PER_MS = 2_048;
const NO_CLOCKS = { known: 0, swept: 0, accept: null };

/**
 * Moves the writes with stamps beyond the true time back by the error of the clock, and publishes a correction.
 * `grownMs` is how much the error has grown since these writes, so that the correction must list their shift.
 */
export function restamp(site: Site, grownMs = 0): void {
  const { storage, replica, skewMs } = site;
  const { origin, rules } = replica;
  const log = logOver(rules, storage);
  const [by, upTo] = [skewMs * TICKS_PER_MS, replica.reading(site.now)];
  const [at, starts, claimed] = [upTo - by, log.timelines.startsOf(origin), log.seen.get(origin)];
  const after = starts.find(({ first }) => first > at)?.after ?? at;
  const least = log.first(origin, after).acceptTime - MINUTE * TICKS_PER_MS;
  const runs = starts
    .map(({ id, first }, i) => ({ id, first, last: starts[i + 1]?.after ?? claimed }))
    .filter(({ first }) => first > at)
    .map((run) => ({ ...run, upTo: run.last - by }));
  const to = freshOrigin(origin, `${site.now}`);
  const moved = (stamp: AcceptStamp): AcceptStamp =>
    stamp.origin === origin && stamp.acceptTime > after ? { origin: to, acceptTime: stamp.acceptTime - by } : stamp;
  for (const write of dropWrites(log, origin, after)) {
    const copy = withOperation(restamped(write, moved), rules.machine.postponed(write.operation, by, -by));
    log.insert(copy, storage.history(copy.key).filter((it) => rules.order(it, copy) < 0).length);
    log.raiseSeen(to, copy.acceptTime);
  }
  log.formerStamps.raise(origin, claimed);
  const state = storage.loadState();
  const shifts = grownMs === 0 ? undefined : [{ first: least, last: claimed, by }];
  const correction = {
    origin,
    after,
    upTo,
    least,
    by: by + grownMs * TICKS_PER_MS,
    moved: { origin: to, at, runs, shifts },
  };
  storage.saveState({
    ...state,
    clock: 0,
    formerStamps: log.formerStamps,
    retired: [...state.retired, origin, to],
    compaction: {
      ...state.compaction,
      corrections: [...replica.status.corrections, correction],
      lineage: log.timelines.state,
      records: log.archive.records,
      clocks: NO_CLOCKS,
    },
  });
  site.skewMs = 0;
  site.restore({ storage });
}

/** Lets the time of the cluster skip ahead by the error of a clock that has always been wrong. */
export function skip(site: Site): void {
  const { storage, skewMs: offsetMs } = site;
  const from = (site.now - offsetMs) * TICKS_PER_MS;
  const state = storage.loadState();
  const wall = { skip: { offsetMs, from, until: from + (offsetMs * TICKS_PER_MS) / 2 } };
  storage.saveState({ ...state, compaction: { ...state.compaction, wall, clocks: NO_CLOCKS } });
  site.boot(0);
}
