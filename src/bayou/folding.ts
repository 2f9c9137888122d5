import { assert } from '../base/outcome.js';
import { Effects, KeyFold, type KeyRules, startOf } from './key-history.js';
import type { Write } from './write.js';
import type { WriteLog } from './write-log.js';

/**
 * Folds the writes on `key` up to the accept time `upTo`, which are the first of its history. They leave the log, and
 * one write that stands for all that took effect becomes the key's base. With `keepTombstones` a delete stays as the
 * base. `rules` are those of the log; they know what the operations read under other keys before any write was folded.
 */
export function foldKey<Op, Value>(
  log: WriteLog<Op, Value>,
  key: string,
  upTo: number,
  keepTombstones: boolean,
  rules: KeyRules<Op, Value>,
): void {
  const history = [...log.storage.history(key)];
  const count = history.findIndex(({ acceptTime }) => acceptTime > upTo);
  const due = count < 0 ? history : history.slice(0, count);
  // A write that is not claimed may yet leave the log, and other replicas may never hear of it.
  const claimed = history.filter(({ origin, acceptTime }) => log.seen.covers(origin, acceptTime));
  const effects = new Effects(claimed, log.rules);
  const effective = due.filter((write) => effects.take(write));
  for (const { origin, acceptTime } of effective) log.baseVector.raise(origin, acceptTime);
  // A write that yields to a folded one would take effect without it.
  for (const write of history.slice(due.length)) if (effects.yields(write)) log.drop(write);

  const valued = effective.filter(({ replaced }) => replaced !== true);
  const { stands, base } = comeTo(log.storage.base(key), valued, rules);
  const [only] = stands;
  const isDue = only !== undefined && due.includes(only);
  const isOwn = stands.length === 1 && isDue && log.rules.machine.standsAlone(only.operation);
  const kept = isOwn ? due.indexOf(only) : -1;
  if (due.length > kept + 1) log.remove(key, kept + 1, due.length - kept - 1);
  if (kept > 0) log.remove(key, 0, kept);
  if (isOwn) log.settle(key, keepTombstones || base !== null);
  else if (stands.length > 1 || isDue) log.setBase(key, base);
}

/**
 * Folds the effective writes onto the base `before`. `stands` has the writes that the value rests on: the last blind
 * one, and all that changed the value since. `base` is the one write that stands for them; null if they leave the key
 * absent.
 */
function comeTo<Op, Value>(
  before: Write<Op> | null,
  effective: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): { readonly stands: readonly Write<Op>[]; readonly base: Write<Op> | null } {
  const { machine } = rules;
  const blind = effective.findLastIndex(({ operation }) => machine.isBlind(operation));
  const first = effective[blind] ?? before;
  const fold = new KeyFold(first === null ? null : startOf(first, rules), rules);
  const changing = effective.slice(blind + 1).filter((write) => fold.take(write));
  const stands = first === null ? changing : [first, ...changing];
  const folded = fold.folded();
  assert(folded?.kind !== 'unknown', 'only what can be told is folded');
  if (folded === null) return { stands, base: null };
  if (stands.length === 1 && machine.standsAlone(folded.last.operation)) return { stands, base: folded.last };
  // These fields speak of one write alone, and the base stands for several.
  const { after: _after, over: _over, overToo: _overToo, ...last } = folded.last;
  return { stands, base: { ...last, operation: machine.total(folded.value, folded.expires) } };
}
