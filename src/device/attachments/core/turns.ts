/** Waiting IDs by rank. The lowest rank goes first, and within a rank the one that has waited longest. */
export class Turns {
  readonly #ranks: Set<string>[] = [];
  readonly #rankOf = new Map<string, number>();

  /** Infinity if none is waiting. */
  get lowest(): number {
    const rank = this.#ranks.findIndex((ids) => ids?.size > 0);
    return rank < 0 ? Number.POSITIVE_INFINITY : rank;
  }

  /** A null rank removes the ID. */
  set(id: string, rank: number | null): void {
    const before = this.#rankOf.get(id) ?? null;
    if (before === rank) return;
    if (before !== null) this.#ranks[before]?.delete(id);
    if (rank === null) return void this.#rankOf.delete(id);
    this.#rankOf.set(id, rank);
    this.#ranks[rank] = (this.#ranks[rank] ?? new Set<string>()).add(id);
  }

  waiting(rank: number): Iterable<string> {
    return this.#ranks[rank] ?? [];
  }

  take(): string | undefined {
    const [id] = this.#ranks[this.lowest] ?? [];
    if (id !== undefined) this.set(id, null);
    return id;
  }
}
