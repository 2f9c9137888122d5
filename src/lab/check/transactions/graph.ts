/** A directed graph with consecutively numbered nodes. */
export class Graph {
  readonly #after: number[][] = [];

  node(): number {
    return this.#after.push([]) - 1;
  }

  edge(from: number, to: number): void {
    this.#after[from]?.push(to);
  }

  /** Returns the nodes of a short cycle, in order; null if there is none. */
  cycle(): readonly number[] | null {
    const left = this.#withoutSources();
    const before = new Map<number, number>();
    for (const node of left) for (const next of this.#after[node] ?? []) if (left.has(next)) before.set(next, node);
    // Every remaining node has a predecessor, so walking backwards ends in a cycle.
    let [at] = left;
    if (at === undefined) return null;
    for (const passed = new Set<number>(); !passed.has(at); at = before.get(at) as number) passed.add(at);
    return this.#shortestCycle(at);
  }

  /** The nodes that are in a cycle, or reachable from one. */
  #withoutSources(): Set<number> {
    const counts = new Uint32Array(this.#after.length);
    for (const nexts of this.#after) for (const next of nexts) counts[next] = (counts[next] ?? 0) + 1;
    const left = new Set(counts.keys());
    const free = [...left].filter((node) => counts[node] === 0);
    for (let node = free.pop(); node !== undefined; node = free.pop()) {
      left.delete(node);
      for (const next of this.#after[node] ?? []) {
        counts[next] = (counts[next] ?? 0) - 1;
        if (counts[next] === 0) free.push(next);
      }
    }
    return left;
  }

  /** The shortest path from a node of a cycle to itself. */
  #shortestCycle(start: number): readonly number[] {
    const from = new Map<number, number>();
    const waiting = [start];
    for (const node of waiting) {
      for (const next of this.#after[node] ?? []) {
        if (from.has(next)) continue;
        from.set(next, node);
        waiting.push(next);
      }
      if (from.has(start)) break;
    }
    const way = [start];
    for (let at = from.get(start); at !== undefined && at !== start; at = from.get(at)) way.unshift(at);
    return way;
  }
}
