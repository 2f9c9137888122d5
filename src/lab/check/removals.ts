import { countBefore } from '../../base/maps.js';
import type { Excuses } from './excuses.js';
import { momentOf } from './expiry.js';
import { type Client, covers, type ReadStep, type StampedWrite } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';

/** The delete, or the put of an expired value, that a read of an absent key has shown. */
export interface Removal {
  /** Every stamp that it may have. */
  readonly possible: readonly StampedWrite[];
  /** The first of those in total order. */
  readonly earliest: StampedWrite;
}

export type Removals = ReadonlyMap<ReadStep, Removal>;

/** The write that the read has certainly shown; null if there is none, or the history allows several. */
export function shownBy(read: ReadStep, removals: Removals): StampedWrite | null {
  const removal = removals.get(read);
  return read.found ?? (removal?.possible.length === 1 ? removal.earliest : null);
}

/**
 * Explains the reads of absent keys, without relying on what a replica reported about them. If the replica is known to
 * have had a put or delete of the key, the read shows a removal at or after that write. Otherwise the key may never have
 * been written there, and the read shows nothing.
 */
export function findRemovals(recording: Recording, stamps: PossibleStamps, excuses: Excuses): Removals {
  const removals = new Map<ReadStep, Removal>();
  const isFirm = ({ operation }: StampedWrite): boolean => operation?.change === null && stamps.isSure(operation);
  const firm = new Map<string, readonly StampedWrite[]>();

  /** The last put or delete that the replica claimed. */
  const claimedAt = (read: ReadStep): StampedWrite | undefined => {
    const { key, seen } = read;
    if (seen === null) return undefined;
    const writes = firm.get(key) ?? recording.keys.get(key)?.stampedWrites.filter(isFirm).sort(stamps.order) ?? [];
    firm.set(key, writes);
    const latest = seen.reduce((highest, time) => Math.max(highest, time), 0);
    for (let at = countBefore(writes.length, (i) => (writes[i] as StampedWrite).time <= latest) - 1; at >= 0; at--) {
      const write = writes[at] as StampedWrite;
      if (covers(seen, write)) return excuses.ofMissing(write, seen, momentOf(read).by) === null ? write : undefined;
    }
    return undefined;
  };

  const explain = ({ steps, guarantees }: Client): void => {
    /** By key, the write that the session read last. With monotonic-reads, the next replica has it too. */
    const known = new Map<string, StampedWrite>();
    for (const read of steps) {
      if (read.kind !== 'read') continue;
      if (read.found !== null) {
        if (guarantees.has('monotonic-reads')) known.set(read.key, read.found);
        continue;
      }
      const last = known.get(read.key);
      const isHeld = read.seen === null && last !== undefined && isFirm(last) && excuses.ofStale([last], read) === null;
      const oldest = (isHeld ? last : claimedAt(read))?.operation;
      const operations = (oldest && stamps.removalsOf(oldest, momentOf(read))) ?? [];
      const possible = operations.flatMap(({ stampedWrites }) => stampedWrites).sort(stamps.order);
      const [earliest] = possible;
      if (earliest !== undefined && possible.every(isFirm)) removals.set(read, { possible, earliest });
    }
  };

  for (const client of recording.clients.values()) if (client.guarantees.size > 0) explain(client);
  return removals;
}
