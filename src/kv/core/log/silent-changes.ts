import { Digest } from '../../../base/hash.js';
import type { ValueUnder } from '../keys/key-history.js';
import type { KeyRules } from '../model/key-rules.js';

/** Receives the changed keys; null if any key may have changed. */
export type SilentObserver = (keys: readonly string[] | null) => void;

interface ObservedLog<Op, Value> {
  readonly rules: KeyRules<Op, Value>;
  readClaimed(key: string): ValueUnder<Op, Value>;
}

/**
 * Finds the values that change without a newly claimed write, as in a repair. The cursor of a watch is a vector of writes,
 * so it cannot show that the watch has missed such a change.
 */
export class SilentChanges<Op, Value> {
  observer: SilentObserver | null = null;
  readonly #log: ObservedLog<Op, Value>;
  /** The digests that the changed keys had before the step; null outside of `during`. */
  #before: Map<string, number> | null = null;

  constructor(log: ObservedLog<Op, Value>) {
    this.#log = log;
  }

  /** Runs a step that claims nothing, and reports the keys whose values it changes. */
  during<T>(step: () => T): T {
    const before = new Map<string, number>();
    this.#before = before;
    const result = step();
    this.#before = null;

    const keys = [...before.keys()].filter((key) => this.#digestOf(key) !== before.get(key));
    if (keys.length > 0) this.observer?.(keys);
    return result;
  }

  /** Called before the value of a key may change. */
  changing(key: string): void {
    if (this.#before?.has(key) === false) this.#before.set(key, this.#digestOf(key));
  }

  #digestOf(key: string): number {
    const folded = this.#log.readClaimed(key);
    const digest = new Digest();
    if (folded?.kind === 'value') {
      digest.number(this.#log.rules.machine.digest(folded.value));
      digest.number(folded.expires ?? 0);
    }
    return digest.value();
  }
}
