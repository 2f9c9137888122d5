import { isDeviceClient } from '../../../base/device-id.js';
import {
  hasImpliedPredecessor,
  hasRecordedPredecessor,
  hasSeen,
  precedingOperationsOf,
  predecessorsOf,
} from '../keys/causality.js';
import { writeAt } from '../keys/key-history.js';
import { outcomesOf } from '../keys/outcomes.js';
import { isOverruled as recordsOverruling } from '../keys/overruling.js';
import { latestOf, summaryOf } from '../keys/summary.js';
import { replayOf } from '../keys/trail.js';
import type { Conflict } from '../messages/conflict.js';
import type { Fate } from '../messages/history.js';
import type { KeyRules } from '../model/key-rules.js';
import { listOf } from '../model/sequences.js';
import { type AcceptStamp, hasSameStamp, nameStamp, type Write } from '../model/write.js';
import type { KeyEntry } from '../ports/storage.js';
import { fieldLossesOf, writesAfter, writesIn } from './field-losses.js';
import { LaterWrites, Replacers } from './later-writes.js';
import { losersOver } from './losers.js';
import { Drafts } from './outdated-losses.js';

/**
 * Returns the conflicts of compacted, inapplicable operations that late writes have given effect. A ship compacts a
 * put-if-absent on a key with a value, and then learns that the office had deleted the value before. The key now shows
 * the ship's value, which must not be listed as lost. An operation that loses in another way stays listed. If it turns
 * out to be a retry, its first copy is judged instead.
 */
export function appliedAfterAll<Op, Value>(
  { base, history }: KeyEntry<Op>,
  conflicts: readonly Conflict<Op>[],
  rules: KeyRules<Op, Value>,
): readonly Conflict<Op>[] {
  const { machine, order } = rules;
  // The other keys that a merge has read may have changed since.
  const mayApply = (it: Op): boolean => machine.reads(it).length === 0 && machine.outdatedOf(it) === null;
  const failed = conflicts.filter((it) => it.rule === 'inapplicable' && mayApply(it.operation));
  if (failed.length === 0 || base?.summary === undefined) return [];
  const replay = replayOf(base, history, rules);
  const floor = replay.base;
  const outcomes = outcomesOf(floor, replay.history, rules).writes;
  const isApplied = (fate: Fate): boolean =>
    fate.kind === 'no-effect' ? fate.rule === 'repeat' : fate.kind !== 'unknown';
  // An operation that is late for the floor has an effect that it may not have had at its own position.
  const isInOrder = (write: Write<Op>): boolean => floor === null || order(write, latestOf(floor, order)) > 0;
  const applied: AcceptStamp[] = replay.history.filter((it, at) => isApplied(outcomes[at] as Fate) && isInOrder(it));
  applied.push(...base.summary.repeats);
  // A full trail may have folded the operation. A floor with a value has the stamp of the last one that changed it.
  if (floor?.summary?.isInexact === false && !machine.isDelete(floor.operation)) applied.push(floor);
  const stamps = new Set(applied.map(nameStamp));
  // A patch that changed nothing also seems to have an effect once the trail has dropped the equal patch before it. So
  // an operation that a trail may thin needs a put or delete between it and the value that it did not apply to.
  const starts = [...listOf(floor), ...replay.history.filter(({ operation }) => machine.isBlind(operation))];
  const anchors = starts.flatMap((it) => summaryOf(it, rules).anchor ?? []);
  const hasNewInput = ({ lost, winner, operation }: Conflict<Op>): boolean =>
    machine.slotsOf(operation) === null ||
    anchors.some((it) => order(it, lost.stamp) < 0 && (winner === null || order(winner.stamp, it) < 0));
  const candidates = failed.filter((it) => stamps.has(nameStamp(it.lost.stamp)) && hasNewInput(it));
  if (candidates.length === 0) return [];
  const losers = losersOver(floor, replay.history, rules).map(({ write }) => write);
  return candidates.filter(({ lost }) => writeAt(losers, lost.stamp, order) === undefined);
}

