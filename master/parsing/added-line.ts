/** The number of a line that a schedule has added. Its failures are ignored, as those of a background sync are. */
export const ADDED_LINE = 0;

/** The end of such a line. Pictures recognize it, also in a saved replay. */
export const ADDED_COMMENT = '# added by the schedule';
