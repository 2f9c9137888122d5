/** A deferred value. It can be taken before or after it is given. */
export class Deferred<T> {
  #given: { readonly value: T } | null = null;
  #taker: ((value: T) => void) | null = null;

  give(value: T): void {
    if (this.#taker !== null) this.#taker(value);
    else this.#given = { value };
  }

  take(taker: (value: T) => void): void {
    if (this.#given !== null) taker(this.#given.value);
    else this.#taker = taker;
  }
}
