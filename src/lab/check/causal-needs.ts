import { checkCausal } from './causal.js';
import type { Excuses } from './excuses.js';
import { type Client, covers, type Origin, type ReadStep, type StampedWrite, type Step } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import { findRemovals, type Removals, shownBy } from './removals.js';
import { Findings } from './report.js';

/** A read that a causal session would not have been given. */
export interface UncausalRead {
  readonly step: ReadStep;
  readonly needed: StampedWrite;
  /** True if the result is older than `needed`, which is then a write of the same key. */
  readonly isVisible: boolean;
}

/**
 * Finds the reads of these clients that all four guarantees together would have refused. Such a session needs every
 * write that it has made or read, on any key. The caller must have given every client all four.
 */
export function findUncausalReads(
  clients: readonly Client[],
  recording: Recording,
  stamps: PossibleStamps,
  excuses: Excuses,
): readonly UncausalRead[] {
  const removals = findRemovals(recording, stamps, excuses);
  const stale = new Map<Step, StampedWrite | undefined>();
  const findings = new Findings();
  findings.onEvidence = (_check, { step, needed }) => stale.set(step, needed);
  checkCausal(recording, stamps, removals, excuses, findings);

  return clients.flatMap(({ steps }) => {
    const known = new Map<Origin, StampedWrite>();
    const found: UncausalRead[] = [];
    for (const step of steps) {
      if (step.kind === 'read') {
        const needed = stale.get(step) ?? [...known.values()].find((write) => lacks(step, write, excuses));
        if (needed !== undefined) found.push({ step, needed, isVisible: stale.has(step) });
      }
      for (const write of learntBy(step, removals)) {
        if (write.time > (known.get(write.origin)?.time ?? 0)) known.set(write.origin, write);
      }
    }
    return found;
  });
}

function learntBy(step: Step, removals: Removals): readonly StampedWrite[] {
  const writes = step.kind === 'write' ? [step.accepted] : [shownBy(step, removals), ...step.basis];
  return writes.filter((write) => write !== null);
}

function lacks(read: ReadStep, write: StampedWrite, excuses: Excuses): boolean {
  const { seen } = read;
  const stamps = write.operation?.stampedWrites ?? [write];
  // Another session may have read the write, and what it wrote then spreads to every replica.
  const served = { replica: null, end: read.end };
  return seen !== null && stamps.every((it) => !covers(seen, it) && excuses.ofUncovered(it, read, served) === null);
}
