/** Numbers values from 0. Values with equal keys get the same number. */
export class Interner<T> {
  readonly #numbers = new Map<string | number, number>();
  readonly #values: T[] = [];

  get size(): number {
    return this.#values.length;
  }

  numberOf(key: string | number, make: () => T): number {
    const known = this.#numbers.get(key);
    if (known !== undefined) return known;
    const number = this.#values.push(make()) - 1;
    this.#numbers.set(key, number);
    return number;
  }

  at(number: number): T {
    const value = this.#values[number];
    if (value === undefined) throw new RangeError(`nothing has number ${number}`);
    return value;
  }
}
