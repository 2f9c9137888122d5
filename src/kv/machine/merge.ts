/** The input of a merge procedure. Its byte arrays belong to the store, and must not be modified. */
export interface MergeCall {
  /** The value that the operation carries. */
  readonly value: Uint8Array;
  /** The value that the writer expected; undefined if it expected an absent key, or had no expectation. */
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
 * Returns the new value of the key; undefined leaves the key unchanged. A merge must be a pure function of its input,
 * so that every replica gets the same result, and must never throw.
 */
export type Merge = (call: MergeCall) => Uint8Array | undefined;
