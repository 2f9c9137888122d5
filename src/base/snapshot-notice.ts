/** A part of the notice of a replica that holds values outside its storage. An erasure looks for it. */
export const AWAITS_SNAPSHOT = 'it waits for the rest of a snapshot';
