/** The size of a script, or of a file with its expected results. All are held in memory. */
export const FILE_BYTES_MAX = 64 * 1024 * 1024;
/** The characters that one run may print. */
export const OUTPUT_CHARS_MAX = 64 * 1024 * 1024;
/** The failures of one script that are described, and the lines of each description. */
export const FAILURES_SHOWN_MAX = 20;
export const DIFF_LINES_MAX = 60;
export const DIFF_LINE_CHARS_MAX = 500;
/** The last lines of the replicas' logs that a failure shows. */
export const LOG_LINES_MAX = 20;
/** The commands that a schedule adds to a script, on average. */
export const ADDED_STEPS_MAX = 1_000;
/** The runs that shrink a failing schedule. */
export const SHRINK_RUNS_MAX = 200;
