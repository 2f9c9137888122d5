/** The commands that are recorded in detail. Each is followed by a look at the replicas, so none is pipelined. */
export const STEPS_MAX = 2_000;
/** The commands that are drawn below the summary of a longer script, unless a range of lines is requested. */
export const PREVIEW_STEPS = 100;
/** The replicas and clients that get a line. */
export const LANES_MAX = 100;
/** The requests, exchanges and elections that are recorded for one command. */
export const EVENTS_MAX = 200;
/** The conflicts, and the lines of output, that are shown for one command. */
export const DETAILS_MAX = 8;
/** The entries that are shown of a replica's log, of its store, and of its group data. */
export const ENTRIES_MAX = 50;
/** The characters that are kept of a command, a line of output or an entry. */
export const TEXT_MAX = 200;
/** The latest writes whose script lines are remembered, to name them when they are missing or lose a conflict. */
export const WRITES_KEPT_MAX = 200_000;
/** The pages of conflicts that are read from one replica after one command. */
export const CONFLICT_PAGES_MAX = 16;
/** Milliseconds that a replica may take to report its state. */
export const PROBE_TIMEOUT_MS = 2_000;
/** How often the replicas are read again after one command, while their vectors keep changing. */
export const REREADS_MAX = 3;
