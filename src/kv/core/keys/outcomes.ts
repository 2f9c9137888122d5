import { deviceOfClient } from '../../../base/device-id.js';
import type { ClientId } from '../../../base/ids.js';
import { isVoid, withdrawerOf } from '../editions/resubmitted.js';
import type { Fate, WriteName } from '../messages/history.js';
import type { KeyRules } from '../model/key-rules.js';
import { listOf } from '../model/sequences.js';
import { dateOf, hasSameStamp, stampOf, type Write } from '../model/write.js';
import { Effects, yieldsTo } from './effects.js';
import { positionOf, readingsOf } from './key-history.js';
import { anchored, isIncluded, join, latestOf, summaryOf } from './summary.js';
import { needsReplay, replayOf, unfold } from './trail.js';

const EFFECTIVE: Fate = { kind: 'stands' };
const EXPIRED: Fate = { kind: 'expired' };
const INAPPLICABLE: Fate = { kind: 'no-effect', rule: 'inapplicable', by: null };

/** The outcomes of the writes on one key. */
export interface KeyOutcomes {
  /** The outcome of the key's base; null if there is none. */
  readonly base: Fate | null;
  /** The outcome of each write of the history, in its order. */
  readonly writes: readonly Fate[];
  /** The positions of the overruled writes. They count as overwritten, although they never took effect. */
  readonly overruled: ReadonlySet<number>;
  /** For each value that has expired, the first write that found it so. The writes from there on concern another value. */
  readonly restarting: ReadonlySet<Write<unknown>>;
}

/** Explains `foldHistory`: the outcome of each write on a key as of `asOf`. `isSure`: every write takes effect. */
export function outcomesOf<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  asOf = 0,
  isSure = false,
): KeyOutcomes {
  if (!needsReplay(base, history[0], rules)) return outcomesOver(base, history, rules, asOf, isSure);
  const replay = replayOf(base, history, rules);
  const all = outcomesOver(replay.base, replay.history, rules, asOf, false);
  const positions = history.map((write) => positionOf(replay.history, write, rules.order));
  const last = replay.history.findIndex((write) => base !== null && hasSameStamp(write, base));
  return {
    base: all.writes[last] ?? all.base,
    writes: positions.map((at) => all.writes[at] as Fate),
    restarting: all.restarting,
    overruled: new Set([...positions.keys()].filter((at) => all.overruled.has(positions[at] as number))),
  };
}