/**
 * Leaves out conflicts that these writes cannot retract, since a busy key may have thousands. Among puts and deletes, a
 * write retracts only its predecessors and what its own client wrote. Keep this in step with `retractedBy`.
 */
function retractable<Op, Value>(
  conflicts: readonly Conflict<Op>[],
  logged: readonly Write<Op>[],
  { machine, order }: KeyRules<Op, Value>,
): readonly Conflict<Op>[] {
  const reachesFurther = (write: Write<Op>): boolean =>
    write.over === undefined || machine.isPatch(write.operation) || precedingOperationsOf(write, order).length > 0;
  if (logged.some(reachesFurther)) return conflicts;
  const clients = new Set(logged.map(({ client }) => client));
  const predecessors = new Set(logged.flatMap(predecessorsOf).map(({ acceptTime }) => acceptTime));
  const reached = conflicts.filter(
    ({ lost, operation }) =>
      clients.has(lost.client) || predecessors.has(lost.stamp.acceptTime) || machine.isPatch(operation),
  );
  // An operation among the predecessors also implies the operations before it.
  return reached.every(({ operation }) => machine.isBlind(operation)) ? reached : conflicts;
}

/** The writes of a key, and those of them that follow a loser. */
interface Successors<Op, Value> {
  readonly entry: KeyEntry<Op>;
  /** The writes of the log, and those of the trail if they matter. */
  readonly history: readonly Write<Op>[];
  readonly replacers: Replacers<Op>;
  readonly later: LaterWrites<Op, Value>;
  readonly drafts: Drafts<Op, Value>;
  /** The next put or delete after the loser. */
  readonly overwriter: Write<Op> | null;
}

/**
 * Returns those of the compacted conflicts of a key that writes in its log retract. A device sends its writes at any
 * time, so it can show long after a loss that it had replaced the loser before it saw the winner.
 */
export function retractedBy<Op, Value>(
  entry: KeyEntry<Op>,
  conflicts: readonly Conflict<Op>[],
  rules: KeyRules<Op, Value>,
): ReadonlySet<Conflict<Op>> {
  const { base, history: logged } = entry;
  const { machine, order } = rules;
  if (conflicts.length === 0) return new Set();
  const retracted = new Set(appliedAfterAll(entry, conflicts, rules));
  const replacers = new Replacers<Op>(order);
  const later = new LaterWrites(rules, entry);
  // A patch in the log may set the last of the loser's fields, after patches in the trail have set the others.
  const hasPatch = logged.some(({ operation }) => machine.isPatch(operation));
  const history = hasPatch ? replayOf(base, logged, rules).history : logged;
  const writes = [...history];
  const drafts = new Drafts(rules);
  let overwriter: Write<Op> | null = null;
  const candidates = retractable(conflicts, logged, rules);
  for (const conflict of candidates.toSorted((a, b) => order(b.lost.stamp, a.lost.stamp))) {
    const { lost } = conflict;
    for (let next = writes.at(-1); next !== undefined && order(next, lost.stamp) > 0; next = writes.at(-1)) {
      writes.pop();
      if (recordsOverruling(next, machine)) later.addSuccessor(next);
      else if (machine.isPatch(next.operation)) later.addPatch(next);
      later.addFolding(next);
      drafts.add(next);
      if (!machine.isBlind(next.operation)) continue;
      replacers.add(next);
      later.addBlind(next);
      if (!recordsOverruling(next, machine)) overwriter = next;
    }
    if (isRetracted(conflict, { entry, history, replacers, later, drafts, overwriter }, rules)) retracted.add(conflict);
  }
  return retracted;
}

