import { compareIds } from '../../src/base/ids.js';

/** One round of a sweep: each replica pulls from the given neighbours, all at the same time. */
export type Round = ReadonlyMap<string, readonly string[]>;

/** A change of many links between replicas. */
export type Layout =
  /** Cuts the links between the sides, and restores those that an earlier partition cut. Unnamed replicas form a side. */
  | { readonly kind: 'partition'; readonly sides: readonly (readonly string[])[] }
  /** Among these replicas, links only those that are adjacent in the list. */
  | { readonly kind: 'chain'; readonly ids: readonly string[] }
  | { readonly kind: 'heal' };

/** Returns the replicas that a layout names. */
export function namedIn(layout: Layout): readonly string[] {
  return layout.kind === 'partition' ? layout.sides.flat() : layout.kind === 'chain' ? layout.ids : [];
}

/** Explains why a layout cannot do what it is for; null if it can. */
export function whyIdle(layout: Layout, replicas: readonly string[]): string | null {
  if (layout.kind === 'heal') return null;
  if (layout.kind === 'chain') return new Set(layout.ids).size > 1 ? null : 'the chain has only one replica';
  const separates = replicas.some((a) => replicas.some((b) => !shareSide(layout.sides, a, b)));
  return separates ? null : 'the partition separates nothing: put | between its sides, as in "partition a | b"';
}

function shareSide(sides: readonly (readonly string[])[], a: string, b: string): boolean {
  const named = sides.filter((side) => side.includes(a) || side.includes(b));
  return named.length === 0 || named.some((side) => side.includes(a) && side.includes(b));
}

/** Tracks which replicas and clients are linked. Links are symmetric. */
export class Topology {
  readonly #neighbours = new Map<string, Set<string>>();
  /** The links that the current partition has cut, and that no command has changed since. */
  #cut: Topology | null = null;

  link(a: string, b: string): void {
    this.#cut?.unlink(a, b);
    this.#of(a).add(b);
    this.#of(b).add(a);
  }

  unlink(a: string, b: string): void {
    this.#cut?.unlink(a, b);
    this.#neighbours.get(a)?.delete(b);
    this.#neighbours.get(b)?.delete(a);
  }

  linked(a: string, b: string): boolean {
    return this.#neighbours.get(a)?.has(b) ?? false;
  }

  /** Returns the neighbours, sorted by id. */
  neighbours(id: string): readonly string[] {
    return [...(this.#neighbours.get(id) ?? [])].sort(compareIds);
  }

  /** Forgets an id and all its links. */
  remove(id: string): void {
    this.#cut?.remove(id);
    for (const neighbour of this.#neighbours.get(id) ?? []) this.#neighbours.get(neighbour)?.delete(id);
    this.#neighbours.delete(id);
  }

  /** Applies a layout to the links among `replicas`. Returns the pairs whose link has changed. */
  arrange(layout: Layout, replicas: readonly string[]): readonly (readonly [string, string])[] {
    const cut = new Topology();
    const changed: (readonly [string, string])[] = [];
    for (const [i, a] of replicas.entries()) {
      for (const b of replicas.slice(i + 1)) {
        let isLinked = true;
        if (layout.kind === 'chain') {
          const { ids } = layout;
          if (!ids.includes(a) || !ids.includes(b)) continue;
          isLinked = ids.some((id, at) => id === a && (ids[at - 1] === b || ids[at + 1] === b));
        } else if (layout.kind === 'partition') {
          if (!this.linked(a, b) && this.#cut?.linked(a, b) !== true) continue;
          isLinked = shareSide(layout.sides, a, b);
          if (!isLinked) cut.link(a, b);
        }
        if (isLinked !== this.linked(a, b)) changed.push([a, b]);
        if (isLinked) this.link(a, b);
        else this.unlink(a, b);
      }
    }
    if (layout.kind === 'partition') this.#cut = cut;
    return changed;
  }

  /** Returns the connected components of the network restricted to `ids`. */
  parts(ids: readonly string[]): readonly Topology[] {
    const among = new Set(ids);
    const left = new Set(ids);
    const parts: Topology[] = [];
    for (const id of ids) {
      if (!left.has(id)) continue;
      const part = new Topology();
      const found = [id];
      part.#of(id);
      left.delete(id);
      for (let next = found.pop(); next !== undefined; next = found.pop()) {
        for (const neighbour of this.neighbours(next)) {
          if (!among.has(neighbour)) continue;
          part.link(next, neighbour);
          if (left.delete(neighbour)) found.push(neighbour);
        }
      }
      parts.push(part);
    }
    return parts;
  }

  get ids(): readonly string[] {
    return [...this.#neighbours.keys()].sort(compareIds);
  }

  /**
   * Returns rounds after which every replica of a connected topology has every write that any of them had. Writes
   * travel up a spanning tree to the root and back down. This takes twice the tree's depth in rounds, and at most two
   * pull requests per replica, whatever the topology. The root is the middle of a longest path, so a chain of 50 takes
   * 50 rounds.
   */
  sweep(): readonly Round[] {
    const [first] = this.ids;
    if (first === undefined) return [];
    const { levels, parents } = this.#tree(this.#middle(first));
    const deeper = levels.slice(1);
    const up = deeper.toReversed().map((level) => {
      const round = new Map<string, string[]>();
      for (const child of level) {
        const parent = parents.get(child) as string;
        round.set(parent, [...(round.get(parent) ?? []), child]);
      }
      return round;
    });
    const down = deeper.map((level) => new Map(level.map((child) => [child, [parents.get(child) as string]])));
    return [...up, ...down];
  }

  /** Returns the middle of the path from a replica farthest from `start` to one farthest from that. */
  #middle(start: string): string {
    const from = this.#tree(start).farthest;
    const { parents, farthest } = this.#tree(from);
    const path: string[] = [];
    for (let at: string | undefined = farthest; at !== undefined; at = parents.get(at)) path.push(at);
    return path[path.length >> 1] ?? start;
  }

  /** Returns the breadth-first tree from `root`. */
  #tree(root: string): { levels: string[][]; parents: Map<string, string>; farthest: string } {
    const parents = new Map<string, string>();
    const levels = [[root]];
    for (let level = levels[0] as string[]; level.length > 0; level = levels.at(-1) as string[]) {
      const next: string[] = [];
      for (const id of level) {
        for (const neighbour of this.neighbours(id)) {
          if (neighbour === root || parents.has(neighbour)) continue;
          parents.set(neighbour, id);
          next.push(neighbour);
        }
      }
      levels.push(next);
    }
    levels.pop();
    return { levels, parents, farthest: levels.at(-1)?.[0] ?? root };
  }

  #of(id: string): Set<string> {
    let neighbours = this.#neighbours.get(id);
    if (neighbours === undefined) {
      neighbours = new Set();
      this.#neighbours.set(id, neighbours);
    }
    return neighbours;
  }
}
