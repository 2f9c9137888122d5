/** The content of a merge, as text. */
export interface CarriedMerge {
  /** `name@version`. */
  readonly procedure: string;
  readonly value: string;
  /** The value that the merge expects; null: an absent key; undefined: nothing in particular. */
  readonly expects: string | null | undefined;
  /** The other keys that the merge reads; undefined: none. */
  readonly reads: readonly string[] | undefined;
}

/** Runs a merge procedure on text. Returns undefined if it leaves the key as it is. */
export type MergeText = (call: {
  readonly value: string;
  readonly expected: string | undefined;
  readonly current: string | undefined;
  readonly reads?: readonly (string | undefined)[];
}) => string | undefined;

/** Looks up a merge procedure by `name@version`; undefined if it is not known. */
export type Merges = (procedure: string) => MergeText | undefined;

/** Parses the value of a merge in a history; null if it is invalid. */
export function carriedByMerge(text: string): CarriedMerge | null {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return null;
  }
  if (typeof value !== 'object' || value === null) return null;
  const { procedure, value: carried, expects, reads, ...rest } = value as Record<string, unknown>;
  if (typeof procedure !== 'string' || typeof carried !== 'string' || Object.keys(rest).length > 0) return null;
  if (expects !== undefined && expects !== null && typeof expects !== 'string') return null;
  const isRead = Array.isArray(reads) && reads.length > 0 && reads.every((key) => typeof key === 'string');
  if (reads !== undefined && !isRead) return null;
  return { procedure, value: carried, expects, reads };
}
