import type { Client, Operation, WriteOrder } from './operation.js';
import { isSetApart, type StampedWrite } from './operation.js';
import type { Origins } from './origins.js';
import type { State } from './state.js';

/** The parts of a recording that refer to stamped writes. */
interface Stamped {
  readonly operations: readonly Operation[];
  readonly origins: Origins;
  readonly keys: ReadonlyMap<string, { readonly stampedWrites: StampedWrite[] }>;
  readonly clients: ReadonlyMap<string, Client>;
  readonly states: State[];
  readonly order: WriteOrder;
}

/**
 * Moves every restamped write back to the stamp that its client received, so that all checks use that one. Earlier
 * releases restamped writes after a retirement, and marked them in their logs as `resubmitted`.
 */
export function restoreGivenStamps(recording: Stamped, resubmitted: ReadonlySet<StampedWrite>): void {
  const { operations, origins, keys, clients, states, order } = recording;
  const given = new Map<StampedWrite, StampedWrite>();
  for (const operation of operations) {
    if (operation.stampedWrites.length < 2) continue;
    const first = operation.accepted ?? (operation.stampedWrites.toSorted(order)[0] as StampedWrite);
    for (const stamped of [...operation.stampedWrites]) {
      if (stamped.time <= first.time || !(resubmitted.has(stamped) || isRestamped(operation, stamped))) continue;
      given.set(stamped, first);
      first.copies = [...first.copies, stamped];
      first.expires ??= stamped.expires;
      const sameTime = origins.writesOf(stamped.origin).get(stamped.time);
      for (const list of [operation.stampedWrites, keys.get(stamped.key)?.stampedWrites, sameTime])
        list?.splice(list.indexOf(stamped), 1);
    }
  }
  if (given.size === 0) return;
  const restored = (stamped: StampedWrite): StampedWrite => given.get(stamped) ?? stamped;
  for (const operation of operations) operation.after &&= restored(operation.after);
  for (const { steps } of clients.values()) {
    for (const [i, step] of steps.entries()) {
      if (step.kind === 'read' && step.found !== null) steps[i] = { ...step, found: restored(step.found) };
    }
  }
  for (const [i, state] of states.entries()) {
    const log = state.log.some((it) => given.has(it)) ? [...new Set(state.log.map(restored))].sort(order) : state.log;
    states[i] = { ...state, log, names: new Set([...state.names].map(restored)), store: state.store.map(restored) };
  }
}

/** True if the client sent the operation to one replica only, and another origin has given it this stamp. */
function isRestamped({ accepted, repeated }: Operation, { origin }: StampedWrite): boolean {
  return accepted !== null && !repeated && origin !== accepted.origin && !isSetApart(accepted.origin);
}
