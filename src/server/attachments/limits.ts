/** How long content is kept after its last reference is gone, by default. */
export const GRACE_MS_DEFAULT = 24 * 3_600_000;

/** An unfinished upload is kept for this many grace periods after its last piece. */
export const UPLOAD_GRACES = 7;

/** The free disk space that content never uses, so that ordinary writes continue. */
export const RESERVE_BYTES = 256 * 1024 * 1024;

/** The content that a replica without a data directory holds at most. */
export const MEMORY_BYTES_MAX = 2 * 1024 ** 3;

/** An upload is flushed each time it has grown by this much, so that no flush delays that of the log for long. */
export const FLUSH_BYTES = 4 * 1024 * 1024;

/** The number of uploads whose digests are kept in memory. Others are hashed again when they continue. */
export const HASHERS_MAX = 256;

/** The number of missing attachments that a replica tracks. The next collection finds any others. */
export const WANTED_MAX = 100_000;

/** The number of missing attachments in one reply, and of the questions about unsent ones that are in flight. */
export const MISSING_PAGE = 64;

/** The number of unsent or missing attachments whose references a status looks up. */
export const EXAMINED_MAX = 1_000;

/** The number of peers that are recorded as having some content. With two, the loss of one needs no questions. */
export const HOLDERS_MAX = 2;

/** Unsent content has a notice once it has waited this long. */
export const UNSENT_MS = 25_000;

/** How long one attachment is replicated before the next gets its turn. */
export const TURN_MS = 5_000;

/** A peer that needs this much longer for the content it lacks lets another try a turn. A rate counts as higher by this factor. */
export const BACKLOG_MS = 60_000;
export const FASTER_FACTOR = 1.25;

/** On a limited link, a piece has at most the bytes of this time. */
export const LIMITED_PIECE_MS = 1_000;

/** The inactivity timeout of a call to a peer. The last piece of an upload waits for a flush. */
export const CALL_MS = 30_000;

/** How long a peer may take to say whether it has some content. */
export const ASK_MS = 2_000;

/** The first and the longest pause before peers are asked again for content that none of them had. */
export const RETRY_MS_MIN = 200;
export const RETRY_MS_MAX = 5 * 60_000;

/** The longest pause after a transfer has failed, so that it resumes within a minute of the cure. */
export const FAILED_MS_MAX = 50_000;

/** The longest time between two collections, and before the first. */
export const COLLECT_MS_MAX = 3_600_000;
export const FIRST_COLLECT_MS_MAX = 60_000;

/** How long a search for references runs without yielding, and how long it then pauses. */
export const SLICE_MS = 2;
export const SLICE_PAUSE_MS = 8;
