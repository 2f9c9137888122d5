import { compareKeys, givenNameOf, type Origin, replicaIdOf } from '../base/ids.js';
import { BATCH_PARTS_MAX } from '../base/limits.js';
import { isOneWrite } from './base-transfer.js';
import { RunMerge } from './batch.js';
import { foldHistory, isReplacedBy, positionOf, worthResubmitting } from './key-history.js';
import type { PullBatch } from './messages.js';
import type { Unsent } from './transfers.js';
import { hasSameStamp, nameOperation, nameWrite, type VersionVector, type Write, type WriteId } from './write.js';
import type { WriteLog } from './write-log.js';

/*
 * A replica that others do not know, or know no longer, may hold writes that stand where theirs are folded already. It
 * takes a new incarnation, and resubmits the writes that nobody there has received, each under its old (client, client
 * time).
 */

/**
 * Resubmits the writes that the vector of a peer, `known`, does not cover, of each origin up to the accept time `upTo`:
 * about `writesMax` of them, in the order of their stamps.
 *
 * The parts that are left of a batch get one stamp again, in the place of the first of them. They may have had several
 * stamps, from a retry, or from replicas that resubmitted some of them. True if there were any writes.
 */
export function resubmitMissing<Op, Value>(
  log: WriteLog<Op, Value>,
  upTo: (origin: Origin) => number,
  known: VersionVector,
  writesMax: number,
  resubmit: (writes: readonly Write<Op>[]) => void,
): boolean {
  const merge = new RunMerge<Op>(log.order);
  for (const origin of log.storage.origins()) merge.add(log.storage.run(origin, known.get(origin), upTo(origin)));
  const batches = joined(takeBatches(merge, writesMax), merge);
  const due = batches.flat();
  const isDue = ({ origin, acceptTime }: Write<Op>): boolean =>
    acceptTime <= upTo(origin) && !known.covers(origin, acceptTime);
  const worth = new Set<Write<Op>>();
  for (const [key, writes] of byKey(due)) {
    const history = log.storage.history(key).filter((write) => isDue(write) || isHandedOn(log, known, write));
    const base = log.storage.base(key);
    const others = [...(base === null ? [] : [base]), ...history.filter((write) => !isDue(write))];
    // `last` was overwritten for good. The write that did so stands behind it, and so behind all writes before it:
    // these need not be resubmitted. The name of `last` is, since it may have replaced others. A resubmitted name does
    // not count here, since it may stand behind the write that overwrote it.
    const last = history.findLast((write) => write.replaced === true && write.resubmitted !== true && isDue(write));
    for (const write of worthResubmitting(writes, history, log.rules)) {
      if (last !== undefined && write.replaced !== true && log.order(write, last) < 0) continue;
      const isHeld = (other: Write<Op>): boolean =>
        isSameApart(write, other) || isReplacedBy(write, other, log.order, log.rules);
      if (!others.some(isHeld)) worth.add(write);
    }
  }
  for (const write of due) log.giveUp(write, upTo(write.origin));
  for (const batch of batches) {
    const left = batch.filter((write) => worth.has(write));
    resubmitJoined(left, resubmit);
  }
  return due.length > 0;
}

/**
 * True if peers that pull from this replica are sent `write`, once it claims what the vector `known` covers. A write of
 * a transfer that has not ended is not, so it cannot stand in for a write that is given up.
 */
function isHandedOn<Op, Value>(log: WriteLog<Op, Value>, known: VersionVector, write: Write<Op>): boolean {
  return log.seen.covers(write.origin, write.acceptTime) || known.covers(write.origin, write.acceptTime);
}

/**
 * True if `write` has come back under its first stamp. It was set apart, since copies of its replica may have used that
 * stamp.
 */
function isSameApart<Op>(write: Write<Op>, other: Write<Op>): boolean {
  const { client, clientTime, acceptTime } = other;
  if (write.client !== client || write.clientTime !== clientTime || write.acceptTime !== acceptTime) return false;
  // Two replicas may have accepted it at the same time, as it was sent to both: these are two stamps.
  const [one, two] = [write, other].map(({ origin }) => givenNameOf(replicaIdOf(origin)));
  return one === two;
}

