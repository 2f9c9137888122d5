/* Bounds of an exhaustive search that the command line names too, without loading the search. */

/** Faults that a run may have: a pull that is cut, a crash, a request of a client that is lost or late. */
export const FAULT_KINDS = ['cut', 'crash', 'lose'] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

/** The most replicas, since pulls are bits of a word. */
export const REPLICAS_MAX = 5;
