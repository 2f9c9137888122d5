/**
 * The limits of the network protocol. Anything beyond a limit is refused with a coded error, and no memory is allocated
 * for a length that a peer only claims.
 */

/**
 * The largest frame without its length prefix, in both directions. Compressed data in a frame may inflate to as much.
 */
export const FRAME_BYTES_MAX = 16 * 1024 * 1024;

/** The number of elements in a list. */
export const LIST_SIZE_MAX = 65_536;

/** The size in bytes from which on compression can pay. */
export const DEFLATED_BYTES_MIN = 1024;

/** The nesting depth of unknown fields, which this version skips. */
export const SKIP_DEPTH_MAX = 32;

/**
 * The number of calls from one connection that the server works on at a time. It reads no further until one is
 * answered.
 */
export const SERVED_CALLS_MAX = 1024;

/**
 * The number of connections of a server. Beyond it, the one that has been idle longest makes room, or the new one is
 * closed.
 */
export const CONNECTIONS_MAX = 10_000;

/**
 * The number of connections that the kernel holds for the server to accept. A client that finds no room there tries again
 * after a second and more. The system may have a lower limit (`net.core.somaxconn`).
 */
export const BACKLOG = 4_096;

/**
 * How long a call may wait while others are served, in milliseconds. Beyond it, the call and all that wait behind it on
 * their connection get ERR_OVERLOADED, so that the server works for clients that still wait.
 */
export const WAIT_MS_MAX = 1_000;

/** The data of one connection that is read while others are served, in bytes. */
export const WAITING_BYTES_MAX = 256 * 1024;

/** How long a connection must have been idle before it can make room for another. */
export const IDLE_MS_MIN = 10_000;

/**
 * The limit for parts of frames and unsent replies of all connections of a server together. Beyond it, the connection
 * that holds most is ended.
 */
export const HELD_BYTES_MAX = 256 * 1024 * 1024;

/** The size of gathered frames at which they are sent before more are written. */
export const BATCH_BYTES_MAX = 64 * 1024;

/** The size of the unsent replies of one connection at which the server stops reading from it. */
export const UNSENT_REPLIES_BYTES_MAX = 1024 * 1024;

/**
 * The time within which some of a frame must arrive, or some of the waiting replies be read. Otherwise the connection
 * is ended. A link of 2 kB/s may deliver 64 KiB at a time.
 */
export const STALL_MS_MAX = 40_000;

/**
 * The number of bytes of a frame that must arrive within that time, if it has more. So a client that sends a byte now
 * and then cannot hold the connection.
 */
export const STALL_BYTES_MIN = 4 * 1024;

/**
 * The size of a TLS record on a slow link. Data is known to have arrived only when its whole record is there, so larger
 * ones would look like silence.
 */
export const SLOW_RECORD_BYTES_MAX = 4 * 1024;

/** A link is slow for TLS if the handshake, some 2 KB and a round trip, takes longer than this. */
export const QUICK_HANDSHAKE_MS_MAX = 50;

/**
 * A call that is answered within this time shows that a link is not slow after all: on a busy machine the handshake takes
 * long, too.
 */
export const QUICK_ANSWER_MS_MAX = 5;

/** How often a client that asked for it is told how much of its frame has arrived. */
export const TOLD_EVERY_MS = 500;

/** How long one address of a host is tried alone before the next one is tried too. */
export const NEXT_ADDRESS_MS = 250;

/** The speed of the slowest link that calls are made for, in bytes per millisecond. */
export const SLOWEST_BYTES_PER_MS = 2;

/** The amount of data that a link may deliver at once, after which it pauses for as long as the data takes. */
export const BURST_BYTES_MAX = 64 * 1024;

/** The number of bytes of large messages after which the pauses of a link are known. */
export const PAUSES_KNOWN_BYTES_MIN = 4 * BURST_BYTES_MAX;

/** The longest round trip that calls are made for. */
export const DISTANCE_MS_MAX = 5_000;

/** The size from which on a request may take long to arrive. */
export const LARGE_REQUEST_BYTES_MIN = 4 * 1024;

/**
 * How long large requests may take to a server that does not report their arrival. Such a server ends the connection by
 * then.
 */
export const UPLOAD_MS_MAX = 30_000;

/** The silence after which a connection with a timed-out call is replaced by a new one. */
export const SILENT_MS_MIN = 1_000;

/**
 * How long a connection stays open after a last message, counted from the other side's last data, so that the other
 * side can read it.
 */
export const LINGER_MS_MAX = 1_000;

/** The number of calls that a client has in flight on one connection. */
export const CALLS_IN_FLIGHT_MAX = 4096;

/** The size of unsent requests beyond which a client accepts no more calls. */
export const UNSENT_REQUESTS_BYTES_MAX = 64 * 1024 * 1024;

/**
 * The number of timeouts without any byte received after which a connection without calls is given up. TCP may keep
 * retrying for minutes after a network heals, while a new connection gets through at once.
 */
export const SILENT_TIMEOUTS_MAX = 3;

/** The number of origins from which a vector or a report is sent as a delta. Shorter ones are cheaper to send whole. */
export const DELTA_ROWS_MIN = 16;

/** The number of deltas in one message. Further vectors are sent whole. */
export const DELTA_TABLES_MAX = 8;

/**
 * The number of rows that the deltas in the open calls of one connection may expand to. Beyond it, the server reads no
 * further until a call is answered.
 */
export const SERVED_ROWS_MAX = 128 * 1024;