function outcomesOver<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
  asOf: number,
  isSure: boolean,
): KeyOutcomes {
  const { machine, order } = rules;
  /** The base, merged with the late puts and deletes so far. */
  let compacted = base;
  const effects = isSure ? null : new Effects(history, rules);
  /** True after an expired floor or an overwritten put, whose value was dropped. Later operations have no known input. */
  let isGone = base?.valueDropped === true && !machine.isDelete(base.operation);
  /** True once a put or delete of the history has taken effect. */
  let isOverwritten = false;
  /** True if the previous operation found the value expired, and began no other. */
  let wasFoundExpired = false;
  const folding = machine.begin(undefined);
  if (base !== null) folding.apply(base.operation, base.acceptTime);
  /** The last write that changed the value. */
  let last = base;
  let ofBase = base === null ? null : EFFECTIVE;
  const outcomes: Fate[] = [];
  const overruled = new Set<number>();
  const restarting = new Set<Write<unknown>>();
  let effectiveAt: number[] = [];
  const effective = new Map<ClientId, Write<Op>[]>();
  const leave = (outcome: Fate): void => {
    for (const before of effectiveAt) outcomes[before] = outcome;
    if (ofBase === EFFECTIVE) ofBase = outcome;
    effectiveAt = [];
  };
  const expireBy = (date: number): void => {
    if (folding.expires === null || folding.expires > date) return;
    leave(EXPIRED);
    isGone &&= isOverwritten;
  };
  for (const [position, write] of history.entries()) {
    if (effects !== null) {
      const own = effective.get(write.client) ?? [];
      const isOverruled = effects.overrules(write) && !effects.yields(write);
      if (!effects.take(write) && !isOverruled) {
        outcomes.push(whyYielded(write, own, history, rules));
        continue;
      }
      own.push(write);
      effective.set(write.client, own);
      if (isOverruled) {
        overruled.add(position);
        // A write that records its loss no longer says when it was made. The last put may be one that its device had, and
        // as the winner that would make each of its drafts a conflict. So the winner is the last change by anyone else.
        const isOfOther = ({ client }: Write<Op>): boolean => deviceOfClient(client) !== deviceOfClient(write.client);
        const changedAt = effectiveAt.findLast((at) => isOfOther(history[at] as Write<Op>)) ?? -1;
        const inBase = isOverwritten ? undefined : changesIn(base, rules).findLast(isOfOther);
        const lastChange = write.overruled === true ? (history[changedAt] ?? inBase) : undefined;
        const winner = lastChange ?? effects.overrulerOf(write) ?? last;
        outcomes.push(winner === null ? INAPPLICABLE : { kind: 'overwritten', by: nameOf(winner) });
        continue;
      }
    }
    if (isVoid(write)) {
      // The write that overwrote it precedes this copy.
      outcomes.push({ kind: 'no-effect', rule: 'outdated', by: last === null ? null : nameOf(last) });
      continue;
    }
    if (compacted !== null && isDecidedByBase(compacted, write, rules)) {
      let isLost = false;
      if (write.valueDropped !== true && !isIncluded(compacted, write, rules)) {
        const joined = join(compacted, anchored(write, rules), rules);
        for (const before of effectiveAt.splice(0)) outcomes[before] = { kind: 'overwritten', by: nameOf(write) };
        compacted = joined.base;
        isLost = joined.isInexact;
        folding.apply(compacted.operation, compacted.acceptTime);
      }
      const { anchor } = summaryOf(compacted, rules);
      isLost ||= anchor !== null && order(write, anchor) < 0;
      outcomes.push(isLost ? { kind: 'overwritten', by: nameOf(compacted) } : EFFECTIVE);
      if (!isLost) effectiveAt.push(position);
      continue;
    }
    const date = dateOf(write);
    const { expires } = folding;
    if (isGone || machine.isBlind(write.operation)) expireBy(date);
    if (machine.isBlind(write.operation)) {
      leave({ kind: 'overwritten', by: nameOf(write) });
      isGone = write.valueDropped === true;
      isOverwritten = true;
    }
    if (isGone) {
      // A put without its value still has its expiry, and ends that of the value before it.
      if (machine.isBlind(write.operation)) folding.apply(write.operation, date);
      last = write;
      effectiveAt.push(position);
      outcomes.push(EFFECTIVE);
      continue;
    }
    const hasChanged = folding.apply(write.operation, date, readingsOf(write, rules));
    const isExpired = expires !== null && expires <= date;
    if (isExpired && !wasFoundExpired) restarting.add(write);
    if (isExpired && hasChanged) leave(EXPIRED);
    wasFoundExpired = isExpired && !hasChanged;
    if (folding.lacks !== null) {
      outcomes.push({ kind: 'unknown', lacks: folding.lacks });
    } else if (hasChanged) {
      last = write;
      effectiveAt.push(position);
      outcomes.push(EFFECTIVE);
    } else {
      const rule = folding.isMet(write.operation, date) ? 'met' : 'inapplicable';
      outcomes.push({ kind: 'no-effect', rule, by: last === null ? null : nameOf(last) });
    }
  }
  expireBy(asOf);
  return { base: ofBase, writes: outcomes, overruled, restarting };
}

/** The writes that a base still has, up to the last one that changed its value. */
function changesIn<Op, Value>(base: Write<Op> | null, rules: KeyRules<Op, Value>): readonly Write<Op>[] {
  if (base === null) return [];
  const { floor, writes } = unfold(base, rules);
  return [...listOf(floor), ...writes.filter((write) => rules.order(write, base) <= 0)];
}

/** True if the base decides the outcome of the write: it includes it, or the write is a put or delete before it. */
export function isDecidedByBase<Op, Value>(base: Write<Op>, write: Write<Op>, rules: KeyRules<Op, Value>): boolean {
  return rules.machine.isBlind(write.operation)
    ? rules.order(write, latestOf(base, rules.order)) <= 0
    : isIncluded(base, write, rules);
}

/** Explains why a write takes no effect. `own` are the earlier effective writes of its client. */
function whyYielded<Op, Value>(
  write: Write<Op>,
  own: readonly Write<Op>[],
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): Fate {
  const earlier = own.findLast((other) => yieldsTo(write, other, rules));
  if (earlier !== undefined) {
    const rule = earlier.clientTime === write.clientTime ? 'repeat' : 'outdated';
    return { kind: 'no-effect', rule, by: nameOf(earlier) };
  }
  const withdrawer = withdrawerOf(write, history);
  return { kind: 'no-effect', rule: 'anew', by: withdrawer === undefined ? null : nameOf(withdrawer) };
}

export function nameOf(write: Write<unknown>): WriteName {
  const { client, date } = write;
  const stamp = stampOf(write);
  return date === undefined || date === stamp.acceptTime ? { stamp, client } : { stamp, client, date };
}
