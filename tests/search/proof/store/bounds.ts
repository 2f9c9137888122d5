/*
 * The bounds of an exhaustive search. They are separate so that the command line can use them without loading the
 * search.
 */

/** The faults of a run: an interrupted pull, a crash, and a lost or late client request. */
export const FAULT_KINDS = ['cut', 'crash', 'lose'] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

/** The most replicas, since pulls are bits of a word. */
export const REPLICAS_MAX = 5;
