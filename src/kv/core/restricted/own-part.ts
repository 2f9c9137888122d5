import type { ClientId } from '../../../base/ids.js';
import { buildBase } from '../bases/bases.js';
import { startOf } from '../keys/key-history.js';
import { stampsOf, totalOf } from '../keys/summary.js';
import { unfold } from '../keys/trail.js';
import type { WriteLog } from '../log/write-log.js';
import type { SnapshotPage } from '../messages/messages.js';
import type { KeyRules } from '../model/key-rules.js';
import { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, stampOf, type Write } from '../model/write.js';
import { partOf, type ReplicaRestrictions } from './trust.js';

/*
 * A restricted peer's snapshot has all data, but only its own writes under its prefixes are taken from it. A base may
 * also include writes of others that are claimed here. It can then misstate their effect, but so could a put of the peer.
 */

export interface OwnPart<Op> {
  readonly page: SnapshotPage<Op>;
  /** The peer's own writes that this replica lacks, and that are in bases which it cannot take. */
  readonly withheld: readonly AcceptStamp[];
}

/** Reduces a page of a restricted peer to the writes that this replica lacks, and takes from that peer. */
export function ownPartOf<Op, Value>(
  log: WriteLog<Op, Value>,
  page: SnapshotPage<Op>,
  restrictions: ReplicaRestrictions,
): OwnPart<Op> {
  const isNew = (stamp: AcceptStamp): boolean => restrictions.isTrustedFor(stamp.origin) && !log.seen.includes(stamp);
  const isTaken = (stamp: AcceptStamp): boolean => restrictions.isTrustedFor(stamp.origin) || log.seen.includes(stamp);
  const entries: Write<Op>[] = [];
  const withheld: AcceptStamp[] = [];
  for (const entry of page.entries) {
    const own = stampsWithin(entry, log.rules).filter(isNew);
    if (own.length === 0 || restrictions.isForged?.(entry.key, entry.operation, entry.acceptTime) === true) continue;
    const part = restrictions.mayWrite(entry.key) ? baseWith(entry, isTaken, log.rules) : null;
    if (part === null) withheld.push(...own);
    else entries.push(part);
  }
  const lost = page.lost?.filter(
    ({ key, lost }) => restrictions.mayWrite(key) && restrictions.isTrustedFor(lost.stamp.origin),
  );
  const { time, after, upTo } = page;
  // With forgotten deletes, the peer could make this replica drop the keys that the page omits.
  const forgotten = new VersionVector();
  return { page: { time, after, upTo, vector: partOf(page.vector, restrictions), entries, forgotten, lost }, withheld };
}

/** The stamps in a base, in its floor and in its trail. The summary of a base may not admit to all of them. */
export function stampsWithin<Op, Value>(base: Write<Op>, rules: KeyRules<Op, Value>): readonly AcceptStamp[] {
  if (base.summary === undefined) return [base];
  const { floor, writes } = unfold(base, rules);
  return [...stampsOf(base), ...(floor === null ? [] : stampsOf(floor)), ...writes];
}

/** Returns the base with only the writes that are taken; null if their effect cannot be separated from the others'. */
function baseWith<Op, Value>(
  base: Write<Op>,
  isTaken: (stamp: AcceptStamp) => boolean,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  const repeats = base.summary?.repeats ?? [];
  if (stampsWithin(base, rules).every(isTaken) && repeats.every(isTaken)) return base;
  // An expired base has dropped the values of its operations.
  if (base.valueDropped === true) return null;
  const { floor, writes } = unfold(base, rules);
  const takesAllOfFloor = floor === null || stampsOf(floor).every(isTaken);
  const start = takesAllOfFloor ? floor : floorWith(floor, isTaken, rules);
  if (start === null && !takesAllOfFloor) return null;
  // A retry stays only with its first copy, or the operation would count under neither stamp.
  const contents = { floor: start, writes: writes.filter(isTaken), repeats: repeats.filter(isTaken), settled: 0 };
  return buildBase(contents, rules);
}

/** Subtracts the shares of other origins from a counter. A set keeps their members, which adding again does not change. */
function floorWith<Op, Value>(
  floor: Write<Op>,
  isTaken: (stamp: AcceptStamp) => boolean,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  const { machine, order } = rules;
  const { summary } = floor;
  if (summary === undefined || summary.isSeeded || summary.isInexact || summary.opaqueUpTo > 0) return null;
  const { anchor, kind } = summary;
  if ((kind !== 'sum' && kind !== 'union') || (anchor !== null && !isTaken(anchor))) return null;
  const shares = summary.shares.filter(isTaken);
  const last = shares.toSorted(order).at(-1);
  const others = summary.shares.reduce((sum, share) => sum + (isTaken(share) ? 0 : share.sum), 0);
  const { value, expires } = startOf(floor, rules);
  const own = kind === 'sum' ? machine.add(value, -others) : value;
  if (last === undefined || own === undefined) return null;
  // Under the name of the last operation, that operation would be dropped as a retry when it arrives.
  const name = isTaken(floor) ? floor : { ...floor, ...stampOf(last), client: NO_CLIENT, clientTime: 1 };
  return totalOf(name, machine.total(own, expires), { ...summary, shares, repeats: [] }, floor.part);
}

const NO_CLIENT = 'unknown' as ClientId;
