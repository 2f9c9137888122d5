/** Turns a program's values into the bytes of the store, and back. A value for which `encode` throws is refused. */
export interface ValueCodec<V> {
  /** The name in error messages, such as "utf8". */
  readonly name: string;
  /** True if the joined bytes of two values are a value too, as `append` makes them. Default: false. */
  readonly concatenates?: boolean;
  /** Returns the bytes of a value, at most 1 MiB. Throws if the value is invalid. */
  encode(value: V): Uint8Array;
  /**
   * Returns the value of bytes, and neither keeps nor changes these. Throws if they are invalid: another program may
   * have written them.
   */
  decode(bytes: Uint8Array): V;
}
