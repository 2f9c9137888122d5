import { hashText } from '../../../base/hash.js';
import { type Origin, originOf, quarantineIdOf, replicaIdOf } from '../../../base/ids.js';
import type { Gap } from '../messages/gap.js';
import { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp } from '../model/write.js';
import type { AbandonedPages } from './abandoned-pages.js';

/*
 * A peer omits a write that a later one has replaced, and sends the later one in its turn. If the transfer stops in
 * between for good, the writes that did arrive must still be claimed, or they would never replicate. Such a claim has a
 * gap: it may cover a write that is here neither itself nor through its replacement (invariant 1).
 */

/**
 * The name under which a session depends on a write that it read within a gap. Unlike the origin itself, it does not
 * stand for the writes that may be missing there.
 */
export function salvagedOf(origin: Origin): Origin {
  return originOf(quarantineIdOf(replicaIdOf(origin)), hashText(`salvaged ${origin}`) || 1);
}

/** The gap for writes that a restricted peer has, and may not pass on. It awaits a write that does not exist. */
export function withheldGap(origin: Origin, after: number, upTo: number): Gap {
  return { origin, after, upTo, awaited: new VersionVector([[salvagedOf(origin), 1]]) };
}

export function isWithheld({ origin, awaited }: Gap): boolean {
  return awaited.has(salvagedOf(origin));
}

/** Returns the vector up to the gaps. Its holder has every write that it covers, or its replacement. */
export function beforeGaps(seen: VersionVector, gaps: readonly Gap[]): VersionVector {
  const whole = seen.clone();
  for (const { origin, after } of gaps) whole.lower(origin, after);
  return whole;
}

type Abandoned = Pick<AbandonedPages<never>, 'vector' | 'has' | 'ranges'>;

/** The ranges in which this replica may lack writes that it claims. Each origin has at most one. */
export class Gaps {
  readonly #gaps = new Map<Origin, Gap>();
  readonly #abandoned: Abandoned | null;

  /** Sessions depend on the `abandoned` writes under their salvaged names too. */
  constructor(stored: readonly Gap[] = [], abandoned: Abandoned | null = null) {
    this.#abandoned = abandoned;
    for (const gap of stored) this.add(gap);
  }

  get all(): readonly Gap[] {
    return [...this.#gaps.values()];
  }

  get isEmpty(): boolean {
    return this.#gaps.size === 0;
  }

  /** False if no write has a salvaged name. */
  get renames(): boolean {
    return !this.isEmpty || (this.#abandoned?.vector.size ?? 0) > 0;
  }

  /** The ranges of the writes that have salvaged names. */
  get renamed(): readonly Gap[] {
    return [...this.all, ...(this.#abandoned?.ranges ?? [])];
  }

  has({ origin, acceptTime }: AcceptStamp): boolean {
    const gap = this.#gaps.get(origin);
    return gap !== undefined && gap.after < acceptTime && acceptTime <= gap.upTo;
  }

  add(gap: Gap): void {
    const { origin, after, upTo, awaited } = this.#gaps.get(gap.origin) ?? gap;
    const range = { after: Math.min(after, gap.after), upTo: Math.max(upTo, gap.upTo) };
    this.#gaps.set(origin, { origin, ...range, awaited: awaited.join(gap.awaited) });
  }

  /** Takes over the gaps of a peer whose vector `theirs` is about to be claimed, and closes those that the claim fills. */
  claiming(seen: VersionVector, theirs: VersionVector, gaps: readonly Gap[], renamed: VersionVector): boolean {
    let isChanged = false;
    for (const gap of gaps) {
      const after = Math.max(gap.after, seen.get(gap.origin));
      const upTo = Math.min(gap.upTo, theirs.get(gap.origin));
      if (after >= upTo) continue;
      this.add({ ...gap, after, upTo });
      isChanged = true;
    }

    // No vector covers a stamp again that was corrected or renamed, so a gap that awaited it would stay open for ever.
    const claimed = seen.join(theirs).join(renamed);
    // A claimed write is here, or a later one that replaces it. So gaps that await only each other's writes are all filled.
    const open = new Set(this.all.filter(({ awaited }) => !claimed.dominates(awaited)));
    for (const { origin, after } of open) {
      for (const gap of this.#gaps.values()) if (gap.awaited.get(origin) > after) open.add(gap);
    }
    for (const gap of this.all) if (!open.has(gap)) isChanged = this.#gaps.delete(gap.origin);
    return isChanged;
  }

  /** Removes from these gaps the part that `whole` covers. True if one has changed. */
  fill(gaps: readonly Gap[], whole: VersionVector): boolean {
    const filled = gaps.filter(({ origin, after }) => whole.get(origin) > after);
    for (const gap of filled) {
      if (whole.covers(gap.origin, gap.upTo)) this.#gaps.delete(gap.origin);
      else this.#gaps.set(gap.origin, { ...gap, after: whole.get(gap.origin) });
    }
    return filled.length > 0;
  }

  /** Moves the part of a gap after the accept time `from` to the origin of a renamed branch. */
  rename(origin: Origin, from: number, branch: Origin): void {
    const gap = this.#gaps.get(origin);
    if (gap === undefined || gap.upTo <= from) return;
    this.#gaps.delete(origin);
    if (gap.after < from) this.add({ ...gap, upTo: from });
    this.add({ ...gap, origin: branch, after: Math.max(gap.after, from) });
  }

  /** The needs that fall into gaps; null if there are none. */
  within(needs: VersionVector): VersionVector | null {
    const within = [...needs.entries()].filter(([origin, acceptTime]) => this.has({ origin, acceptTime }));
    return within.length === 0 ? null : new VersionVector(within);
  }

  /** The writes that a value depends on, with those in gaps under their salvaged names. */
  basisOf(stamp: AcceptStamp, basis: VersionVector | null): VersionVector | null {
    if (!this.renames) return basis;
    const all = basis ?? new VersionVector([[stamp.origin, stamp.acceptTime]]);
    const entries = [...all.entries(), [stamp.origin, stamp.acceptTime] as const];
    const isRenamed = (it: AcceptStamp): boolean => this.has(it) || this.#abandoned?.has(it) === true;
    return entries.some(([origin, acceptTime]) => isRenamed({ origin, acceptTime })) ? this.#renamed(entries) : basis;
  }

  /** Returns the vector with its writes in gaps under their salvaged names. */
  salvaged(vector: VersionVector): VersionVector {
    return this.renames ? this.#renamed(vector.entries()) : vector;
  }

  #renamed(entries: Iterable<readonly [Origin, number]>): VersionVector {
    const renamed = new VersionVector();
    for (const [origin, acceptTime] of entries) {
      // Pages arrive in key order, so a later write does not imply an earlier one. The replica must have received as much.
      if (this.#abandoned?.has({ origin, acceptTime }) === true)
        renamed.raise(salvagedOf(origin), this.#abandoned.vector.get(origin));
      else renamed.raise(this.has({ origin, acceptTime }) ? salvagedOf(origin) : origin, acceptTime);
    }
    return renamed;
  }
}
