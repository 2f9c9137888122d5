import { knows } from '../keys/causality.js';
import { type KeyWindow, type WindowedLog, windowFrom } from '../keys/key-window.js';
import { countEarlier, findLast, type History, withoutRange } from '../model/history.js';
import { type AcceptStamp, nameStamp, type Write } from '../model/write.js';
import { SUCCESSORS_MAX } from './later-writes.js';
import { patchKnows, patchKnowsBase } from './patch-knowledge.js';

/**
 * The end of a key's history, if the new writes at or after the accept time `from` can change no conflict before it;
 * else null. So a busy counter, or a document that is being typed, is not replayed whole each time it is judged.
 */
export function tailOf<Op, Value>(
  log: WindowedLog<Op, Value>,
  key: string,
  from: number,
  { hasConflicts }: { readonly hasConflicts: boolean },
): KeyWindow<Op> | null {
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
  if (patches.length > 0 && !knowAll(log, key, patches, withoutRange(history, start), hasConflicts)) return null;
  return windowFrom(log, key, start);
}

function knowAll<Op, Value>(
  { storage, histories, rules }: WindowedLog<Op, Value>,
  key: string,
  patches: readonly Write<Op>[],
  earlier: History<Op>,
  hasConflicts: boolean,
): boolean {
  const index = histories.indexOf(key);
  if (index === null) return false;
  const base = storage.base(key);
  const put = findLast(earlier, ({ operation }) => rules.machine.isBlind(operation), index.lastBlind);

  // The index gives an upper bound for each origin. Only if a patch does not know that is the real write searched for.
  const end = (earlier.at(-1) as Write<Op>).acceptTime;
  const found = new Map<string, Write<Op> | undefined>();
  const knowsUpTo = (patch: Write<Op>, { origin, acceptTime }: AcceptStamp): boolean => {
    if (knows(patch, { origin, acceptTime: Math.min(acceptTime, end) })) return true;
    const name = nameStamp({ origin, acceptTime });
    if (!found.has(name))
      found.set(
        name,
        findLast(earlier, (it) => it.origin === origin, acceptTime),
      );
    const last = found.get(name);
    return last === undefined || knows(patch, last);
  };
  // The patches of a backlog do not record each other. They take no field from each other, but may retract a conflict.
  const all = Array.from(index.latest.entries(), ([origin, acceptTime]) => ({ origin, acceptTime }));
  return patches.every(
    (patch) =>
      (hasConflicts ? all : index.authors.stampsOfOthers(patch.client)).every((stamp) => knowsUpTo(patch, stamp)) &&
      (put === undefined || patchKnows(patch, put, rules)) &&
      (base === null || patchKnowsBase(patch, base, rules.order)),
  );
}
