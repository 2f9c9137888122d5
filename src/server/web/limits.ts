/** The most authenticated devices of one endpoint, by default. */
export const DEVICES_MAX_DEFAULT = 20_000;
/** The limit on their incomplete and unsent messages together. Beyond it, the largest connection is closed. */
export const DEVICES_BYTES_MAX = 256 * 1024 * 1024;
/** The most connections that are not authenticated yet, and the limit on their buffers together. */
export const PENDING_MAX = 1_024;
export const PENDING_BYTES_MAX = 32 * 1024 * 1024;
/** At that limit, the oldest one makes room if it has been silent for this long. */
export const PENDING_IDLE_MS = 1_000;
/** The limit on the unsent messages of one connection. */
export const UNSENT_BYTES_MAX = 32 * 1024 * 1024;
/** How long a closed connection may take to receive its last messages. */
export const LINGER_MS = 5_000;
/** The time limit of the hooks `authorize` and `validate`, by default. */
export const HOOK_MS_DEFAULT = 5_000;
