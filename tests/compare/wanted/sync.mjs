/** The wanted differences in first syncs, sessions and notices. wanted.mjs describes an entry. */
export const SYNC = [];
