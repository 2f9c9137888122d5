/* Constants of the format that barista.thrift describes under PackedWrites. */

export const PACKED_FORMAT = 4;

/* Flags that are added to four times the origin's index. */

export const PACKED_RESUBMITTED = 1;
export const PACKED_PART = 2;

/* Values of the number before an operation. For a put it is PACKED_PUT plus the length of the value. */

export const PACKED_DELETE = 0;

/** The kind and the body of the operation follow. */
export const PACKED_OTHER = 1;
export const PACKED_PUT = 2;

/** Each byte holds 7 bits, so 8 bytes suffice for every safe integer. */
export const NUMBER_BYTES_MAX = 8;

/** The minimum size of a write: one byte for each of its seven numbers. */
export const WRITE_BYTES_MIN = 7;
