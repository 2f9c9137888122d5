import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import { type Claims, covers, type Operation, type StampedWrite } from './operation.js';
import type { Recording } from './recording.js';

/** The number of tombstones that a replica keeps, unless the header says otherwise. */
const TOMBSTONES_MAX = 100_000;

/**
 * Determines which writes may have arrived after later ones were compacted. That needs a replica that its peers did not
 * wait for, because it was retired, absent, or ran under an incarnation that they did not know.
 */
export class LateWrites {
  readonly #recording: Recording;
  /** The ids of the replicas that others may not have waited for. */
  readonly #absent = new Set<string>();
  readonly #inexact = new Map<string, boolean>();
  readonly #mayDropTombstones: boolean;

  constructor(recording: Recording) {
    this.#recording = recording;
    const { origins, lifecycle, keys, header } = recording;
    const known = new Set<string>();
    for (const { replica } of origins.all) (known.has(nameOf(replica)) ? this.#absent : known).add(nameOf(replica));
    for (const { event, replica } of lifecycle)
      if (event === 'retired' || event === 'absent') this.#absent.add(replica);
    const ends = ({ value, ttl }: Operation): boolean => value === null || ttl !== null;
    const ended = [...keys.values()].filter(({ operations }) => operations.some(ends));
    this.#mayDropTombstones = ended.length > (header.tombstonesMax ?? TOMBSTONES_MAX);
  }

  /** True if the operation may be late under one of its stamps, which the history need not show if it was retried. */
  mayBeLate({ stampedWrites, repeated }: Operation): boolean {
    if (repeated || stampedWrites.length === 0) return this.#absent.size > 0;
    return stampedWrites.some((stamped) => this.mayArriveLate(stamped));
  }

  /** True if other replicas may not have waited for the origin of this stamp. */
  mayArriveLate({ origin }: StampedWrite): boolean {
    return this.#absent.has(nameOf(origin.replica));
  }

  /**
   * True if a replica with the vector `seen` may lack the write at the time `at`. The write's origin may have pruned it,
   * and the replica may have stopped waiting for the replacement, and claimed an interrupted transfer.
   */
  mayBeSkipped(stamped: StampedWrite, seen: Claims, at: number): boolean {
    const { operation } = stamped;
    if (operation?.change !== null || !this.mayArriveLate(stamped)) return false;
    const isReplacement = ({ client, clientTime, change, begin }: Operation): boolean =>
      client === operation.client && clientTime > operation.clientTime && change === null && begin <= at;
    const replacements = (this.#recording.keys.get(stamped.key)?.operations ?? []).filter(isReplacement);
    const stamps = replacements.flatMap(({ stampedWrites }) => stampedWrites);
    return stamps.length > 0 && !stamps.some((it) => covers(seen, it));
  }

  /**
   * True if the value of the key may differ from the replay of its writes. That is never so for a key with only puts and
   * deletes, only increments, or only set additions.
   */
  mayBeInexact(key: string): boolean {
    let isInexact = this.#inexact.get(key);
    if (isInexact === undefined) {
      const operations = this.#recording.keys.get(key)?.operations ?? [];
      const isOnly = (kind: Operation['change']): boolean => operations.every(({ change }) => change === kind);
      const commutes = isOnly(null) || isOnly('increment') || isOnly('setAdd');
      isInexact = !commutes && operations.some((operation) => this.mayBeLate(operation));
      this.#inexact.set(key, isInexact);
    }
    return isInexact;
  }

  /**
   * True if the write may be visible although a later one removed it, because that tombstone was dropped before the
   * write arrived.
   */
  mayOutlive({ operation }: StampedWrite, later: Operation): boolean {
    if (!this.#mayDropTombstones) return false;
    return operation === null || this.mayBeLate(operation) || this.mayBeLate(later);
  }
}

function nameOf(replica: string): string {
  return baseIdOf(replica as ReplicaId);
}
