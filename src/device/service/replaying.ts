import { hasField, leavesOf } from '../../base/fields.js';
import type { Write } from '../../kv/core/model/write.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { fieldsIn } from '../../kv/machine/kv-fields.js';
import { ADD_TO_LIST } from '../../kv/machine/kv-fitting.js';
import type { Arrival } from './arrival.js';
import type { Verdict } from './verdict.js';

/* A device's write is stamped when it arrives. If its order matters, it is logged so that the later operations apply after it. */

type Later = readonly Write<KvOperation>[];

/** The operations of others that were made after a write, if they can be applied after it. */
export function laterThan({ state, batch, madeMs, finalPutOn }: Arrival, key: string): Later {
  // A put that follows in this push may overwrite them unseen, and must then make them conflicts.
  const isTimed = batch.saw.isTimed === true && madeMs !== null;
  return isTimed && finalPutOn(key) === undefined ? state.later.after(batch, key) : [];
}

/** Returns the verdict with the operations that were made after its write, or unchanged if they cannot follow it. */
export function inItsPlace(arrival: Arrival, verdict: Verdict): Verdict {
  const { state, now, madeMs, mayRead } = arrival;
  const { key, operation } = verdict;
  const isElement = operation.kind === 'merge' && operation.procedure === ADD_TO_LIST && operation.expects === null;
  const later =
    isElement || kvMachine.isBlind(operation) || operation.kind === 'putIfAbsent' ? laterThan(arrival, key) : [];
  if (later.length === 0) return verdict;

  if (isElement) {
    const before = later.filter(({ operation: it }) => it.kind === 'merge' && it.procedure === ADD_TO_LIST).length;
    return before === 0 || operation.reads ? verdict : { ...verdict, operation: { ...operation, fit: { before } } };
  }

  // A put-if-absent that has arrived first keeps its claim. A patch must stay a write of its own, which can lose a field.
  const isSeed = operation.kind === 'putIfAbsent';
  if (later.some(({ operation: it }) => (isSeed ? it.kind === 'putIfAbsent' : kvMachine.isPatch(it)))) return verdict;
  const replayed = state.later.replay(operation, madeMs ?? 0, later);
  if (replayed === null) return verdict;
  const { value, keepsTtl } = replayed;

  if (!isSeed) {
    const ttl = keepsTtl && operation.kind === 'put' && operation.ttlMs !== undefined && { ttlMs: operation.ttlMs };
    return {
      ...verdict,
      operation: value === undefined ? { kind: 'delete' } : { kind: 'put', value, ...ttl },
      absorbed: later,
      repeats: [],
    };
  }

  // A put could overwrite a value that this server lacks, so the write expects the one that it has.
  const expects = state.find(key, now)?.value;
  const hasPatch = later.some((it) => kvMachine.isPatch(it.operation));
  if (value !== undefined && expects === undefined && !hasPatch)
    return { ...verdict, operation: { ...operation, value } };
  if (value === undefined || expects === undefined || keepsTtl || !mayRead(key)) return verdict;
  const own = fieldsIn(operation.value);
  const hasLost = typeof own === 'object' && !leavesOf(own).every((it) => hasField(fieldsIn(value), it));
  if (hasLost || !state.later.isAbsentWithout(key, later)) return verdict;
  return { ...verdict, operation: { kind: 'merge', procedure: 'first-wins@1', value, expects } };
}
