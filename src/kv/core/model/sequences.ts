import { compareKeys } from '../../../base/ids.js';

/** Lets a `for` loop consume an iterator. */
export function iterable<T>(iterator: Iterator<T>): Iterable<T, undefined> {
  return { [Symbol.iterator]: () => iterator };
}

/** Yields the keys of two ascending sequences in order, each once. */
export function* merged(a: Iterator<string>, b: Iterator<string>): Generator<string, undefined> {
  try {
    for (let x = a.next(), y = b.next(); x.done !== true || y.done !== true;) {
      let side = x.done === true ? 1 : -1;
      if (x.done !== true && y.done !== true) side = compareKeys(x.value, y.value);
      yield side <= 0 ? x.value : y.value;
      if (side <= 0) x = a.next();
      if (side >= 0) y = b.next();
    }
  } finally {
    a.return?.();
    b.return?.();
  }
  return undefined;
}

/** The item in a list of its own; an empty list if it is absent. */
export function listOf<T>(item: T | null | undefined): readonly T[] {
  return item === null || item === undefined ? [] : [item];
}

/** The first items, of which there is at least one if there are any. */
export function firstItems<T>(items: Iterable<T>, count: number): T[] {
  const first: T[] = [];
  for (const item of items) {
    first.push(item);
    if (first.length >= count) break;
  }
  return first;
}
