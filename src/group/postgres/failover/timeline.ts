/** A position in PostgreSQL's write-ahead log, in bytes. */
export type Lsn = number;

/** The end of a member's WAL. A timeline has the number of the epoch that began it, so positions compare as Raft's logs do. */
export interface Position {
  /** The timeline of the last record. */
  readonly timeline: number;
  readonly lsn: Lsn;
}

/** The ancestors of a timeline, oldest first, each with the position at which its successor forks from it. */
export type History = readonly (readonly [timeline: number, upTo: Lsn])[];

export function isBehind(a: Position, b: Position): boolean {
  return a.timeline < b.timeline || (a.timeline === b.timeline && a.lsn < b.lsn);
}

/** True if WAL that ends at `position` is a prefix of `timeline`, so that streaming can continue from there. */
export function isPrefixOf({ timeline: own, lsn }: Position, timeline: number, history: History): boolean {
  return own === timeline || history.some(([ancestor, upTo]) => ancestor === own && lsn <= upTo);
}

/** True if a timeline of the history ends at `lsn`. */
export function isFork(lsn: Lsn, history: History): boolean {
  return history.some(([, upTo]) => upTo === lsn);
}

/** True if timelines and fork positions ascend, as in every history that a correct promotion writes. */
export function isAscending(history: History, timeline: number): boolean {
  return history.every(([ancestor, upTo], at) => {
    const [next, nextUpTo] = history[at + 1] ?? [timeline, upTo];
    return ancestor < next && upTo <= nextUpTo;
  });
}

/** Parses a position in PostgreSQL's notation, such as 0/4018058. */
export function parseLsn(text: string): Lsn {
  const [high = '0', low = '0'] = text.split('/');
  return Number.parseInt(high, 16) * 2 ** 32 + Number.parseInt(low, 16);
}

export function formatLsn(lsn: Lsn): string {
  return `${Math.floor(lsn / 2 ** 32).toString(16)}/${(lsn % 2 ** 32).toString(16)}`.toUpperCase();
}
