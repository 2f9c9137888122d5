/**
 * The limits of the network protocol. Anything beyond a limit is rejected with a coded error, and no memory is
 * allocated for a length that a peer only claims.
 */

/**
 * The largest frame without its length prefix, in both directions. Compressed data in a frame may inflate to as much.
 */
export const FRAME_BYTES_MAX = 16 * 1024 * 1024;

/** The maximum number of elements in a list. */
export const LIST_SIZE_MAX = 65_536;

/** The minimum size at which compression is attempted. */
export const DEFLATED_BYTES_MIN = 1024;

/** The largest message that is packed, and the largest part of it that is deflated. */
export const PACKED_FRAME_BYTES_MAX = 64 * 1024;
export const PACKED_STRUCTURE_BYTES_MAX = 8 * 1024;

/** The history against which frames are packed, for each direction of a link. */
export const HISTORY_BYTES = 4 * 1024;

/** The maximum number of concurrent calls per connection. The server pauses reading until one completes. */
export const SERVED_CALLS_MAX = 1024;

/**
 * The maximum number of connections of a server. Beyond it, the longest idle one is evicted, or the new one is closed.
 */
export const CONNECTIONS_MAX = 10_000;

/**
 * The listen backlog. If it is full, clients retry after a second or more. The system may have a lower limit
 * (`net.core.somaxconn`).
 */
export const BACKLOG = 4_096;

/**
 * The maximum queueing time of a call. Beyond it, the call and all queued behind it on its connection get
 * ERR_OVERLOADED, so that the server spends its time on clients that are still waiting.
 */
export const WAIT_MS_MAX = 1_000;

/** The amount of data read ahead from one connection while others are served. */
export const WAITING_BYTES_MAX = 256 * 1024;

/** How long a connection must be idle before it can be evicted. */
export const IDLE_MS_MIN = 10_000;

/**
 * The limit on partial frames and unsent replies, summed over a server's connections. Beyond it, the largest connection
 * is closed.
 */
export const HELD_BYTES_MAX = 256 * 1024 * 1024;

/** The size at which accumulated frames are sent before more are written. */
export const BATCH_BYTES_MAX = 64 * 1024;

/**
 * The number of received frames after which the frames written so far are sent. With a fixed number of calls in flight,
 * client and server then work at the same time; otherwise they would take turns.
 */
export const EARLY_FLUSH_FRAMES = 32;

/** The size of the unsent replies of one connection at which the server stops reading from it. */
export const UNSENT_REPLIES_BYTES_MAX = 1024 * 1024;

/**
 * A connection is closed if a partial frame or its unsent replies make no progress for this long. A link of 2 kB/s may
 * deliver 64 KiB at a time.
 */
export const STALL_MS_MAX = 40_000;

/** The minimum progress of a frame within that time, so that a client cannot hold a connection by trickling bytes. */
export const STALL_BYTES_MIN = 4 * 1024;

/**
 * The size of a TLS record on a slow link. TLS delivers only complete records, so larger ones would look like a stall.
 */
export const SLOW_RECORD_BYTES_MAX = 4 * 1024;

/** A link is slow for TLS if the handshake, some 2 KB and a round trip, takes longer than this. */
export const QUICK_HANDSHAKE_MS_MAX = 50;

/** A reply within this time shows that a link is fast after all: a busy machine also makes the handshake slow. */
export const QUICK_REPLY_MS_MAX = 5;

/** The interval of progress reports on a partial frame, for clients that request them. */
export const PROGRESS_INTERVAL_MS = 500;

/** How long one address of a host is tried alone before the next one is tried too. */
export const NEXT_ADDRESS_MS = 250;

/** How long a caller waits for the lookup of a name, or for a proxy, which looks it up too. */
export const LOOKUP_MS_MAX = 30_000;

/** The answer of a lookup that takes longer than this is kept: for how long, and for how many names. */
export const QUICK_LOOKUP_MS_MAX = 1_000;
export const LOOKUP_KEPT_MS = 60_000;
export const LOOKUPS_KEPT_MAX = 4_096;

/** How long a private address beyond this machine's subnets is tried directly, before the proxy is asked. */
export const DIRECT_ATTEMPT_MS = 1_000;

/** The largest message of a WebSocket that carries a link. */
export const LINK_MESSAGE_BYTES_MAX = 64 * 1024;

