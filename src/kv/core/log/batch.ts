import { RunMerge } from '../model/run-merge.js';
import type { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, hasSameStamp, type StampOrder, type Write } from '../model/write.js';
import type { ReplicaStorage } from '../ports/storage.js';

export interface BatchLimits {
  readonly writesMax: number;
  readonly bytesMax: number;
}

/** The limits of a batch, regardless of the request. */
const BATCH_WRITES_MAX = 16_384;
const BATCH_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Returns the next writes that `seen` covers and `base` does not, in stamp order, and at least one if any remain. The
 * cost is proportional to the missing writes. Writes with one stamp stay together: a vector covers all or none.
 */
export function buildBatch<Op>(
  storage: Pick<ReplicaStorage<Op>, 'run'>,
  seen: VersionVector,
  base: VersionVector,
  limits: BatchLimits,
  order: StampOrder,
  bytesOf: (write: Write<Op>) => number,
): { readonly writes: readonly Write<Op>[]; readonly more: boolean } {
  const merge = new RunMerge<Op>(order);
  for (const [origin, time] of seen.entries()) {
    const known = base.get(origin);
    if (known < time) merge.add(storage.run(origin, known, time));
  }
  const writesMax = Math.min(limits.writesMax, BATCH_WRITES_MAX);
  const bytesMax = Math.min(limits.bytesMax, BATCH_BYTES_MAX);
  const writes: Write<Op>[] = [];
  let bytes = 0;
  for (;;) {
    const next = merge.peek();
    if (next === undefined) return { writes, more: false };
    bytes += bytesOf(next);
    const last = writes.at(-1);
    const isFull = writes.length >= writesMax || bytes > bytesMax;
    if (last !== undefined && isFull && !hasSameStamp(last, next)) return { writes, more: true };
    writes.push(next);
    merge.advance();
  }
}

/** The first `writesMax` of the sorted writes, plus any that share the stamp of the last. */
export function firstWhole<W extends AcceptStamp>(writes: readonly W[], writesMax: number): readonly W[] {
  let end = Math.min(writesMax, writes.length);
  while (end > 0 && end < writes.length && hasSameStamp(writes[end - 1] as W, writes[end] as W)) end += 1;
  return writes.slice(0, end);
}
