import { describeOperation, describePlace } from './describe.js';
import { areOneBatch, isSetApart, namePlace, type Place } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';
import { describeState } from './state.js';

/**
 * Checks that each write has a higher stamp than everything that its client had read or written before (invariant 4),
 * and that logs are in stamp order.
 */
export function checkOrder({ operations, states, order }: Recording, stamps: PossibleStamps, findings: Findings): void {
  for (const operation of operations) {
    const { after, places } = operation;
    if (after === null) continue;
    for (const place of places) {
      // A write that was moved may have been shifted back.
      if (place !== operation.accepted && isSetApart(place.origin)) continue;
      findings.looked('order');
      if (order(after, place) < 0 || stamps.mayBeCorrected(after, place)) continue;
      findings.violated('order', () => {
        return `${describeOperation(operation)} is not ordered after a write that its client knew: ${describePlace(after)}`;
      });
    }
  }
  for (const state of states) {
    findings.looked('order', state.log.length);
    for (let i = 1; i < state.log.length; i++) {
      const [before, place] = [state.log[i - 1] as Place, state.log[i] as Place];
      if (order(before, place) < 0 || areParts(before, place)) continue;
      findings.violated('order', () => `${describeState(state)} has ${namePlace(before)} before ${namePlace(place)}`);
    }
  }
}

/** True if both are parts of one batch, under one stamp. */
function areParts(a: Place, b: Place): boolean {
  if (a.operation === null || b.operation === null || a.key === b.key) return false;
  return a.time === b.time && a.origin === b.origin && areOneBatch(a.operation, b.operation);
}
