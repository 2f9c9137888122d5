import { describeOperation, describeRead } from './describe.js';
import { momentOf } from './expiry.js';
import type { StampedWrite } from './operation.js';
import { areOneBatch, type Client, nameOperation, type Operation, type ReadStep } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';

/**
 * Checks that batches are atomic. If a multi-key read shows a part of a batch under one key, it shows nothing that is
 * ordered before the batch under the batch's other keys. "Before the batch" means before every stamp that any of its
 * parts may have. Parts that read their key are not checked, since such a part leaves no trace if it has no effect.
 */
export function checkAtomicity({ clients, operations }: Recording, stamps: PossibleStamps, findings: Findings): void {
  const batches = batchesOf(operations);
  if (batches.size === 0) return;
  for (const client of clients.values()) {
    for (const reads of readsTogether(client)) {
      for (const read of reads) {
        const shown = read.found?.operation ?? null;
        if (shown?.isPart !== true) continue;
        const batch = batches.get(nameOperation(shown)) ?? [];
        for (const other of reads) {
          const part = batch.find(({ key }) => key === other.key);
          if (other === read || part === undefined || part.change !== null) continue;
          findings.looked('atomicity');
          if (!isBefore(other, part, batch, stamps)) continue;
          findings.violated('atomicity', () => {
            return `${describeRead(read)}, and beside it ${describeRead(other)}, without the ${describeOperation(part)}`;
          });
        }
      }
    }
  }
}

/** True if the read shows a write that is ordered before the batch, whichever stamp the batch has. */
function isBefore(read: ReadStep, part: Operation, batch: readonly Operation[], stamps: PossibleStamps): boolean {
  const { found } = read;
  if (found !== null) return !isOvertaking(found, part) && stamps.isBeforeAll(found, batch);
  return part.value !== null && part.accepted !== null && !stamps.mayBeGone(part, momentOf(read));
}

/**
 * True if the write is a later one of the part's client on the key. A retry of the part yields to it, wherever it is
 * ordered.
 */
function isOvertaking({ operation, candidates }: StampedWrite, part: Operation): boolean {
  const isLater = (other: Operation): boolean => other.client === part.client && other.clientTime > part.clientTime;
  return operation === null ? candidates.some(isLater) : isLater(operation);
}

function batchesOf(operations: readonly Operation[]): ReadonlyMap<string, readonly Operation[]> {
  const batches = new Map<string, Operation[]>();
  for (const operation of operations) {
    if (!operation.isPart) continue;
    const parts = batches.get(nameOperation(operation));
    if (parts === undefined) batches.set(nameOperation(operation), [operation]);
    else if (areOneBatch(parts[0] as Operation, operation)) parts.push(operation);
  }
  return batches;
}

/** Groups the client's reads into multi-key reads. */
function readsTogether({ steps }: Client): readonly (readonly ReadStep[])[] {
  const all: ReadStep[][] = [];
  let last: number | null = null;
  for (const step of steps) {
    const together = step.kind === 'read' ? step.together : null;
    if (step.kind === 'read' && together !== null) {
      if (together === last) all.at(-1)?.push(step);
      else all.push([step]);
    }
    last = together;
  }
  return all;
}
