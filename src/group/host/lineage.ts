/*
 * A restore creates a new group, while the members of the old one may still return and form a quorum. Both would then
 * grant the same lock. So the group that was restored last supersedes every group with which it shares an ancestor.
 */

/** The most ancestors that a group remembers. */
const ANCESTORS_MAX = 32;

export interface Lineage {
  readonly id: string;
  /** 0 for a group that was never restored. Each restore raises it. */
  readonly generation: number;
  /** The ids that the group had before its restores and rescues. */
  readonly ancestors: readonly string[];
}

/** The part of a member's identity that holds its lineage. */
type Stored = Pick<Lineage, 'id'> & Partial<Lineage> & { readonly rescuedFrom?: readonly string[] };

export function lineageOf({ id, generation = 0, ancestors = [], rescuedFrom = [] }: Stored): Lineage {
  return { id, generation, ancestors: merged(ancestors, rescuedFrom) };
}

/** True if the group `earlier` must be fenced because `later` exists. */
export function supersedes(later: Lineage, earlier: Lineage): boolean {
  if (later.id === earlier.id || later.generation <= earlier.generation) return false;
  return later.ancestors.some((id) => id === earlier.id || earlier.ancestors.includes(id));
}

/** Joins lists of ancestors. Beyond the limit it keeps the first, which relatives share, and the most recent. */
export function merged(...lists: readonly (readonly string[])[]): readonly string[] {
  const ids = [...new Set(lists.flat())];
  return ids.length <= ANCESTORS_MAX ? ids : [...ids.slice(0, 1), ...ids.slice(1 - ANCESTORS_MAX)];
}
