interface Source<T> {
  /** Returns the next item, null if there is none. Returns a promise only if it must wait. */
  next(): T | null | Promise<T | null>;
  /** Called once: after the last item, on failure, or when the loop exits early. */
  end(): void;
}

type Result<T> = IteratorResult<T, undefined>;

/**
 * An async iterator whose calls resolve in order, like an async generator's. An available item resolves immediately, in
 * a third of the time that an async generator takes.
 */
export class AsyncLoop<T> implements AsyncIterator<T, undefined> {
  readonly #source: Source<T>;
  /** Resolves when all requested items have arrived; null if nothing is awaited. */
  #awaited: Promise<void> | null = null;
  #isOver = false;

  constructor(source: Source<T>) {
    this.#source = source;
  }

  next(): Promise<Result<T>> {
    if (this.#awaited !== null) return this.#enqueue(this.#awaited.then(() => this.#next()));
    try {
      const next = this.#next();
      return next instanceof Promise ? this.#enqueue(next) : Promise.resolve(next);
    } catch (thrown) {
      return Promise.reject(thrown);
    }
  }

  return(): Promise<Result<T>> {
    if (this.#awaited !== null) return this.#enqueue(this.#awaited.then(() => this.#end()));
    return Promise.resolve(this.#end());
  }

  #enqueue(result: Promise<Result<T>>): Promise<Result<T>> {
    const settled = (): void => {
      if (this.#awaited === awaited) this.#awaited = null;
    };
    const awaited = result.then(settled, settled);
    this.#awaited = awaited;
    return result;
  }

  #next(): Result<T> | Promise<Result<T>> {
    if (this.#isOver) return this.#end();
    try {
      const item = this.#source.next();
      return item instanceof Promise ? this.#awaitItem(item) : this.#resultOf(item);
    } catch (thrown) {
      this.#end();
      throw thrown;
    }
  }

  async #awaitItem(item: Promise<T | null>): Promise<Result<T>> {
    try {
      return this.#resultOf(await item);
    } catch (thrown) {
      this.#end();
      throw thrown;
    }
  }

  #resultOf(item: T | null): Result<T> {
    return item === null ? this.#end() : { done: false, value: item };
  }

  #end(): Result<T> {
    if (!this.#isOver) {
      this.#isOver = true;
      this.#source.end();
    }
    return { done: true, value: undefined };
  }
}

/** Collects all items into an array. */
export async function allOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}
