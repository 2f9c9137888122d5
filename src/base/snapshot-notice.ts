/** A part of the notice of a replica that holds values outside its storage. It identifies a notice without a code. */
export const AWAITS_SNAPSHOT = 'it waits for the rest of a snapshot';