/**
 * Finds the writes up to the accept time `upTo` that a peer claims and does not hold. The peer has sent all that `base`
 * does not cover; with `more`, all of that up to the last of `writes`. Such a write may be a retry of one that is
 * folded there, which nobody else can tell.
 */
export function findUnsent<Op, Value>(
  log: WriteLog<Op, Value>,
  base: VersionVector,
  { writes, more, seen }: Pick<PullBatch<Op>, 'writes' | 'more' | 'seen'>,
  upTo: number,
): readonly WriteId[] {
  const last = more ? writes.at(-1) : undefined;
  const end = Math.min(upTo, last?.acceptTime ?? upTo);
  const sent = new Set<string>();
  for (const write of writes) if (write.acceptTime <= end) sent.add(nameWrite(write));
  const unsent: WriteId[] = [];
  for (const origin of log.storage.origins()) {
    const run = log.storage.run(origin, base.get(origin), Math.min(end, seen.get(origin)));
    for (let next = run.next(); next.done !== true; next = run.next()) {
      const { acceptTime, key } = next.value;
      const isPast = last !== undefined && log.order(next.value, last) > 0;
      if (!isPast && !sent.has(nameWrite(next.value))) unsent.push({ origin, acceptTime, key });
    }
  }
  return unsent;
}

/**
 * Drops the writes that a peer with the vector `known` did not send. It is called only once the peer has sent all: it
 * may hold the write that replaced one of them, or a copy under a new stamp.
 */
export function dropUnsent<Op, Value>(log: WriteLog<Op, Value>, unsent: Unsent, known: VersionVector): void {
  for (const id of unsent.flat()) {
    const write = log.get(id);
    if (write === undefined) continue;
    log.dropReplacedBy(write, known);
    log.drop(write);
  }
}

/**
 * Joins the writes of each batch in the place of the first of them, since they may have several stamps. The parts of
 * these batches that are left in `rest` go with them.
 */
function joined<Op>(
  groups: readonly (readonly Write<Op>[])[],
  rest: RunMerge<Op> | null = null,
): readonly (readonly Write<Op>[])[] {
  const joined: (readonly Write<Op>[])[] = [];
  const batches = new Map<string, Write<Op>[]>();
  for (const group of groups) {
    const name = group[0]?.part === true ? nameOperation(group[0]) : null;
    const batch = name === null ? undefined : batches.get(name);
    if (batch !== undefined) {
      batch.push(...group);
      continue;
    }
    const own = [...group];
    joined.push(own);
    if (name !== null) batches.set(name, own);
  }
  if (rest === null || batches.size === 0) return joined;
  for (let write = rest.peek(); write !== undefined; rest.advance(), write = rest.peek()) {
    if (write.part === true) batches.get(nameOperation(write))?.push(write);
  }
  return joined;
}

/**
 * Resubmits the parts of a batch, or one write: one for each key, ascending. If a client gave two batches one name, the
 * parts are divided again, so that no batch is larger than allowed.
 */
function resubmitJoined<Op>(parts: readonly Write<Op>[], resubmit: (writes: readonly Write<Op>[]) => void): void {
  const keys = new Map<string, Write<Op>>();
  for (const part of parts) if (!keys.has(part.key)) keys.set(part.key, part);
  const left = [...keys.values()].sort((a, b) => compareKeys(a.key, b.key));
  for (let at = 0; at < left.length; at += BATCH_PARTS_MAX) resubmit(left.slice(at, at + BATCH_PARTS_MAX));
}

/** Takes the next writes, about `writesMax`, in groups that share a stamp. */
function takeBatches<Op>(merge: RunMerge<Op>, writesMax: number): readonly (readonly Write<Op>[])[] {
  const batches: Write<Op>[][] = [];
  let taken = 0;
  for (let write = merge.peek(); write !== undefined; merge.advance(), write = merge.peek()) {
    const last = batches.at(-1);
    if (last?.[0] !== undefined && hasSameStamp(last[0], write)) last.push(write);
    else if (taken >= writesMax) break;
    else batches.push([write]);
    taken += 1;
  }
  return batches;
}

