/** The maximum number of calls in flight per client or embedded replica. Further calls fail with ERR_OVERLOADED. */
export const CALLS_MAX = 1_024;

/** The default timeout of a call, in milliseconds. */
export const TIMEOUT_MS = 10_000;

/**
 * The default milliseconds that a call waits for writes that a replica is missing. The call's timeout still applies.
 */
export const WAIT_MS = 5_000;

/**
 * The maximum number of watches per client. Further ones fail with ERR_OVERLOADED. A replica serves twice as many
 * concurrent calls per connection, so watches leave room for other calls.
 */
export const WATCHES_MAX = 512;

/** The default time, in milliseconds, after which a watch fails if no replica can serve it. */
export const WATCH_TIMEOUT_MS = 60_000;

/** Milliseconds that one request of a watch waits at a replica for a change. */
export const WATCH_SLICE_MS = 10_000;

/** The maximum number of changes per watch request. */
export const WATCH_CHANGES = 1_024;

/** The default time, in milliseconds, to wait until a write is replicated or stable. */
export const STATE_TIMEOUT_MS = 60_000;

/** The maximum timeout of a call, in milliseconds: an hour. */
export const TIMEOUT_MS_MAX = 3_600_000;

/** The maximum milliseconds that one request waits at a replica, so that an abandoned call soon frees its resources. */
export const SLICE_MS = 5_000;

/** Milliseconds that a waiting request may take beyond its wait. */
export const GRACE_MS = 2_000;

/** The default number of writes in a page of a key's history. */
export const HISTORY_WRITES = 1_024;

/** The maximum number of conflicts per request. */
export const CONFLICTS_PAGE = 1_024;

/** The number of keys with invalid values that a process warns about within `WARNING_WINDOW_MS`. */
export const WARNINGS_MAX = 100;

/** The period within which a process warns about a key only once. */
export const WARNING_WINDOW_MS = 60_000;

/** The milliseconds between the repetitions of a request whose replica has ended a wait, and still lacks writes. */
export const REPEAT_MS = 10;

/** The milliseconds between the repetitions of a call that an embedded replica has refused because it is catching up. */
export const BEHIND_MS = 25;
