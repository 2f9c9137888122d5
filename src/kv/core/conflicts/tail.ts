import { countBefore } from '../../../base/maps.js';
import { knows } from '../keys/causality.js';
import { type KeyWindow, type WindowedLog, windowFrom } from '../keys/key-window.js';
import { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import { SUCCESSORS_MAX } from './later-writes.js';

/**
 * The end of a key's history, if the new writes at or after the accept time `from` can change no conflict before it; else null.
 * So a busy counter, or a document that is being typed, is not replayed whole each time it is judged.
 */
export function tailOf<Op, Value>(log: WindowedLog<Op, Value>, key: string, from: number): KeyWindow<Op> | null {
  const { isBlind, isPatch } = log.rules.machine;
  const history = log.storage.history(key);
  let start = countBefore(history.length, (at) => (history[at] as Write<Op>).acceptTime < from);
  const patches = history.slice(start).filter(({ operation }) => isPatch(operation));
  // A patch may replace the fields of an earlier one, within a limit.
  let left = patches.length === 0 ? 0 : SUCCESSORS_MAX;
  while (left > 0 && start > 0) {
    start -= 1;
    if (isPatch((history[start] as Write<Op>).operation)) left -= 1;
  }
  if (start === 0 || history.slice(start).some(({ operation }) => isBlind(operation))) return null;
  // It may also overwrite any earlier patch that its writer had not seen.
  const earlier = new VersionVector();
  if (patches.length > 0) earlier.raiseTo(history.slice(0, start));
  for (const [origin, acceptTime] of earlier.entries())
    if (!patches.every((patch) => knows(patch, { origin, acceptTime }))) return null;
  return windowFrom(log, key, start);
}
