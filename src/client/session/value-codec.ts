/**
 * Converts a program's values to and from bytes. A value for which `encode` throws is rejected. `Input` is a further
 * type that writes accept, such as the input of a schema with defaults.
 */
export interface ValueCodec<V, Input = never> {
  /** The name in error messages, such as "utf8". */
  readonly name: string;
  /** True if concatenating the bytes of two values yields a valid value, as `append` requires. Default: false. */
  readonly concatenates?: boolean;
  /** Returns the bytes of a value, at most 1 MiB. Throws if the value is invalid. */
  encode(value: V | Input): Uint8Array;
  /**
   * Decodes a value. It must not retain or modify `bytes`. Throws if they are invalid: another program may have written
   * them.
   */
  decode(bytes: Uint8Array): V;
}
