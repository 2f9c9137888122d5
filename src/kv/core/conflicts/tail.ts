import { knows } from '../keys/causality.js';
import { type KeyWindow, type WindowedLog, windowFrom } from '../keys/key-window.js';
import { countEarlier } from '../model/history.js';
import type { KeyRules } from '../model/key-rules.js';
import { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import { SUCCESSORS_MAX } from './later-writes.js';
import { patchKnows, patchKnowsBase } from './patch-knowledge.js';

/**
 * The end of a key's history, if the new writes at or after the accept time `from` can change no conflict before it;
 * else null. So a busy counter, or a document that is being typed, is not replayed whole each time it is judged.
 */
export function tailOf<Op, Value>(log: WindowedLog<Op, Value>, key: string, from: number): KeyWindow<Op> | null {
  const { isBlind, isPatch, outdatedOf } = log.rules.machine;
  const history = log.storage.view(key);
  let start = countEarlier(history, from);
  const patches = history.slice(start).filter(({ operation }) => isPatch(operation));
  // A patch may replace the fields of an earlier one, within a limit.
  let left = patches.length === 0 ? 0 : SUCCESSORS_MAX;
  while (left > 0 && start > 0) {
    start -= 1;
    if (isPatch((history.at(start) as Write<Op>).operation)) left -= 1;
  }
  const reachesBack = ({ operation }: Write<Op>): boolean => isBlind(operation) || outdatedOf(operation) !== null;
  if (start === 0 || history.slice(start).some(reachesBack)) return null;
  // It may also overwrite any earlier put or patch that its writer had not seen.
  if (
    patches.length > 0 &&
    !knowAll(patches, log.storage.base(key), log.storage.history(key).slice(0, start), log.rules)
  )
    return null;
  return windowFrom(log, key, start);
}

function knowAll<Op, Value>(
  patches: readonly Write<Op>[],
  base: Write<Op> | null,
  earlier: readonly Write<Op>[],
  rules: KeyRules<Op, Value>,
): boolean {
  const latest = new VersionVector();
  latest.raiseTo(earlier);
  const stamps = Array.from(latest.entries(), ([origin, acceptTime]) => ({ origin, acceptTime }));
  const put = earlier.findLast(({ operation }) => rules.machine.isBlind(operation));
  return patches.every(
    (patch) =>
      stamps.every((stamp) => knows(patch, stamp)) &&
      (put === undefined || patchKnows(patch, put, rules)) &&
      (base === null || patchKnowsBase(patch, base, rules.order)),
  );
}
