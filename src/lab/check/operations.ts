import { describeOperation, describeRead, describeWrite } from './describe.js';
import { mayBeWritten, nameStamp } from './operation.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';

/**
 * Checks that every observed value comes from a write that a client sent to that key, that no replica refused, and that
 * was sent before the value was read. `Recording` detects ids and stamps that two writes share.
 */
export function checkOperations({ operations, keys, clients }: Recording, findings: Findings): void {
  for (const operation of operations) {
    const { outcome, isStamped } = operation;
    if (outcome === null) {
      findings.violated('operations', () => `no client sent ${describeOperation(operation)}, but a replica holds it`);
    } else if (!mayBeWritten(outcome) && isStamped) {
      findings.violated(
        'operations',
        () => `${describeOperation(operation)} is there, though it was refused (${outcome})`,
      );
    }
  }
  for (const { stampedWrites } of keys.values()) {
    for (const stamped of stampedWrites) {
      if (stamped.operation !== null || stamped.candidates.length > 0 || stamped.change === 'total') continue;
      findings.violated('operations', () => `no client wrote ${describeWrite(stamped)}, but it was shown`);
    }
  }
  for (const { steps } of clients.values()) {
    for (const step of steps) {
      if (step.kind !== 'read' || step.found === null || step.end === null) continue;
      findings.looked('operations');
      const { found, end } = step;
      if (found.operation === null || found.operation.begin <= end) continue;
      findings.violated('operations', () => `${describeRead(step)}: ${nameStamp(found)} was sent only later`);
    }
  }
}
