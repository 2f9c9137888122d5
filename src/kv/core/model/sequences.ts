import { compareKeys } from '../../../base/ids.js';

/** Lets a `for` loop consume an iterator. */
export function iterable<T>(iterator: Iterator<T>): Iterable<T, undefined> {
  return { [Symbol.iterator]: () => iterator };
}

/** Yields the keys of two ascending sequences in order, each once. */
export function* merged(a: Iterator<string>, b: Iterator<string>): Generator<string, undefined> {
  try {
    for (let x = a.next(), y = b.next(); x.done !== true || y.done !== true; ) {
      const side = x.done === true ? 1 : y.done === true ? -1 : compareKeys(x.value, y.value);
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
