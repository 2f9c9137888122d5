import type { CompactionEvent, GapEvent, LossEvent, MoveEvent } from './history.js';
import { type Claims, covers, type Position, type Served } from './operation.js';
import type { Origins } from './origins.js';

export interface Compaction extends Pick<CompactionEvent, 'at' | 'base' | 'stable'> {
  readonly seen: Claims;
}

/** A disk was lost, or its replica's peers stopped waiting for it. `kept` are the vectors of the remaining disks. */
export interface Loss extends Pick<LossEvent, 'at' | 'replica' | 'incarnation' | 'cause'> {
  readonly kept: readonly Claims[];
}

/** The writes of an origin, on any of its branches, after an accept time. */
interface Range {
  readonly at: number;
  readonly replica: string;
  readonly incarnation: number;
  readonly after: number;
  readonly upTo: number;
}

/** The events of a history that may excuse a violation, and the writes that each of them touched. */
export class Incidents {
  readonly compactions: Compaction[] = [];
  readonly losses: Loss[] = [];
  readonly #origins: Origins;
  readonly #gaps: Range[] = [];
  readonly #unclaimed: (Range & { readonly shownAt: string })[] = [];
  readonly #moves: Range[] = [];

  constructor(origins: Origins) {
    this.#origins = origins;
  }

  take(event: CompactionEvent | GapEvent | MoveEvent | LossEvent): void {
    const origins = this.#origins;
    if (event.type === 'compaction') {
      const { at, base, stable, seen } = event;
      this.compactions.push({ at, base, stable, seen: origins.claims(seen) });
    } else if (event.type === 'loss') {
      this.losses.push({ ...event, kept: event.kept.map((it) => origins.claims(it)) });
    } else {
      const { replica, incarnation } = origins.issuerOf(event.upTo);
      const range = { at: event.at, replica, incarnation, after: event.after, upTo: event.upTo[0] };
      if (event.type === 'move') this.#moves.push(range);
      else if (event.unclaimed) this.#unclaimed.push({ ...range, shownAt: event.replica });
      else this.#gaps.push(range);
    }
  }

  get hasMoves(): boolean {
    return this.#moves.length > 0;
  }

  /** True if a replica claimed the write by the time `at`, after an interrupted transfer. */
  isInGap(position: Position, at: number): boolean {
    return this.#gaps.some((gap) => gap.at <= at && includes(gap, position));
  }

  /** True if the write is in the pages of a lost sender, which the replica shows without a claim by then. */
  isUnclaimed(position: Position, { replica, end }: Served): boolean {
    return this.#unclaimed.some(
      (it) => (replica ?? it.shownAt) === it.shownAt && it.at <= (end ?? it.at) && includes(it, position),
    );
  }

  /** True if the write's replica withdrew this stamp. */
  isMoved(position: Position): boolean {
    // The origin ends with the move, so later stamps on a disk that was lost are void too.
    return this.#moves.some((move) => includes({ ...move, upTo: Number.POSITIVE_INFINITY }, position));
  }

  /** True if a disk was lost at or after `since`, and no other disk is known to have had any of these stamps then. */
  wasOnlyOnLostDisk(stamps: readonly Position[], since: number): boolean {
    return this.losses.some(
      (loss) => loss.cause === 'lost' && loss.at >= since && !stamps.some((it) => isKept(loss, it)),
    );
  }
}

export function isKept({ kept }: Loss, position: Position): boolean {
  return kept.some((seen) => covers(seen, position));
}

function includes({ replica, incarnation, after, upTo }: Range, { origin, time }: Position): boolean {
  return origin.replica === replica && origin.incarnation === incarnation && after < time && time <= upTo;
}