function isRetracted<Op, Value>(
  { key, lost, operation, rule, winner }: Conflict<Op>,
  { entry, history, replacers, later, drafts, overwriter }: Successors<Op, Value>,
  rules: KeyRules<Op, Value>,
): boolean {
  const { machine, order } = rules;
  const { base } = entry;
  if (winner === null || rule === 'late' || machine.isTotal(operation)) return false;
  // The ledger does not keep the loser's client time, so any later-stamped write of its client is taken to follow it.
  // But a peer's page may bring the conflict while the loser and its retry are both in this log, and a retry replaces
  // nothing.
  const clientTime = writeAt(history, lost.stamp, order)?.clientTime ?? 0;
  const write = { ...lost.stamp, client: lost.client, clientTime, key, operation };
  const outdated = machine.outdatedOf(operation);
  if (outdated?.isLoss === true && !drafts.has(write, outdated)) return false;
  const isOverruled = rule === 'overwritten' && order(winner.stamp, write) < 0 && isDeviceClient(lost.client);
  if (isOverruled && outdated === null && !machine.isBlind(operation)) return drafts.hasWhole(write);
  // A draft has lost nothing on arrival. But like any patch, it can lose its other fields to later writes.
  if (outdated?.isLoss === true && order(winner.stamp, write) < 0) {
    const after = writesAfter(writesIn(entry, rules), write, order);
    return fieldLossesOf(write, after, rules).every(({ by }) => by === null);
  }
  const won = writeAt(history, winner.stamp, order) ?? null;
  // A write that does not say which of its client's writes it keeps, and has seen the winner, must not retract a
  // conflict that is compacted whole. A winner after the base is not compacted, even if it was pruned.
  const isWinnerCompacted = won === null && (base === null || order(winner.stamp, base) <= 0);
  const isReplaced = replacers
    .of(write)
    .some((it) => !isWinnerCompacted || it.keepsOwnWritesUpTo !== undefined || !hasSeen(it, winner.stamp));
  // The puts that end the range of an inherited predecessor may be compacted, so such a predecessor implies no
  // others.
  const isInRange = (it: Write<Op>): boolean =>
    it.over === undefined || order(it.over, write) < 0 || hasRecordedPredecessor(it, write);
  const knowingOverwriters = later
    .knowingOverwriters(write)
    .filter((it) => !hasSameStamp(it, winner.stamp) && isInRange(it));
  // Whoever overwrites a put together with the patch that it lost to has not seen its lost fields.
  const hadWinningPatch = (it: Write<Op>): boolean =>
    (won === null || machine.isPatch(won.operation)) &&
    order(write, winner.stamp) < 0 &&
    hasImpliedPredecessor(it, winner.stamp, order);
  const isKnowinglyOverwritten =
    !knowingOverwriters.every(hadWinningPatch) && rule === 'overwritten' && !machine.isPatch(operation);
  // A late or overruled put or delete has lost whole, although its winner may be a patch of other fields.
  const anchor = base && summaryOf(base, rules).anchor;
  const isByField =
    machine.isPatch(operation) || (anchor !== null && hasSameStamp(anchor, write) && !machine.isDelete(operation));
  const winningPatch =
    isByField && rule === 'overwritten' && won !== null && machine.isPatch(won.operation) ? won.operation : null;
  // A patch that no longer loses to its winner may still lose another field to a second patch, or all to a later put.
  const losesToPut = overwriter !== null && knowingOverwriters.length === 0 && !later.excuses(write, [], overwriter);
  const stillLoses =
    winningPatch !== null &&
    (losesToPut || later.winningPatchOver(write, knowingOverwriters, overwriter) !== undefined);
  // The loser was compacted while its winning patch was not yet stable, and an operation has since arrived between
  // the two.
  const isParted = winningPatch !== null && later.isBeyondFolding(won as Write<Op>);
  const isExcused = isParted || later.excuses(write, knowingOverwriters, winner.stamp, winningPatch);
  return isReplaced || isKnowinglyOverwritten || (isExcused && !stillLoses);
}
