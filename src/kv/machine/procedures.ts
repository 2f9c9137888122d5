import { BUILT_IN_PROCEDURES } from './built-in-procedures.js';
import { exactUnder } from './exact-procedures.js';
import { FITTED } from './kv-fitting.js';
import type { Merge } from './merge.js';

/** `name@version`: a name of 1 to 64 lower-case letters, digits and hyphens, and a version from 1 to 999,999,999. */
const NAME = /^[a-z0-9][a-z0-9-]{0,63}@[1-9][0-9]{0,8}$/;

export function isProcedureName(text: string): boolean {
  return NAME.test(text);
}

/** A replica's merge procedures by `name@version`: the built-in ones, and those that the program registered. */
export class Procedures {
  readonly #known = new Map<string, Merge>(BUILT_IN_PROCEDURES);

  find(name: string): Merge | undefined {
    return this.#known.get(name);
  }

  /** Registers a procedure. Returns false if the name is taken, because the behaviour of a name never changes. */
  add(name: string, merge: Merge): boolean {
    // On disk and between replicas, a name such as `highest@9` denotes an exact built-in procedure. A program's merge
    // under that name would be decoded as the built-in one.
    if (this.#known.has(name) || name === FITTED || exactUnder(name) !== undefined) return false;
    this.#known.set(name, merge);
    return true;
  }

  /** The names, in ascending order. */
  names(): readonly string[] {
    return [...this.#known.keys()].sort();
  }
}
