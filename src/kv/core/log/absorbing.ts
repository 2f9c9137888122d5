import { hasImpliedPredecessor } from '../keys/causality.js';
import { madeOf } from '../keys/overruling.js';
import { mergeWrites, unfold } from '../keys/trail.js';
import type { DeviceKnowledge } from '../messages/messages.js';
import { countUpTo } from '../model/history.js';
import { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, type Write, withCausality } from '../model/write.js';
import type { WriteLog } from './write-log.js';

/* A device's put is logged with the effect of the operations that were made after it (reads/later-operations.ts). */

/** Records the absorbed operations as predecessors of the put, since it loses none of them. */
export function overAbsorbed<Op, Value>(
  log: WriteLog<Op, Value>,
  put: Write<Op>,
  absorbed?: readonly AcceptStamp[],
): Write<Op> {
  if (absorbed === undefined) return put;
  const last = new VersionVector();
  last.raiseTo(absorbed);
  const added = Array.from(last.entries(), ([origin, acceptTime]) => ({ origin, acceptTime }));
  // A predecessor after `over` implies the earlier operations of its origin. An earlier one stands only for itself.
  const kept = (put.overToo ?? []).filter((it) => !last.includes(it) || (put.over && log.order(it, put.over) < 0));
  return withCausality(put, { overToo: [...added, ...kept] });
}

/** Lists the earlier operations that the put has overwritten unseen. An absorbed one implies them, so the log cannot show that. */
export function listBeside<Op, Value>(
  log: WriteLog<Op, Value>,
  put: Write<Op>,
  absorbed: readonly AcceptStamp[],
  { times, isEarlier }: DeviceKnowledge,
): void {
  const { rules, ledger } = log;
  const { machine, order } = rules;
  const { key } = put;
  const saw = times.get(key) ?? 0;
  const view = log.storage.view(key);
  const from = countUpTo(view, saw);
  const logged = view
    .slice(from, countUpTo(view, absorbed.at(-1)?.acceptTime))
    .filter((_, at) => log.histories.takesEffect(key, from + at));
  const all = mergeWrites(logged, unfold(log.baseOrTombstone(key), rules).writes, order);
  for (const it of all.slice(all.findLastIndex(({ operation }) => machine.isBlind(operation)) + 1)) {
    const isUnseen = it.acceptTime > saw && madeOf(it) <= madeOf(put) && it.client !== put.client && !isEarlier(it);
    if (isUnseen && hasImpliedPredecessor(put, it, order) && machine.dismissed(it.operation) === null)
      ledger.overwritten(it, put);
  }
}
