import type { History } from '../model/history.js';
import type { KeyRules } from '../model/key-rules.js';
import { isVoid } from '../model/resubmitted.js';
import { plainOf, type Write } from '../model/write.js';
import type { ReplicaStorage } from '../ports/storage.js';
import type { ValueUnder } from './key-history.js';
import type { LongHistories } from './long-histories.js';
import { begunWith } from './summary.js';
import { needsReplay } from './trail.js';

/** A history with fewer writes than this is used whole for a page of its outcomes. */
const LONG_MIN = 512;
/** How many writes before and after the requested ones are searched for the bounds of a window. */
const BESIDE_MAX = 4_096;

/** The part of the write log that windows are taken from. */
export interface WindowedLog<Op, Value> {
  readonly storage: Pick<ReplicaStorage<Op>, 'history' | 'view' | 'base'>;
  readonly rules: KeyRules<Op, Value>;
  readonly histories: LongHistories<Op, Value>;
}

/** A part of a key's history that suffices to compute the outcomes of some writes in it. */
export interface KeyWindow<Op> {
  /** A write that sets the value before the window; null if there is none, or it makes no difference. */
  readonly base: Write<Op> | null;
  readonly writes: readonly Write<Op>[];
  /** The position of the first of these writes in the history. */
  readonly start: number;
  /** True if each of these writes takes effect, regardless of other writes. */
  readonly allEffective: boolean;
}

/**
 * The part of the history that decides the outcomes of the writes in `[from, to)`: between the surrounding blind writes
 * if possible, else all of it.
 */
export function windowOf<Op, Value>(log: WindowedLog<Op, Value>, key: string, from: number, to: number): KeyWindow<Op> {
  const { storage, rules } = log;
  const history = storage.history(key);
  const whole = { base: storage.base(key), writes: history, start: 0, allEffective: false };
  if (history.length < LONG_MIN || !isDivisible(log, whole.base, history)) return whole;
  const takesEffect = log.histories.surelyTakesEffect(key);
  const isEffective = (at: number): boolean => takesEffect(history[at] as Write<Op>);
  const isWall = (at: number): boolean => {
    const write = history[at] as Write<Op>;
    return rules.machine.isBlind(write.operation) && !isVoid(write) && isEffective(at);
  };
  let start = Math.min(from, history.length - 1);
  const first = Math.max(0, start - BESIDE_MAX);
  while (start > first && !isWall(start)) start -= 1;
  const isInMiddle = start > 0 && !isWall(start);
  if (isInMiddle) start = from;
  let end = to;
  if (log.histories.mayHaveBlind(key)) {
    const last = Math.min(history.length, to + BESIDE_MAX);
    while (end < last && !isWall(end)) end += 1;
    if (end === last && last < history.length) return whole;
    end += 1;
  }
  // A window that begins with a put or delete needs nothing before it.
  let base: Write<Op> | null | undefined = start === 0 ? whole.base : null;
  if (isInMiddle) base = baseOf(log, log.histories.readBefore(key, start));
  if (base === undefined) return whole;
  const writes = history.slice(start, end);
  if (!writes.every((_, i) => isEffective(start + i))) return whole;
  return { base, writes, start, allEffective: true };
}

/** The part of the history from `start` on, with the value before it; null if that does not decide its outcomes. */
export function windowFrom<Op, Value>(log: WindowedLog<Op, Value>, key: string, start: number): KeyWindow<Op> | null {
  const history = log.storage.view(key);
  if (log.histories.indexOf(key) === null) return null;
  const writes = history.slice(start);
  if (!isDivisible(log, log.storage.base(key), history) || !writes.every(log.histories.surelyTakesEffect(key)))
    return null;
  const base = baseOf(log, log.histories.readBefore(key, start));
  // An absent value does not say which write left it so.
  return base === undefined || base === null ? null : { base, writes, start, allEffective: true };
}

/** True if the writes of the history apply in order to the base. */
function isDivisible<Op, Value>(
  { rules }: WindowedLog<Op, Value>,
  base: Write<Op> | null,
  history: History<Op>,
): boolean {
  const first = history.at(0);
  if (first === undefined || rules.readings !== undefined) return false;
  return (base === null || first.acceptTime > base.acceptTime) && !needsReplay(base, first, rules);
}

/** Returns a write that sets the value; undefined if this replica cannot compute the value. */
function baseOf<Op, Value>(log: WindowedLog<Op, Value>, value: ValueUnder<Op, Value>): Write<Op> | null | undefined {
  if (value === null) return null;
  if (value.kind === 'unknown') return undefined;
  const total = plainOf({ ...value.last, operation: log.rules.machine.total(value.value, value.expires) });
  return begunWith(value, total);
}
