/** A time to live, which begins when the operation is accepted. */
export interface Lasting {
  /** A whole number of milliseconds from 1 to TTL_MS_MAX; absent if the value never expires. */
  readonly ttlMs?: number;
  /**
   * The accept time at which the value expires. The replica that accepts the operation sets it, and it never changes.
   */
  readonly expires?: number;
}

export type KvOperation =
  /** Sets the value, whatever was there. */
  | ({ readonly kind: 'put'; readonly value: Uint8Array } & Lasting)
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
  | ({ readonly kind: 'putIfAbsent'; readonly value: Uint8Array } & Lasting)
  /**
   * Sets the value if the key holds what is expected: these bytes, or nothing. Otherwise the procedure, `name@version`,
   * decides from the values. If `expects` is null, the procedure always decides. It also receives the values of the
   * keys in `reads`.
   */
  | {
      readonly kind: 'merge';
      readonly value: Uint8Array;
      readonly expects: Uint8Array | 'absent' | null;
      readonly procedure: string;
      /** The other keys that the procedure reads, 1 to READS_MAX; absent if it reads none. */
      readonly reads?: readonly string[];
      /**
       * Says that the procedure does not round numbers, as it does in release 0.1.0. The accepting replica sets it if
       * no member is known to run that release. On disk and among replicas the procedure then has a name that the
       * release does not know, so that it never guesses the result.
       */
      readonly exact?: true;
    }
  /** Sets a snapshot value, which stands for compacted operations. No client sends it. */
  | { readonly kind: 'total'; readonly value: Uint8Array; readonly expires?: number };