function byKey<Op>(writes: readonly Write<Op>[]): ReadonlyMap<string, readonly Write<Op>[]> {
  const keys = new Map<string, Write<Op>[]>();
  for (const write of writes) {
    const same = keys.get(write.key);
    if (same === undefined) keys.set(write.key, [write]);
    else same.push(write);
  }
  return keys;
}

/**
 * Takes apart the next `keysMax` keys of the base store after `after`. It resubmits the bases that `known` does not
 * cover, unless a write of the log has replaced them. It puts those back into the log that this replica claims. Returns
 * the last key; null when none is left.
 */
export function dissolveBase<Op, Value>(
  log: WriteLog<Op, Value>,
  after: string | null,
  known: VersionVector,
  keysMax: number,
  answered: (origin: Origin) => number,
  resubmit: (write: Write<Op>) => void,
): string | null {
  const keys = log.storage.keys(after ?? undefined);
  const due: string[] = [];
  for (let next = keys.next(); next.done !== true && due.length < keysMax; next = keys.next()) due.push(next.value);
  keys.return?.();
  for (const key of due) dissolveKey(log, key, known, answered, resubmit);
  return due.length < keysMax ? null : (due.at(-1) as string);
}

/**
 * Takes apart the base of one key. If operations that read their key have a part in it, it says nothing of them one by
 * one. Then this replica claims no more of what it has folded, and the peer sends all of that which it holds. The rest
 * is resubmitted as a value.
 */
function dissolveKey<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  known: VersionVector,
  answered: (origin: Origin) => number,
  resubmit: (write: Write<Op>) => void,
): void {
  const { rules, storage, baseVector } = log;
  const { isBlind, total } = rules.machine;
  const base = storage.base(key);
  if (base === null) return;
  // Writes before the base were left there to be resubmitted.
  const history = storage.history(key).filter((write) => log.order(write, base) > 0);
  log.setBase(key, null);
  const isOne = isOneWrite(log, base);
  if (!isOne) for (const [origin] of baseVector.entries()) log.lowerSeen(origin, 0, answered(origin));
  if (history.some(({ operation }) => isBlind(operation))) return;
  if (known.covers(base.origin, base.acceptTime)) {
    // Nobody sends a write again that is claimed here.
    if (log.seen.covers(base.origin, base.acceptTime))
      log.insert(base, positionOf(storage.history(key), base, log.order));
    return;
  }
  const above = history.filter(({ origin, acceptTime }) => known.covers(origin, acceptTime));
  const folded = foldHistory(base, above, rules);
  // If the value cannot be told, only its place is lost: its operations stand in the log.
  if (folded === null || folded.kind === 'unknown' || (isOne && above.length === 0)) resubmit(base);
  else resubmit({ ...folded.last, operation: total(folded.value, folded.expires) });
}

/**
 * Settles the writes of origins that take no part any more (`isGone`), and that nobody claims. A transfer that was cut
 * brought these orphans, and the replica that could have given the rest has lost it.
 *
 * An orphan is resubmitted if nothing overwrites it and it overwrites nothing that others hold, since it would be lost
 * otherwise. The other orphans leave the log. The parts of a batch that nothing overwrites are resubmitted under one
 * stamp, if that is right for all of them.
 *
 * The caller waits until every member was heard from since the origins are gone. By then no replica claims the orphans
 * and could hand them on. Orphans that depend on writes of members which are not claimed yet wait until those are.
 */
