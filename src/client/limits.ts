/** Milliseconds that a replica may take for one request before the client tries the next. */
export const ATTEMPT_MS = 2_000;

/** Milliseconds that `connect` waits for any replica to respond. */
export const CONNECT_MS = 10_000;

/** Milliseconds between measurements of the round trip time. */
export const MEASURE_MS = 10_000;

/** The maximum number of endpoints of a client. */
export const ENDPOINTS_MAX = 256;

/**
 * A session stamps its writes after the accept time that a replica reported, unless that is more than this many
 * milliseconds ahead of the local clock.
 */
export const AHEAD_MS_MAX = 1_000;
