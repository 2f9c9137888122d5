import type { Origin } from '../../../base/ids.js';
import type { Share, Summary } from '../../../base/summary-codec.js';
import { buildBase } from '../bases/bases.js';
import { predecessorsOf } from '../keys/causality.js';
import { positionOf } from '../keys/key-history.js';
import { NO_WRITES, withoutSums } from '../keys/summary.js';
import { unfold, withoutTrail, withTrail } from '../keys/trail.js';
import { branchOf } from '../log/timelines.js';
import type { WriteLog } from '../log/write-log.js';
import type { Fork } from '../messages/messages.js';
import type { KeyRules } from '../model/key-rules.js';
import { listOf } from '../model/sequences.js';
import { type AcceptStamp, type Draft, hasSameStamp, type Write } from '../model/write.js';

/* Rewrites every write that a replica holds. Each replica does so on its own, with the same result. */

/** Returns the write itself if it does not change. It also takes a base without its trail. */
export type Rewrite<Op> = (write: Write<Op>) => Write<Op>;

/** Rewrites the log from the accept time `from` on, and with `hasBases` also the snapshot. */
export function rewriteAll<Op, Value>(
  log: WriteLog<Op, Value>,
  rewrite: Rewrite<Op>,
  from: number,
  hasBases: boolean,
): void {
  const { storage, rules, order } = log;
  const changed: Write<Op>[] = [];
  for (const write of log.entries({ origin: '#0' as Origin, acceptTime: from - 1 })) {
    if (rewrite(write) !== write) changed.push(write);
  }
  for (const write of changed) log.drop(write);
  for (const write of changed.map(rewrite)) {
    const history = storage.history(write.key);
    const position = positionOf(history, write, order);
    // A peer that does not know of the fork may have relayed the write under its new name already.
    const there = history[position];
    if (there === undefined || !hasSameStamp(there, write)) log.insert(write, position);
  }
  if (hasBases) replaceBases(log, (base) => rewriteBase(base, rewrite, rules));
}

/** Replaces each base and tombstone for which `replace` returns another. */
export function replaceBases<Op, Value>(log: WriteLog<Op, Value>, replace: (base: Write<Op>) => Write<Op>): void {
  const { archive } = log;
  for (const key of [...archive.deleted(null)]) {
    const tombstone = archive.tombstone(key) as Write<Op>;
    const rewritten = replace(tombstone);
    if (rewritten !== tombstone) archive.bury(key, rewritten);
  }
  const bases: Write<Op>[] = [];
  archive.walk(null, false, (_, { base }) => {
    const rewritten = base && replace(base);
    if (rewritten !== null && rewritten !== base) bases.push(rewritten);
    return true;
  });
  for (const base of bases) log.setBase(base.key, base);
}

export function rewriteBase<Op, Value>(base: Write<Op>, rewrite: Rewrite<Op>, rules: KeyRules<Op, Value>): Write<Op> {
  const upTo = base.summary?.trail?.upTo;
  if (upTo === undefined) return rewrite(base);
  const bare = withoutTrail(base);
  const trail = unfold(base, rules);
  const whole = rewrite(bare);
  const floor = trail.floor && rewrite(trail.floor);
  const writes = trail.writes.map(rewrite);
  if (whole === bare && floor === trail.floor && writes.every((write, at) => write === trail.writes[at])) return base;
  writes.sort(rules.order);
  if (base.valueDropped === true) return withTrail(whole, { floor, writes }, upTo, rules);
  return buildBase({ floor, writes, repeats: whole.summary?.repeats ?? [], settled: 0 }, rules) ?? whole;
}

/** A stamp in `(after, first)` is of the other branch. A base may have one that was recovered from a hub. */
function isOnBranch(stamp: AcceptStamp, origin: Origin, fork: Fork): boolean {
  return stamp.origin === origin && stamp.acceptTime >= fork.first;
}

/** Returns the stamp under the name of its branch, if it is of `origin` and follows the fork. */
export function renamedStamp<Stamp extends AcceptStamp>(stamp: Stamp, origin: Origin, fork: Fork): Stamp {
  return isOnBranch(stamp, origin, fork) ? { ...stamp, origin: branchOf(fork) } : stamp;
}

/** Renames the stamps of `origin` that follow the fork, wherever a write has them. */
export function renaming<Op>(origin: Origin, fork: Fork): Rewrite<Op> {
  const isMoved = (stamp: AcceptStamp): boolean => isOnBranch(stamp, origin, fork);
  const moved = <Stamp extends AcceptStamp>(stamp: Stamp): Stamp => renamedStamp(stamp, origin, fork);
  const renamedSummary = (summary: Summary): Summary => {
    const { anchor, shares, repeats } = summary;
    // An expiry has the origin of the write that expired.
    const isAnchorMoved = anchor !== null && isMoved({ ...anchor, acceptTime: anchor.written ?? anchor.acceptTime });
    const share = shares.find(isMoved);
    const { parts = [], isExact = true } = share === undefined ? {} : divided(share, fork);
    const renamed = {
      ...summary,
      anchor: isAnchorMoved ? moved(anchor) : anchor,
      shares: [...shares.filter((other) => other !== share), ...parts],
      repeats: repeats.map(moved),
    };
    return isExact || summary.kind !== 'sum' ? renamed : withoutSums(renamed);
  };
  return (write) => {
    const { over, overToo, summary } = write;
    const { anchor, shares, repeats } = summary ?? NO_WRITES;
    const stamps = [write, ...predecessorsOf(write), ...listOf(anchor), ...shares, ...repeats];
    if (!stamps.some(isMoved)) return write;
    const draft: Draft<Op> = { ...moved(write) };
    if (over !== undefined) draft.over = moved(over);
    if (overToo !== undefined) draft.overToo = overToo.map(moved);
    if (summary !== undefined) draft.summary = renamedSummary(summary);
    return draft;
  };
}

/** Divides a share at a fork. If it has forgotten that restart, the parts cover the right writes but have no sums. */
function divided(share: Share, fork: Fork): { readonly parts: readonly Share[]; readonly isExact: boolean } {
  const branch = branchOf(fork);
  if (share.first >= fork.first) return { parts: [{ ...share, origin: branch }], isExact: true };
  const { origin, first, acceptTime, restarts = [] } = share;
  // The share may have writes of the other branch, from a snapshot page that was never claimed.
  const at = restarts.findIndex(({ last, next }) => last < fork.first && fork.first <= next);
  const { last = Math.max(fork.after, first), next = fork.first, sum = 0 } = restarts[at] ?? {};
  const withRestarts = (part: Share, kept: typeof restarts): Share =>
    at < 0 || kept.length === 0 ? part : { ...part, restarts: kept };
  const later = restarts.slice(at + 1).map((restart) => ({ ...restart, sum: restart.sum - sum }));
  const parts = [
    withRestarts({ origin, first, acceptTime: last, sum }, restarts.slice(0, at)),
    withRestarts({ origin: branch, first: Math.min(next, acceptTime), acceptTime, sum: share.sum - sum }, later),
  ];
  return { parts, isExact: at >= 0 };
}
