/** The periods for which history can be kept: from a minute to seven years. */
export const KEEP_MS_MIN = 60_000;
export const KEEP_MS_MAX = 7 * 365 * 86_400_000;

/** The most prefixes with a setting. Each write is compared with all of them. */
export const SETTINGS_MAX = 256;

/** A revision also holds the key's previous value once in this part of the period, and once in this many writes. */
export const CHECKPOINTS_PER_PERIOD = 8;
export const CHECKPOINT_WRITES = 1_000;

/** A call reads only the newest revisions of a key, up to both limits. */
export const REVISIONS_MAX = 20_000;
export const REVISION_BYTES_MAX = 64 * 1024 * 1024;

/** The limits of a page of a history. */
export const PAGE_WRITES_MAX = 4_096;
export const PAGE_BYTES_MAX = 1024 * 1024;

/** A step of an undo or an erasure ends once it has handled this many revisions. Each `REVISION_BYTES` count as one more. */
export const STEP_REVISIONS = 500;
export const REVISION_BYTES = 8 * 1024;

/** The most revisions, counted likewise, of the keys that selected batches connect. These keys are undone in one step. */
export const CONNECTED_REVISIONS_MAX = 50_000;