export function settleOrphans<Op, Value>(
  log: WriteLog<Op, Value>,
  isGone: (origin: Origin) => boolean,
  resubmit: (writes: readonly Write<Op>[]) => void,
): Orphans {
  const merge = new RunMerge<Op>(log.order);
  for (const origin of log.storage.origins()) {
    if (isGone(origin)) merge.add(log.storage.run(origin, log.seen.get(origin), Number.POSITIVE_INFINITY));
  }
  const orphans = takeBatches(merge, Number.POSITIVE_INFINITY);
  const fates: Fates = { leaving: new Set(orphans.flat().map(nameWrite)), lost: new Set(), waiting: new Set() };
  const left: (readonly Write<Op>[])[] = [];
  // The outcome of an orphan depends on the writes after it.
  for (const batch of orphans.toReversed()) {
    const own = batch.map((orphan) => fateOf(log, orphan, fates));
    const isLost = own.includes('lost');
    const becomes = own.includes('waits') ? fates.waiting : isLost ? fates.lost : null;
    for (const orphan of batch) becomes?.add(nameWrite(orphan));
    left.push(becomes === null ? batch.filter((_, i) => own[i] === 'left') : []);
  }
  const waits = (write: Write<Op>): boolean => fates.waiting.has(nameWrite(write));
  const all = orphans.flat();
  const due = all.filter((orphan) => !waits(orphan));
  for (const orphan of due) log.drop(orphan);
  for (const batch of joined(left.toReversed())) resubmitJoined(batch, resubmit);
  return { any: due.length > 0, waitsFrom: all.find(waits)?.acceptTime ?? null };
}

export interface Orphans {
  /** True if some orphans were resubmitted or dropped: no transfer may count on what it brought any more. */
  readonly any: boolean;
  /** The accept time of the first orphan that waits, which would be lost if it were folded. Null if none waits. */
  readonly waitsFrom: number | null;
}

interface Fates {
  /** By name, all orphans. */
  readonly leaving: ReadonlySet<string>;
  /** By name, the orphans that would overwrite what others hold. */
  readonly lost: Set<string>;
  /** By name, the orphans whose outcome is open. */
  readonly waiting: Set<string>;
}

/**
 * Decides the outcome of an orphan:
 *
 * - `left`: it is resubmitted.
 * - `settled`: a write that stays overwrites it, or is the same operation, or it takes no effect.
 * - `lost`: it would overwrite what others hold.
 * - `waits`: its outcome depends on later writes whose outcome is open.
 *
 * A part that only orphans overwrite is `left` for the others of its batch, so that every replica gets the batch whole.
 */
function fateOf<Op, Value>(
  log: WriteLog<Op, Value>,
  orphan: Write<Op>,
  { leaving, lost, waiting }: Fates,
): 'left' | 'settled' | 'lost' | 'waits' {
  // The write that overwrote it stands behind it, or is lost with the replica that knew both.
  if (orphan.replaced === true) return 'settled';
  const { isBlind } = log.rules.machine;
  const history = log.storage.history(orphan.key).filter((write) => !lost.has(nameWrite(write)));
  const isLeaving = (write: Write<Op>): boolean => leaving.has(nameWrite(write));
  const later = history.filter(
    (write) => log.order(write, orphan) > 0 && !(write.replaced === true && isLeaving(write)),
  );
  const isClaimed = ({ origin, acceptTime }: Write<Op>): boolean => log.seen.covers(origin, acceptTime);
  const blind = later.filter(({ operation }) => isBlind(operation));
  if (blind.some(isClaimed)) return 'settled';
  // The writes of an origin that is not in `seen` may never be claimed.
  const isComing = (write: Write<Op>): boolean => !isLeaving(write) && !isClaimed(write) && log.seen.has(write.origin);
  if (later.some((write) => waiting.has(nameWrite(write)) || isComing(write))) return 'waits';
  if (blind.some((write) => orphan.part !== true || !isLeaving(write))) return 'settled';
  if (isBlind(orphan.operation)) return later.every(isLeaving) ? 'left' : 'lost';
  const { client, clientTime } = orphan;
  const copies = history.filter((write) => write.client === client && write.clientTime === clientTime);
  return copies.every(isLeaving) && worthResubmitting([orphan], history, log.rules).length > 0 ? 'left' : 'settled';
}
