/** A put that is still storing its content. */
export interface StoringPut {
  /** Resolves to true if a later call has written the key. */
  isOverwritten?: Promise<boolean>;
}

/**
 * Keeps the writes of one key in the order of their calls. A put writes its reference only after it has stored its
 * content, so a smaller put or a delete can overtake it. They do not wait for it, because its stream may never end.
 */
export class CallOrder {
  readonly #storing = new Map<string, StoringPut[]>();

  begin(key: string): StoringPut {
    const put: StoringPut = {};
    this.#storing.set(key, [...(this.#storing.get(key) ?? []), put]);
    return put;
  }

  end(key: string, put: StoringPut): void {
    const rest = (this.#storing.get(key) ?? []).filter((other) => other !== put);
    if (rest.length > 0) this.#storing.set(key, rest);
    else this.#storing.delete(key);
  }

  /** Records a write of the key for the puts that began before `by`, or for all of them. */
  overwrite<T>(key: string, write: Promise<T>, by?: StoringPut): Promise<T> {
    for (const put of this.#storing.get(key) ?? []) {
      if (put === by) break;
      const earlier = put.isOverwritten ?? false;
      put.isOverwritten = write.then(
        () => true,
        () => earlier,
      );
    }
    return write;
  }
}
