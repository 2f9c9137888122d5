/* The type codes of Thrift's binary protocol, shared by the message codecs and the codec of SQL values. */

export const STOP = 0;

/** The maximum nesting depth of unknown fields, which are skipped. */
export const SKIP_DEPTH_MAX = 32;

/** The types of values on the wire. A binary is a string, an enum is an i32, and a union is a struct. */
export const WireType = {
  bool: 2,
  byte: 3,
  double: 4,
  i16: 6,
  i32: 8,
  i64: 10,
  string: 11,
  struct: 12,
  map: 13,
  set: 14,
  list: 15,
  uuid: 16,
} as const;

/** The minimum encoded size of this wire type; 0 if unknown. Used to validate a list's length before reading it. */
export function bytesMinOf(type: number): number {
  return BYTES_MIN[type] ?? 0;
}

const BYTES_MIN: readonly number[] = [0, 0, 1, 1, 8, 0, 2, 0, 4, 0, 8, 4, 1, 6, 5, 5, 16];
