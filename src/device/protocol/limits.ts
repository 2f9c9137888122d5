/** The version of the messages between devices and servers. */
export const DEVICE_PROTOCOL = 1;

/** The maximum size of a message in either direction, in bytes. */
export const MESSAGE_BYTES_MAX = 8 * 1024 * 1024;
/** The maximum length of one write as JSON. Every valid write without control characters in its keys is shorter. */
export const WRITE_LENGTH_MAX = 2_400_000;
/** The most writes in one push. */
export const PUSH_WRITES_MAX = 256;

/** The most writers that a connection names. An outbox has fewer writes. */
export const WRITERS_MAX = 131_072;

/** The most prefixes that a device follows. */
export const PREFIXES_MAX = 256;
/** The most keys outside its prefixes for which a device receives lost conflicts. The latest writes count. */
export const WROTE_MAX = 256;
/** A device rejects writes while it has this many problems. */
export const PROBLEMS_MAX = 10_000;
/** The increments, appends, set changes and merges that have lost do not count. Beyond this many, the oldest are forgotten. */
export const LOST_OPERATIONS_MAX = 100_000;
/** The most origins of the device's state that a write names. */
export const SEEN_MAX = 16;
/** The most key ranges in a comparison. */
export const RANGES_MAX = 4_096;
/** The maximum length of a token. */
export const TOKEN_LENGTH_MAX = 16 * 1024;
/** The maximum size of a user name, in bytes. It is a part of the device's client ID. */
export const USER_BYTES_MAX = 224;
/** The highest number of a write. The client time holds it together with 16 bits of the write's tag. */
export const NUMBER_MAX = 2 ** 37 - 1;

/** An idle device sends a ping this often. Common proxies close a connection after 60 idle seconds. */
export const PING_MS = 45_000;
/** Pings are sent at multiples of this on the wall clock, so that a server wakes up once for many of them. */
export const PING_SLOT_MS = 5_000;
/** The longest that a server holds a request for the progress of a write. */
export const PROGRESS_WAIT_MS = 10_000;
/** The most requests of one connection in flight. */
export const REQUESTS_MAX = 8;

/** A page or push takes no further change or write beyond this size. */
export const PAGE_BYTES_MAX = 256 * 1024;
/** The most pages, and the most pushes, that are not acknowledged yet. */
export const PIECES_MAX = 48;

/** The most fields of a patch whose digests a write carries. */
export const HAD_FIELDS_MAX = 256;
