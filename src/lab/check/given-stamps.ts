import type { Client, Operation, PlaceOrder } from './operation.js';
import { isSetApart, type Place } from './operation.js';
import type { Origins } from './origins.js';
import type { State } from './state.js';

/** The parts of a recording that refer to stamped writes. */
interface Stamped {
  readonly operations: readonly Operation[];
  readonly origins: Origins;
  readonly keys: ReadonlyMap<string, { readonly places: Place[] }>;
  readonly clients: ReadonlyMap<string, Client>;
  readonly states: State[];
  readonly order: PlaceOrder;
}

/**
 * Moves every restamped write back to the stamp that its client received, so that all checks use that one. Earlier
 * releases restamped writes after a retirement, and marked them in their logs as `resubmitted`.
 */
export function restoreGivenStamps(recording: Stamped, resubmitted: ReadonlySet<Place>): void {
  const { operations, origins, keys, clients, states, order } = recording;
  const given = new Map<Place, Place>();
  for (const operation of operations) {
    if (operation.places.length < 2) continue;
    const first = operation.accepted ?? (operation.places.toSorted(order)[0] as Place);
    for (const place of [...operation.places]) {
      if (place.time <= first.time || !(resubmitted.has(place) || isRestamped(operation, place))) continue;
      given.set(place, first);
      first.copies = [...first.copies, place];
      first.expires ??= place.expires;
      const sameTime = origins.placesOf(place.origin).get(place.time);
      for (const list of [operation.places, keys.get(place.key)?.places, sameTime])
        list?.splice(list.indexOf(place), 1);
    }
  }
  if (given.size === 0) return;
  const restored = (place: Place): Place => given.get(place) ?? place;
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
function isRestamped({ accepted, repeated }: Operation, { origin }: Place): boolean {
  return accepted !== null && !repeated && origin !== accepted.origin && !isSetApart(accepted.origin);
}
