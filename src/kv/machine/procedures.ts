import { EXACT_PROCEDURES, exactUnder } from './exact-procedures.js';
import { READY_PROCEDURES } from './ready-procedures.js';

/** The input of a merge procedure. Its byte arrays are those of the store, and must not be changed. */
export interface MergeCall {
  /** The value that the operation carries. */
  readonly value: Uint8Array;
  /**
   * The value that the writer expected under the key; undefined if it expected the key to be absent, or nothing in
   * particular.
   */
  readonly expected: Uint8Array | undefined;
  /** The current value of the key; undefined if the key is absent. */
  readonly current: Uint8Array | undefined;
  /**
   * The values of the other keys that the operation reads, in its order; undefined for an absent key. The field is
   * absent if it reads none.
   */
  readonly reads?: readonly (Uint8Array | undefined)[];
}

/**
 * Returns the new value of the key; undefined leaves the key unchanged. A merge must depend on the call alone, so that
 * every replica gets the same result, and must never throw.
 */
export type Merge = (call: MergeCall) => Uint8Array | undefined;

/** `name@version`: a name of 1 to 64 lower-case letters, digits and hyphens, and a version from 1 to 999,999,999. */
const NAME = /^[a-z0-9][a-z0-9-]{0,63}@[1-9][0-9]{0,8}$/;

export function isProcedureName(text: string): boolean {
  return NAME.test(text);
}

/**
 * The merge procedures that a replica knows, by `name@version`: the ready ones, and those that the program registered.
 */
export class Procedures {
  readonly #known = new Map<string, Merge>(READY_PROCEDURES);

  /**
   * Finds a procedure. For merges that are not marked exact, `isExact` is false: then the ready procedures that read
   * JSON behave as in release 0.1.0.
   */
  find(name: string, isExact = true): Merge | undefined {
    return (isExact ? EXACT_PROCEDURES.get(name) : undefined) ?? this.#known.get(name);
  }

  /** Registers a procedure. Returns false if the name is taken, because the behaviour behind a name never changes. */
  add(name: string, merge: Merge): boolean {
    if (this.#known.has(name) || exactUnder(name) !== undefined) return false;
    this.#known.set(name, merge);
    return true;
  }

  /** The names, in ascending order. */
  names(): readonly string[] {
    return [...this.#known.keys()].sort();
  }
}
