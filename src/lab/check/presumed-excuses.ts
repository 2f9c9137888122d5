import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import { type Excuses, lacksReplacement, leavesTombstone, TOMBSTONES_MAX } from './excuses.js';
import type { ShownValue } from './inexact-values.js';
import { type Claims, covers, type Operation, type Origin, type StampedWrite } from './operation.js';
import type { PossibleStamps } from './possible-stamps.js';
import type { Recording } from './recording.js';
import type { Excuse } from './report.js';

/**
 * The excuses of an incomplete history, whose observer saw neither compactions nor moves. Any write may be late if
 * its replica was retired, absent, or ran under an incarnation that its peers did not know.
 */
export class PresumedExcuses implements Excuses {
  readonly #recording: Recording;
  readonly #stamps: PossibleStamps;
  /** The ids of the replicas that others may not have waited for. */
  readonly #absent = new Set<string>();
  readonly #inexact = new Map<string, boolean>();
  readonly #mayDropTombstones: boolean;

  constructor(recording: Recording, stamps: PossibleStamps) {
    this.#recording = recording;
    this.#stamps = stamps;
    const { origins, lifecycle, keys, header } = recording;
    const known = new Set<string>();
    for (const { replica } of origins.all) (known.has(nameOf(replica)) ? this.#absent : known).add(nameOf(replica));
    for (const { event, replica } of lifecycle)
      if (event === 'retired' || event === 'absent') this.#absent.add(replica);
    const ended = [...keys.values()].filter(({ operations }) => operations.some(leavesTombstone));
    this.#mayDropTombstones = ended.length > (header.tombstonesMax ?? TOMBSTONES_MAX);
  }

  ofMissing(stamped: StampedWrite, seen: Claims, at: number): Excuse | null {
    const isCovered = (it: StampedWrite): boolean => covers(seen, it);
    return presumed(this.#mayArriveLate(stamped) && lacksReplacement(stamped, this.#on(stamped.key), isCovered, at));
  }

  ofValue({ key }: ShownValue): Excuse | null {
    return this.ofDifference(key);
  }

  /** A key with only puts and deletes, only increments, or only set additions has no excuse. */
  ofDifference(key: string): Excuse | null {
    let isInexact = this.#inexact.get(key);
    if (isInexact === undefined) {
      const operations = this.#on(key);
      const isOnly = (kind: Operation['change']): boolean => operations.every(({ change }) => change === kind);
      const commutes = isOnly(null) || isOnly('increment') || isOnly('setAdd');
      isInexact = !commutes && operations.some((operation) => this.mayBeLate(operation));
      this.#inexact.set(key, isInexact);
    }
    return presumed(isInexact);
  }

  /** A late put, too, changes the value that a compacted merge should have read. */
  ofGroup(_shown: ShownValue, keys: ReadonlySet<string>): Excuse | null {
    return presumed([...keys].some((key) => this.#on(key).some((operation) => this.mayBeLate(operation))));
  }

  ofRetry(first: StampedWrite): Excuse | null {
    return presumed(this.#mayArriveLate(first));
  }

  ofOutliving({ operation }: StampedWrite, later: Operation): Excuse | null {
    if (!this.#mayDropTombstones) return null;
    return presumed(operation === null || this.mayBeLate(operation) || this.mayBeLate(later));
  }

  ofShrinking(index: number): Excuse | null {
    return presumed(this.#stamps.mayBeMoved(this.#recording.origins.all[index] as Origin));
  }

  ofUncovered({ origin }: StampedWrite): Excuse | null {
    return presumed(this.#stamps.mayBeMoved(origin));
  }

  /** `PossibleStamps` allows for every stamp that the needed write may have. */
  ofStale(): null {
    return null;
  }

  /** True if the operation may be late under one of its stamps, which the history need not show if it was retried. */
  mayBeLate({ stampedWrites, repeated }: Operation): boolean {
    if (repeated || stampedWrites.length === 0) return this.#absent.size > 0;
    return stampedWrites.some((stamped) => this.#mayArriveLate(stamped));
  }

  #mayArriveLate({ origin }: StampedWrite): boolean {
    return this.#absent.has(nameOf(origin.replica));
  }

  #on(key: string): readonly Operation[] {
    return this.#recording.keys.get(key)?.operations ?? [];
  }
}

function presumed(isPossible: boolean): Excuse | null {
  return isPossible ? 'presumed' : null;
}

function nameOf(replica: string): string {
  return baseIdOf(replica as ReplicaId);
}
