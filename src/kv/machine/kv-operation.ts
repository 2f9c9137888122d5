/** A time to live, which begins when the operation is made. */
export interface Lasting {
  /** An integer from 1 to TTL_MS_MAX; absent if the value never expires. */
  readonly ttlMs?: number;
  /**
   * The time of day at which the value expires. The replica that accepts the operation sets it, and it never changes.
   */
  readonly expires?: number;
}

interface Returning {
  /** For an undo: the accept time at which the record began, or infinity for a new one. The log keeps it as `bornAt`. */
  readonly formTime?: number;
}

/** How a merge adapts to the value that it finds at its position in the order (kv-fitting.ts). */
export interface Fit {
  /** For a saved form: the edited value, of which only the objects that the patch changes are needed. */
  readonly edited?: string;
  /** The JSON Pointers of the objects that change as a whole. */
  readonly whole?: readonly string[];
  /** The JSON Pointers of the objects that a patch names only in part. It has no effect if it would create one. */
  readonly partial?: readonly string[];
  /** For an element of a list: the number of last elements that were added after it was made, and must follow it. */
  readonly before?: number;
}

export type KvOperation =
  /** Sets the value unconditionally. */
  | ({ readonly kind: 'put'; readonly value: Uint8Array } & Lasting & Returning)
  /** Removes the key. */
  | { readonly kind: 'delete' }
  /** Adds to a decimal number; an absent key counts as 0. `by` is a safe integer. */
  | { readonly kind: 'increment'; readonly by: number }
  /** Appends bytes to the value; an absent key counts as empty. */
  | { readonly kind: 'append'; readonly bytes: Uint8Array }
  /** Adds a member to a set; an absent key counts as the empty set. */
  | { readonly kind: 'setAdd'; readonly member: string }
  | { readonly kind: 'setRemove'; readonly member: string }
  /** Sets the value if the key is absent. */
  | ({ readonly kind: 'putIfAbsent'; readonly value: Uint8Array } & Lasting & Returning)
  /**
   * Sets the value if the key matches `expects`. Otherwise, or if `expects` is null, the procedure (`name@version`)
   * computes the result. It also receives the values of the keys in `reads`.
   */
  | {
      readonly kind: 'merge';
      readonly value: Uint8Array;
      readonly expects: Uint8Array | 'absent' | null;
      readonly procedure: string;
      /** The other keys that the procedure reads, 1 to READS_MAX; absent if it reads none. */
      readonly reads?: readonly string[];
      /**
       * Selects the variant of the procedure that does not round numbers as release 0.1.0 does. The accepting replica
       * sets it if no member is known to run that release. On disk and between replicas the procedure then has a name
       * unknown to that release, so it never computes a different result.
       */
      readonly exact?: true;
      /** The accepting replica drops it while a member could not read it. */
      readonly fit?: Fit;
      /** The digest of the value that the client has read. The reply reports any other, and the log does not keep it. */
      readonly read?: number;
      /** For a saved form: the accept time of the last change that it shows. The log keeps it as the write's `bornAt`. */
      readonly formTime?: number;
    }
  /** Sets a snapshot value, which replaces compacted operations. No client sends it. */
  | { readonly kind: 'total'; readonly value: Uint8Array; readonly expires?: number };
