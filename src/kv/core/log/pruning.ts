import type { ClientId } from '../../../base/ids.js';
import { CORE_LIMITS } from '../limits.js';
import type { ReplicaStorage } from '../ports.js';
import type { VersionVector } from '../version-vector.js';
import type { AcceptStamp, StampOrder, Write } from '../write.js';
import { SeenWrites } from './causality.js';
import { setsValue } from './effects.js';
import { positionOf } from './key-history.js';
import type { KeyRules } from './key-rules.js';

const NOTHING: readonly never[] = [];

/*
 * Pruning. A blind write replaces its client's earlier blind writes on the key (and, if resubmitted, its original
 * copies), but not across an operation that reads the key. A `total` stays, so that retries can yield to it. `seen`
 * must cover the replacing write, so that a vector never covers a write that is absent along with its replacement. The
 * parts of a batch are pruned together, so that an interrupted transfer delivers all or none.
 */

/** True if the blind write `later` is a later operation of the same client, or a resubmitted copy. */
function replaces<Op>(later: Write<Op>, write: Write<Op>): boolean {
  return later.client === write.client && write.clientTime < reachOf(later);
}

/**
 * The client time below which a blind write replaces its client's earlier ones. A resubmitted write without a value
 * replaces none, because the write that overwrote it may precede it.
 */
function reachOf<Op>({ clientTime, resubmitted, replaced }: Write<Op>): number {
  if (resubmitted === true && replaced === true) return 0;
  return resubmitted === true ? clientTime + 1 : clientTime;
}

/**
 * Finds the writes, from the accept time `since` on, that are replaced by new writes at or after `from`. `positions` are
 * their positions, descending. `unclaimed` is the accept time of the first new write that `seen` does not cover. A
 * batch part that was replaced earlier is not returned again.
 */
export function replacedSince<Op, Value>(
  history: readonly Write<Op>[],
  from: number,
  seen: VersionVector,
  { machine, readings }: KeyRules<Op, Value>,
  since = 0,
): { readonly positions: readonly number[]; readonly unclaimed: number | null } {
  if (readings !== undefined) return { positions: [], unclaimed: null };
  const [only] = history;
  if (only === undefined || history.length === 1) {
    const isNew = only !== undefined && only.acceptTime >= from && !seen.includes(only);
    return { positions: [], unclaimed: isNew ? only.acceptTime : null };
  }
  const reaches = new Map<ClientId, { late: number; early: number }>();
  const positions: number[] = [];
  let unclaimed: number | null = null;
  for (let at = history.length - 1; at >= 0; at--) {
    const write = history[at] as Write<Op>;
    const isLate = write.acceptTime >= from;
    const isClaimed = (): boolean => seen.includes(write);
    if (isLate && !isClaimed()) unclaimed = write.acceptTime;
    if ((!isLate && reaches.size === 0) || write.acceptTime < since) break;
    if (!machine.isBlind(write.operation)) {
      if (!isLate) break;
      reaches.clear();
      continue;
    }
    const reach = reaches.get(write.client);
    if (reach !== undefined && write.clientTime < reach.late && !machine.isTotal(write.operation)) {
      if (write.part !== true || write.clientTime >= reach.early) positions.push(at);
    }
    const own = reachOf(write);
    if (isLate) {
      if (own > (reach?.late ?? 0) && isClaimed()) reaches.set(write.client, { late: own, early: 0 });
    } else if (reach !== undefined && own > reach.early && isClaimed()) {
      reach.early = own;
    }
  }
  return { positions, unclaimed };
}

/** True if `write` is replaced by a write at or after the position `after` that `seen` covers. */
function isReplaced<Op, Value>(
  write: Write<Op>,
  history: readonly Write<Op>[],
  after: number,
  seen: VersionVector,
  { machine, readings }: KeyRules<Op, Value>,
): boolean {
  if (readings !== undefined || !machine.isBlind(write.operation) || machine.isTotal(write.operation)) return false;
  for (let at = after; at < history.length; at++) {
    const later = history[at] as Write<Op>;
    if (!machine.isBlind(later.operation)) return false;
    if (replaces(later, write) && seen.includes(later)) return true;
  }
  return false;
}

/** True if `write` need not be inserted. A batch part is always kept, since other parts may follow. */
export function isPrunedOnArrival<Op, Value>(
  history: readonly Write<Op>[],
  position: number,
  write: Write<Op>,
  seen: VersionVector,
  rules: KeyRules<Op, Value>,
): boolean {
  return write.part !== true && isReplaced(write, history, position, seen, rules);
}

/** The local parts of the batch with this stamp if each is replaced by a claimed write; else none. */
export function replacedBatch<Op, Value>(
  { origin, acceptTime }: AcceptStamp,
  storage: Pick<ReplicaStorage<Op>, 'run' | 'history'>,
  seen: VersionVector,
  order: StampOrder,
  rules: KeyRules<Op, Value>,
): readonly Write<Op>[] {
  const parts: Write<Op>[] = [];
  const run = storage.run(origin, acceptTime - 1, acceptTime);
  for (let next = run.next(); next.done !== true; next = run.next()) {
    const part = next.value;
    const history = storage.history(part.key);
    if (!isReplaced(part, history, positionOf(history, part, order) + 1, seen, rules)) {
      run.return?.();
      return [];
    }
    parts.push(part);
  }
  return parts;
}

/*
 * Dropping values. An overwritten write w keeps only its name, for retries to yield to, when two conditions hold:
 * - It can never become visible again. A later claimed blind write promises, in `after`, that it and every later
 *   operation of its client follow w wherever they are accepted. A replica receives that write before it claims w.
 * - A later blind write was made with knowledge of w. Otherwise w is a conflict, and must stay restorable.
 */

/** The search for values to drop ends after this many consecutive older writes without such a value. */
const LIGHT_MAX = 32;
/** The search also ends at an older write that is this far from the end of the history. */
const EXAMINED_MAX = 1_024;

/** The positions, descending, of the writes whose values can be dropped because of new writes at or after `from`. */
export function overwrittenSince<Op, Value>(
  history: readonly Write<Op>[],
  from: number,
  seen: VersionVector,
  rules: KeyRules<Op, Value>,
): readonly number[] {
  const { machine, limits = CORE_LIMITS } = rules;
  const { keptBytesMax } = limits;
  // Most histories are short, and have only small values.
  if (history.length <= LIGHT_MAX && !history.some(({ operation }) => machine.sizeOf(operation) > keptBytesMax))
    return NOTHING;
  const positions: number[] = [];
  const seenWrites = new SeenWrites();
  let behind = 0;
  let light = 0;
  const least = Math.max(0, history.length - EXAMINED_MAX);
  for (let at = history.length - 1; at >= 0; at--) {
    const write = history[at] as Write<Op>;
    const { origin, acceptTime, operation, part } = write;
    const isOld = acceptTime < from;
    if (isOld && (write.replaced === true || light > LIGHT_MAX || at < least || behind === 0)) break;
    if (!seen.covers(origin, acceptTime)) continue;
    const isBlind = machine.isBlind(operation);
    const isHeavy = part !== true && setsValue(write, rules) && machine.sizeOf(operation) > keptBytesMax;
    light = isHeavy ? 0 : light + Number(isOld);
    const isSeen = seenWrites.take(write, isBlind);
    if (isSeen && isHeavy && acceptTime <= behind && !machine.isTotal(operation)) positions.push(at);
    // A resubmitted write without a value may follow the write that overwrote it, so it does not count.
    if (isBlind && !(write.replaced === true && write.resubmitted === true))
      behind = Math.max(behind, write.after ?? 0);
  }
  return positions;
}
