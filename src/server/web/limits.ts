/** The most authenticated devices of one endpoint, by default. */
export const DEVICES_MAX_DEFAULT = 20_000;
/** The limit on their incomplete and unsent messages together. Beyond it, the largest connection is closed. */
export const DEVICES_BYTES_MAX = 256 * 1024 * 1024;
/** The most connections that are not authenticated yet, and the limit on their buffers together. */
export const PENDING_MAX = 1_024;
export const PENDING_BYTES_MAX = 32 * 1024 * 1024;
/** At that limit, the oldest one makes room if it is at least this old. */
export const PENDING_AGE_MS = 2_000;
/** The limit on the unsent messages of one connection. */
export const UNSENT_BYTES_MAX = 32 * 1024 * 1024;
/** How long a closed connection may take to receive its last messages. */
export const LINGER_MS = 5_000;
/** How long the body of a request is discarded after its response, and for how many requests of a process at a time. */
export const DISCARD_MS = 30_000;
export const DISCARDS_MAX = 256;
/** The least time between log messages about refused origins, which a client can vary at will. */
export const REFUSAL_LOG_MS = 10_000;
/** The time limit of the hooks `authorize` and `validate`, by default. */
export const HOOK_MS_DEFAULT = 5_000;

/** The most pings that measure the distance of a device, and the rate from which a near one's download is not compressed. */
export const DEVICE_PINGS_MAX = 3;
export const FAST_BYTES_PER_MS = 2_000;

/** How long a poll is held. Proxies commonly give up after 30 or 60 seconds. */
export const POLL_HOLD_MS = 25_000;
/** How long the next poll may take to arrive, plus a millisecond for each byte of the last response. */
export const POLL_GAP_MS = 60_000;
/** A poll's response takes no further message beyond this size. */
export const POLL_BYTES = 64 * 1024;

/** The most requests to the HTTP API in flight, and the limit on their bodies together. */
export const API_REQUESTS_MAX = 1_024;
export const API_BYTES_MAX = 64 * 1024 * 1024;
/** The number of entries in a listing by default and at most, and the size beyond which it takes no further one. */
export const LIST_DEFAULT = 100;
export const LIST_MAX = 1_000;
export const LIST_BYTES = 1024 * 1024;

/** The most connections to the replica's own port without a request in flight. The oldest makes room. */
export const IDLE_SOCKETS_MAX = 4_096;
/** The limits of a request's headers, which may hold a token. */
export const HEADER_BYTES_MAX = 24 * 1024;
export const HEADERS_MS = 30_000;
/** How long a connection may be idle between requests. It exceeds the 60 seconds of common load balancers. */
export const KEEP_ALIVE_MS = 65_000;
/** How long a link over a WebSocket may be idle before the replica sends a pong. Reverse proxies close it after 60 seconds. */
export const LINK_IDLE_MS = 50_000;
/** How long a request or response may make no progress. */
export const STALL_MS = 120_000;
/** How often the certificate files are read again. */
export const CERTIFICATE_CHECK_MS = 60_000;
/** The maximum size of a file with a key, a secret or certificates. */
export const KEY_FILE_BYTES_MAX = 1024 * 1024;

export const CLOCK_TOLERANCE_MS_DEFAULT = 30_000;
/** The shortest secret: the size of the hash of HS256, as RFC 7518 requires. */
export const SECRET_BYTES_MIN = 32;
/** The most prefixes that the templates may yield for one token. */
export const GRANTED_PREFIXES_MAX = 1_024;
/** The time limit for fetching a JWK set, how long it is used, and the least pause before a fetch for an unknown key. */
export const JWKS_TIMEOUT_MS = 5_000;
export const JWKS_CACHE_MS = 600_000;
export const JWKS_PAUSE_MS = 30_000;
export const JWKS_REDIRECTS_MAX = 5;
/** How long the pieces of a device's attachments share one authentication, and the most that are remembered. */
export const GRANT_MS = 60_000;
export const GRANTS_MAX = 20_000;
/** The most requests for attachments in flight, in total and of one user. */
export const TRANSFERS_MAX = 256;
export const USER_TRANSFERS_MAX = 64;
