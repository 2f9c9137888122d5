import { Effects, setsValue } from '../keys/effects.js';
import type { WriteLog } from '../log/write-log.js';
import type { Write } from '../model/write.js';
import { nextBase } from './compact.js';

/** A base, and the number of the first writes of a list that it includes. */
export interface FoldedPrefix<Op> {
  readonly state: Write<Op> | null;
  readonly count: number;
}

/**
 * Returns the base that compacting these writes of a key would produce, with a trail of up to `trailBytesMax`, and changes
 * nothing. The replica must have their merge procedures.
 */
export function foldedBase<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  writes: readonly Write<Op>[],
  { state, count }: FoldedPrefix<Op>,
  trailBytesMax: number,
): Write<Op> | null {
  const under = log.readsOthers(key) ? log.rulesUnder((write) => log.seen.includes(write)) : log.rules;
  const rules = { ...under, limits: { ...log.limits, trailBytesMax } };
  const effects = new Effects(writes, log.rules);
  const operations: Write<Op>[] = [];
  const retries: Write<Op>[] = [];
  let blind: Write<Op> | undefined;
  for (const [at, write] of writes.entries()) {
    const isEffective = effects.take(write);
    if (at < count) continue;
    if (rules.machine.isBlind(write.operation)) {
      if (isEffective && setsValue(write, rules)) blind = write;
    } else if (isEffective) operations.push(write);
    else retries.push(write);
  }
  return nextBase(state, { blind, operations, retries, settled: 0 }, rules);
}
