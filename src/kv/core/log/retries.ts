import { type Refused, refused } from '../../../base/outcome.js';
import { isBatch, partsOf, type Submission } from '../messages/calls.js';
import type { BatchPart, WriteReply } from '../messages/messages.js';
import { stampOf, type Write } from '../model/write.js';
import type { WriteLog } from './write-log.js';

/**
 * Deduplicates a request by its client time; null if it is new. A retry gets the original reply. A different operation
 * is refused, as is a blind one that a later operation of its client has overtaken.
 */
export function answerRetry<Op, Value>(log: WriteLog<Op, Value>, request: Submission<Op>): WriteReply | Refused | null {
  const parts = partsOf(request);
  if (!isBatch(request) && sameOrLater(log, request, request) === null) return null;
  const found = parts.map((part) => sameOrLater(log, request, part));
  const earlier = found.filter((write) => write !== null);
  if (earlier.length === 0) return null;
  const { client, clientTime } = request;
  const same = earlier.filter((write) => write.clientTime === clientTime).sort(log.order);
  const [first] = same;
  if (first === undefined) {
    const message = `client time ${clientTime} is stale: client ${client} already wrote this key at client time ${earlier[0]?.clientTime}`;
    return refused('ERR_CLIENT_TIME', message);
  }
  const isOther = found.some((write, i) => {
    if (write === null) return true;
    return write.clientTime === clientTime && !isSame(log, write, parts[i] as BatchPart<Op>, isBatch(request));
  });
  if (isOther || hasOthers(log, first, parts)) {
    const what = isBatch(request) ? 'another operation' : 'another operation on this key';
    return refused('ERR_CLIENT_TIME', `client ${client} already used client time ${clientTime} for ${what}`);
  }
  return { kind: 'accepted', stamp: stampOf(first) };
}

/** The client's write on the key with this client time, or for a blind operation a later one; else null. */
function sameOrLater<Op, Value>(
  log: WriteLog<Op, Value>,
  { client, clientTime }: Submission<Op>,
  { key, operation }: BatchPart<Op>,
): Write<Op> | null {
  const base = log.storage.base(key);
  const folded = base !== null && base.client === client && base.clientTime >= clientTime ? base : null;
  if (folded?.clientTime === clientTime) return folded;
  const { writes, isPast } = log.histories.copiesOf(key, client, clientTime);
  const [same = null] = writes;
  if (same !== null || !log.rules.machine.isBlind(operation)) return same;
  if (folded !== null || !isPast) return folded;
  return log.storage.history(key).find((write) => write.client === client && write.clientTime > clientTime) ?? null;
}

/** True if `earlier` may be the same operation. Totals and writes without a value keep only the name. */
function isSame<Op, Value>(
  log: WriteLog<Op, Value>,
  earlier: Write<Op>,
  { operation }: BatchPart<Op>,
  isPart: boolean,
): boolean {
  const { isTotal, equal } = log.rules.machine;
  if (earlier.valueDropped === true) return (earlier.part === true) === isPart;
  return isTotal(earlier.operation) || (equal(earlier.operation, operation) && (earlier.part === true) === isPart);
}

/** True if the batch that the write belongs to has keys that are not among `parts`. */
function hasOthers<Op, Value>(
  log: WriteLog<Op, Value>,
  { origin, acceptTime, part }: Write<Op>,
  parts: readonly BatchPart<Op>[],
): boolean {
  if (part !== true) return false;
  const keys = new Set(parts.map(({ key }) => key));
  const run = log.storage.run(origin, acceptTime - 1, acceptTime);
  for (let next = run.next(); next.done !== true; next = run.next()) if (!keys.has(next.value.key)) return true;
  return false;
}
