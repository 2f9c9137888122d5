import type { FoldPoint } from './key-history.js';

/** The value before the write at `position`, and its memory. */
export interface SavePoint<Op, Value> {
  readonly position: number;
  readonly point: FoldPoint<Op, Value>;
  readonly bytes: number;
}

/** The values of a key at a few positions of its history, denser towards the end. */
export class SavePoints<Op, Value> {
  /** The value at the last position read before the end. Callers usually ask for a later position next. */
  asked: SavePoint<Op, Value> | null = null;
  /** Ascending by position. */
  #points: readonly SavePoint<Op, Value>[] = [];
  readonly #gap: number;

  /** `gap` is the distance between the last two. Earlier gaps double. */
  constructor(gap: number) {
    this.#gap = gap;
  }

  get bytes(): number {
    let sum = this.asked?.bytes ?? 0;
    for (const { bytes } of this.#points) sum += bytes;
    return sum;
  }

  /** The last one up to this position; null if there is none. */
  nearest(end: number): SavePoint<Op, Value> | null {
    const { asked } = this;
    const nearest = this.#points.findLast(({ position }) => position <= end) ?? null;
    return asked !== null && asked.position <= end && asked.position > (nearest?.position ?? -1) ? asked : nearest;
  }

  /** The positions in `(from, length)` at which a replay should add one, descending. */
  wanted(from: number, length: number): number[] {
    const positions: number[] = [];
    for (let gap = this.#gap, at = length - gap; at > from; gap *= 2, at -= gap) positions.push(at);
    return positions;
  }

  add(added: SavePoint<Op, Value>): void {
    const points = [...this.#points.filter(({ position }) => position !== added.position), added];
    points.sort((a, b) => a.position - b.position);
    const end = points.at(-1)?.position ?? 0;
    // One is dropped only if the gap that it leaves is small for its distance from the end. A late write then causes a
    // replay in proportion to how late it is.
    for (let at = points.length - 2; at >= 0; at--) {
      const next = points[at + 1]?.position ?? end;
      if (next - (points[at - 1]?.position ?? 0) <= this.#gap + 4 * (end - next)) points.splice(at, 1);
    }
    this.#points = points;
  }

  /** Forgets those after `position`. */
  forget(position: number): void {
    if (this.asked !== null && this.asked.position > position) this.asked = null;
    if ((this.#points.at(-1)?.position ?? position) <= position) return;
    this.#points = this.#points.filter((point) => point.position <= position);
  }

  /** Returns the save points of the history without its first `count` writes. */
  without(count: number): SavePoints<Op, Value> {
    const rest = new SavePoints<Op, Value>(this.#gap);
    rest.#points = this.#points
      .filter(({ position }) => position > count)
      .map(({ position, point, bytes }) => ({ position: position - count, point, bytes }));
    return rest;
  }
}
