import { isDeviceClient } from '../../../base/device-id.js';
import type { ClientId, Origin } from '../../../base/ids.js';
import { needsReplay, replayOf, unfold } from '../compaction/trail.js';
import { knows, SeenWrites } from '../log/causality.js';
import { positionOf } from '../log/key-history.js';
import type { KeyRules } from '../log/key-rules.js';
import { isDecidedByBase, nameOf, outcomesOf } from '../log/outcomes.js';
import type { Concurrent, Conflict, LossRule } from '../messages/conflict.js';
import type { Fate, WriteName } from '../messages/history.js';
import type { VersionVector } from '../version-vector.js';
import { hasMetadata, hasSameStamp, type StampOrder, type Write } from '../write.js';

/** A patch is compared with this many concurrent patches of each origin. */
const PATCHES_MAX = 64;

interface Evidence {
  readonly order: StampOrder;
  readonly replaced: VersionVector;
  readonly told: VersionVector;
  readonly namesOverwritten?: (origin: Origin) => boolean;
}

export function conflictOf<Op>(
  { write, rule, winner }: Loser<Op>,
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  evidence: Evidence,
): Conflict<Op> {
  const there = winner === null ? undefined : history[positionOf(history, winner.stamp, evidence.order)];
  const other = winner !== null && there !== undefined && hasSameStamp(there, winner.stamp) ? there : base;
  const concurrent = other === null ? 'unknown' : areConcurrent(write, other, rule, evidence);
  return { key: write.key, lost: nameOf(write), operation: write.operation, rule, winner, concurrent };
}

/**
 * Determines whether two writes are concurrent. A blind winner names the writes that it overwrote (except in edition
 * 1), so an unnamed loser is concurrent. Otherwise the client's vector may decide: vectors are only replicated whole,
 * so if one covers the later write but not the earlier, the later write's origin had not claimed the earlier.
 */
function areConcurrent<Op>(lost: Write<Op>, winner: Write<Op>, rule: LossRule, evidence: Evidence): Concurrent {
  const { order, replaced, told, namesOverwritten } = evidence;
  const [earlier, later] = order(lost, winner) < 0 ? [lost, winner] : [winner, lost];
  if (later.resubmitted === true) return 'unknown';
  if (earlier.resubmitted === true || replaced.includes(earlier)) return 'unknown';
  if (rule === 'overwritten' && (hasMetadata(winner) || namesOverwritten?.(winner.origin) !== false)) return 'yes';
  if (isDeviceClient(later.client)) return rule === 'overwritten' ? 'yes' : 'unknown';
  if (earlier.origin === later.origin) return 'no';
  // A replica that knew the earlier write would have given the later one a higher accept time.
  if (earlier.acceptTime === later.acceptTime) return 'yes';
  return told.includes(later) && !told.includes(earlier) ? 'yes' : 'unknown';
}

interface Loser<Op> {
  readonly write: Write<Op>;
  readonly rule: LossRule;
  readonly winner: WriteName | null;
}

/**
 * Returns the losing writes of a key. A write has not lost if its own client overwrote it, or the overwriting replica
 * held it. A write without effect has lost only if it was inapplicable.
 */
export function losersOf<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  isSure: boolean,
): readonly Loser<Op>[] {
  if (!needsReplay(base, history[0], rules)) return losersOver(base, history, rules, isSure);
  const { floor, writes } = unfold(base, rules);
  // These were listed when they were compacted, and may have been dismissed since.
  const listed = new Set(losersOver(floor, writes, rules, false).map(({ write }) => write));
  const replay = replayOf(base, history, rules);
  return losersOver(replay.base, replay.history, rules, false).filter(({ write }) => !listed.has(write));
}

function losersOver<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  isSure: boolean,
): readonly Loser<Op>[] {
  const { writes: outcomes, overruled } = outcomesOf(base, history, rules, 0, isSure);
  const losers: Loser<Op>[] = [];
  const seenWrites = new SeenWrites();
  /** The clients with a later blind write that takes effect. */
  const blinds = new Set<ClientId>();
  /** By origin, the later patches that take effect before the next blind write, the latest first. */
  const patches = new Map<Origin, Write<Op>[]>();
  const { machine } = rules;
  for (let at = history.length - 1; at >= 0; at--) {
    const write = history[at] as Write<Op>;
    const outcome = outcomes[at] as Fate;
    if (base !== null && isDecidedByBase(base, write, rules)) continue;
    if (outcome.kind === 'no-effect') {
      const isLost =
        outcome.rule === 'inapplicable' && write.replaced !== true && machine.dismissed(write.operation) === null;
      if (isLost) losers.push({ write, rule: 'inapplicable', winner: outcome.by });
      continue;
    }
    if (outcome.kind === 'overwritten' && overruled.has(at)) {
      const isListed = write.replaced !== true && !blinds.has(write.client);
      if (isListed) losers.push({ write, rule: 'overwritten', winner: outcome.by });
      continue;
    }
    const isBlind = machine.isBlind(write.operation);
    const isSeen = seenWrites.take(write, isBlind) || write.replaced === true;
    const isOverwritten = outcome.kind === 'overwritten' && !isSeen && !blinds.has(write.client);
    if (isOverwritten) losers.push({ write, rule: 'overwritten', winner: outcome.by });
    if (isBlind) blinds.add(write.client);
    if (isBlind) patches.clear();
    if (!machine.isPatch(write.operation)) continue;
    const winner = isOverwritten ? undefined : patchOver(write, patches.values(), rules);
    if (winner !== undefined) losers.push({ write, rule: 'overwritten', winner: nameOf(winner) });
    const own = patches.get(write.origin) ?? [];
    own.push(write);
    patches.set(write.origin, own);
  }
  return losers.reverse();
}

/** The first of the later patches that changes a field of this one to something else, and had not seen it. */
function patchOver<Op, Value>(
  patch: Write<Op>,
  later: Iterable<readonly Write<Op>[]>,
  { machine, order }: KeyRules<Op, Value>,
): Write<Op> | undefined {
  let first: Write<Op> | undefined;
  for (const run of later) {
    for (let at = run.length - 1; at >= Math.max(0, run.length - PATCHES_MAX); at--) {
      const other = run[at] as Write<Op>;
      if (first !== undefined && order(first, other) < 0) break;
      const isKnown = other.after === undefined || knows(other, patch);
      // The later patches of an origin know the patch too, unless they come from devices.
      if (isKnown && !run.some(({ client }) => isDeviceClient(client))) break;
      if (isKnown) continue;
      if (other.client !== patch.client && machine.collide(patch.operation, other.operation)) first = other;
    }
  }
  return first;
}
