import type { BaristaError } from '../../base/errors.js';
import type { Sighting } from '../../base/read-times.js';
import type { Cancel } from '../../base/time.js';

/** Keys from `from` on and before `before`; null where there is no bound. */
export interface Range {
  readonly from: string;
  readonly before: string | null;
}

export const NO_VALUE = new Uint8Array(0);

export interface Stored extends Sighting {
  readonly value: Uint8Array;
  readonly isPending: boolean;
  /** When the value expires, by the clock of `State.now`; null if it never does. */
  readonly expiresAt: number | null;
}

/** The keys of a table. With `key` it is only that one. With a finite limit they are the first or last of the range. */
export interface Extent extends Range {
  readonly prefix: string;
  readonly key?: string;
  readonly reverse: boolean;
  readonly limit: number;
}

/**
 * One state, with whole batches only. Its reads return the keys that it has, even if it `lacks` others. A read that
 * throws a `BaristaError` fails only the queries that need it.
 */
export interface State {
  readonly now: number;
  /** Omits absent keys. */
  getMany(keys: readonly string[]): readonly Stored[];
  /** The range lies within `prefix`. With `keysOnly`, it may return `NO_VALUE` for any value. */
  scan(prefix: string, range: Range, reverse: boolean, limit: number, keysOnly: boolean): readonly Stored[];
  /** Returns the reason why the state may lack keys of the extent; null if it has all. */
  lacks(extent: Extent): BaristaError | null;
  /** Like `items.map(read)`. If the reads need data from the storage, the source loads it for all of them together. */
  gather<T, R>(items: readonly T[], read: (item: T) => R): R[];
}

/** The data of a device or replica. */
export interface Source {
  /**
   * Reports changed keys, which include all of the extent; null if any may have changed. It need not report an
   * expiry. It may report an empty list first, and the keys only at the start of the next `read`.
   */
  watch(extent: Extent, changed: (keys: Iterable<string> | null) => void): Cancel;
  /**
   * Calls `read`, and resolves once its state may be shown. A call that throws may be repeated. While there is no whole
   * state, it resolves without a call, and reports a change later.
   */
  read(read: (state: State) => void): Promise<void>;
  /** Calls `read` before it returns, if the state is in memory and may be shown. */
  readNow?(read: (state: State) => void): void;
  /** True if queries should wait instead of failing with this error. A change is reported when that ends. */
  isTransient(error: BaristaError): boolean;
}
