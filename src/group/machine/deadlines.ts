import { SortedMap } from '../../base/maps.js';

type Deadline = readonly [at: number, name: string];

/** Orders strings by their UTF-16 code units, as `Array.prototype.sort` does. */
export function byCodeUnits(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}

/** Names ordered by deadline, and by name among equal deadlines. */
export class Deadlines {
  readonly #byName = new Map<string, number>();
  readonly #queue = new SortedMap<Deadline, null>((a, b) => a[0] - b[0] || byCodeUnits(a[1], b[1]));

  /** The earliest deadline; undefined if there is none. */
  get next(): number | undefined {
    return this.#queue.cursor().key()?.[0];
  }

  has(name: string): boolean {
    return this.#byName.has(name);
  }

  set(name: string, at: number): void {
    this.delete(name);
    this.#byName.set(name, at);
    this.#queue.set([at, name], null);
  }

  delete(name: string): void {
    const at = this.#byName.get(name);
    if (at === undefined) return;
    this.#byName.delete(name);
    this.#queue.delete([at, name]);
  }

  /** Up to `limit` names whose deadline is at or before `now`, earliest first. */
  due(now: number, limit: number): readonly string[] {
    const names: string[] = [];
    for (const [[at, name]] of this.#queue.entries()) {
      if (at > now || names.length === limit) break;
      names.push(name);
    }
    return names;
  }
}
