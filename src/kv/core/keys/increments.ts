import type { Folding } from '../../../base/state-machine.js';
import type { KeyRules } from '../model/key-rules.js';
import { isInCausalOrder } from '../model/resubmitted.js';
import type { Write } from '../model/write.js';
import { begunWith, latestOf, NO_WRITES, summaryOf, totalOf, withWrite } from './summary.js';

/* The shortcuts for a counter whose increments all apply, in their order. Most counters are like that. */

/** The most writes among which a retry is sought without a table. */
const COMPARED_MAX = 8;

export function isIncrement<Op, Value>({ operation }: Write<Op>, { machine }: KeyRules<Op, Value>): boolean {
  return typeof machine.effectOf(operation) === 'number';
}

/** True if the writes are increments after the base, none is a retry, and each applies. Then none has lost. */
export function areAllAdded<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): boolean {
  const folding = beginAdding(base, history, rules);
  return folding !== null && history.every((write) => folding.apply(write.operation, write.acceptTime));
}

/**
 * The base, without a trail, after the first `count` writes of the history. Null unless `areAllAdded` holds. `base` has no
 * trail, and is no total without a summary.
 */
export function summed<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  count: number,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  const folding = beginAdding(base, history, rules);
  if (folding === null) return null;
  let summary = base === null ? NO_WRITES : summaryOf(base, rules);
  let part = base?.part;
  let total: Write<Op> | null = null;
  for (let at = 0; at < history.length; at++) {
    const write = history[at] as Write<Op>;
    if (!folding.apply(write.operation, write.acceptTime)) return null;
    if (at >= count) continue;
    summary = withWrite(summary, write, rules);
    part ??= write.part;
    if (at === count - 1) total = totalOf(write, rules.machine.total(folding.value(), null), summary, part);
  }
  return total && begunWith(base ?? {}, total);
}

/** Begins a fold with the base. Null unless the writes are increments after it, none is a retry, and it never expires. */
function beginAdding<Op, Value>(
  base: Write<Op> | null,
  history: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): Folding<Op, Value> | null {
  const { machine, order } = rules;
  const first = history[0];
  if (first === undefined) return null;
  for (const write of history) {
    if (!isIncrement(write, rules) || write.overruled === true || !isInCausalOrder(write)) return null;
  }
  if (base !== null && (base.valueDropped === true || order(first, latestOf(base, order)) <= 0)) return null;
  if ((base?.summary?.repeats.length ?? 0) > 0 || !haveRisingClientTimes(history)) return null;

  const folding = machine.begin(undefined);
  if (base !== null) folding.apply(base.operation, base.acceptTime);
  return folding.expires === null ? folding : null;
}

/** True if each write has a higher client time than the earlier ones of its client. */
function haveRisingClientTimes(history: readonly Write<unknown>[]): boolean {
  if (history.length <= COMPARED_MAX) {
    for (let at = 1; at < history.length; at++) {
      const { client, clientTime } = history[at] as Write<unknown>;
      for (let before = 0; before < at; before++) {
        const earlier = history[before] as Write<unknown>;
        if (earlier.clientTime >= clientTime && earlier.client === client) return false;
      }
    }
    return true;
  }
  const clientTimes = new Map<string, number>();
  for (const { client, clientTime } of history) {
    if (clientTime <= (clientTimes.get(client) ?? -1)) return false;
    clientTimes.set(client, clientTime);
  }
  return true;
}