/** How long a link's attempt to connect continues after its calls have timed out, because a queue may delay it. */
export const CONNECT_MS_MAX = 12_000;

/**
 * While data is in flight, a silent connection is pinged after the first time. After the second, another connection is
 * tried. If that gets an answer, the silent one is closed after the third.
 */
export const PING_AFTER_MS = 5_000;
export const PROBE_AFTER_MS = 12_000;
export const DEAD_AFTER_MS = 14_000;
export const SILENCE_TICK_MS = 1_000;

/** After so many such cuts without a large message in between, only the timeouts of calls apply, for the given time. */
export const FRUITLESS_CUTS_MAX = 2;
export const CUTS_FORGOTTEN_MS = 300_000;

/** The least silence that fails a call, as a multiple of its timeout: for a link, and in the middle of a large message. */
export const LINK_PATIENCE = 10;
export const TRANSFER_PATIENCE = 5;

/** After a reply has taken this long, a link waits twice as long, for the given time. TCP then repeats a lost packet late. */
export const QUEUED_REPLY_MS_MIN = 3_000;
export const QUEUED_KEPT_MS = 120_000;

/**
 * Before its first call, a link measures its distance with up to so many pings. It stops when one is quick, when one takes
 * longer than the limit, or when two in a row differ by no more than the jitter.
 */
export const DISTANCE_PINGS_MAX = 16;
export const DISTANCE_MS_MAX = 100;
export const DISTANCE_JITTER_MS = 0.5;

/**
 * A near link is thin, and compressed, if large replies arrive more slowly than the first rate, or if batches and their
 * replies take turns more slowly than the second. Each is measured over a window, and the verdict is kept for a while.
 */
export const THIN_ARRIVAL_BYTES_PER_MS = 16_000;
export const THIN_EXCHANGE_BYTES_PER_MS = 1_000;
export const SPEED_WINDOW_MS = 400;
export const THIN_KEPT_MS = 30_000;

/** For this long after a download that beat the second rate, slower ones are put down to a busy server. */
export const FAST_KEPT_MS = 30_000;

/** The size of the fragments of a large message to a hub or from a device. The server confirms each. */
export const FRAGMENT_BYTES = 8 * 1024;

/** The speed of the slowest supported link. */
export const SLOWEST_BYTES_PER_MS = 2;

/** The amount of data that a link may deliver at once, after which it pauses for as long as the data takes. */
export const BURST_BYTES_MAX = 64 * 1024;

/** The amount of large-message data after which a link's pauses count as measured. */
export const PAUSES_KNOWN_BYTES_MIN = 4 * BURST_BYTES_MAX;

/** The longest supported round-trip time. */
export const ROUND_TRIP_MS_MAX = 5_000;

/** The size at which a request may take long to arrive. */
export const LARGE_REQUEST_BYTES_MIN = 4 * 1024;

/**
 * The time allowed for large requests to a server that does not report progress. Such a server closes the connection by
 * then.
 */
export const UPLOAD_MS_MAX = 30_000;

/** The inactivity after which a connection with a timed-out call is replaced. */
export const SILENT_MS_MIN = 1_000;

/**
 * How long a connection lingers after a final message, counted from the peer's last data, so that the peer can read it.
 */
export const LINGER_MS_MAX = 1_000;

/** The maximum number of calls that a client has in flight on one connection. */
export const CALLS_IN_FLIGHT_MAX = 4096;

/** The size of unsent requests beyond which a client accepts no more calls. */
export const UNSENT_REQUESTS_BYTES_MAX = 64 * 1024 * 1024;

/**
 * The number of timeouts without any data after which a connection without calls is closed. TCP may keep retrying for
 * minutes after a network heals, while a new connection succeeds immediately.
 */
export const SILENT_TIMEOUTS_MAX = 3;

/** The number of origins from which a vector or a report is sent as a delta. Shorter ones are cheaper to send whole. */
export const DELTA_ROWS_MIN = 16;

/** The maximum number of deltas in one message. Further vectors are sent in full. */
export const DELTA_TABLES_MAX = 8;

/**
 * The number of rows that the deltas of one connection's in-flight calls may expand to. Beyond it, the server pauses
 * reading until a call completes.
 */
export const SERVED_ROWS_MAX = 128 * 1024;
