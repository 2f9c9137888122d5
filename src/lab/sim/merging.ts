import { bytesOf, sameBytes, textOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import type { Merge } from '../../kv/machine/merge.js';
import { Procedures } from '../../kv/machine/procedures.js';
import type { Merges } from '../check/merge.js';

/** Values that clients of a simulated world write with a merge procedure. */
export interface MergeSamples {
  /** `name@version`. */
  readonly procedure: string;
  readonly values: readonly string[];
  /** The number of other keys that each merge reads; absent: none. */
  readonly reads?: number;
}

/** The copy of a procedure runs in one of this many calls, so that any hidden state diverges between the two. */
const COPY_RUNS_EACH = 3;

/**
 * Runs each procedure twice, and in some calls also a copy of it that was loaded separately. If the results differ the
 * procedure depends on more than the conflict, and ERR_PROCEDURE is thrown.
 */
export class DeterminismChecker extends Procedures {
  readonly #copies = new Map<string, Merge>();
  #runs = 0;

  /** Adds a copy of a procedure that shares no state with it. */
  addCopy(name: string, merge: Merge): void {
    this.#copies.set(name, merge);
  }

  override find(name: string): Merge | undefined {
    const merge = super.find(name);
    if (merge === undefined) return undefined;
    return (call) => {
      const first = merge(call);
      const copy = ++this.#runs % COPY_RUNS_EACH === 0 ? this.#copies.get(name) : undefined;
      if (sameBytes(first, merge(call)) && (copy === undefined || sameBytes(first, copy(call)))) return first;
      throw new BaristaError('ERR_PROCEDURE', `${name} returned different results for the same conflict`);
    };
  }
}

/** Returns the procedures in the form that the history checker uses. */
export function mergesOf(procedures: Procedures): Merges {
  return (name) => {
    const merge = procedures.find(name);
    if (merge === undefined) return undefined;
    return ({ value, expected, current, reads }) => {
      const bytes = (text: string | undefined) => (text === undefined ? undefined : bytesOf(text));
      const call = { value: bytesOf(value), expected: bytes(expected), current: bytes(current) };
      const merged = merge(reads === undefined ? call : { ...call, reads: reads.map(bytes) });
      return merged === undefined ? undefined : (textOf(merged) ?? undefined);
    };
  };
}
