/** Finds the items whose prefixes match a key. A lookup costs one step for each distinct prefix length. */
export class PrefixIndex<Item> {
  readonly #items = new Map<string, Set<Item>>();
  /** The number of prefixes of each length. */
  readonly #lengths = new Map<number, number>();

  get isEmpty(): boolean {
    return this.#items.size === 0;
  }

  add(prefix: string, item: Item): void {
    const items = this.#items.get(prefix);
    if (items !== undefined) items.add(item);
    else {
      this.#items.set(prefix, new Set([item]));
      this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
    }
  }

  delete(prefix: string, item: Item): void {
    const items = this.#items.get(prefix);
    if (items?.delete(item) !== true || items.size > 0) return;
    this.#items.delete(prefix);
    const left = (this.#lengths.get(prefix.length) ?? 1) - 1;
    if (left === 0) this.#lengths.delete(prefix.length);
    else this.#lengths.set(prefix.length, left);
  }

  clear(): void {
    this.#items.clear();
    this.#lengths.clear();
  }

  /** Visits each item once for each of its prefixes that the key has. `visit` may delete the item. */
  forEachMatch(key: string, visit: (item: Item, key: string) => void): void {
    for (const length of this.#lengths.keys()) {
      const items = length > key.length ? undefined : this.#items.get(key.slice(0, length));
      if (items !== undefined) for (const item of items) visit(item, key);
    }
  }
}
