/** Milliseconds that a replica may take for one request before the next is asked. */
export const ATTEMPT_MS = 2_000;

/** Milliseconds that `connect` looks for a replica that answers. */
export const CONNECT_MS = 10_000;

/** Milliseconds between measurements of the round trip time. */
export const MEASURE_MS = 10_000;

/** The most replicas that a client accepts. */
export const ENDPOINTS_MAX = 256;

/**
 * A session stamps its writes after the accept time that a replica told, unless that is more than this many
 * milliseconds ahead of this process's clock.
 */
export const AHEAD_MS_MAX = 1_000;
