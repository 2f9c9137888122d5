import {
  type ClientId,
  compareKeys,
  compareOrigins,
  isQuarantineId,
  type Origin,
  replicaIdOf,
} from '../../base/ids.js';
import type { Summary } from '../../base/summary-codec.js';

/** The timestamp of a write. Stamps are totally ordered by accept time, then origin. A batch has one stamp. */
export interface AcceptStamp {
  readonly origin: Origin;
  /** The reading of the origin's clock that the write got: strictly increasing for each origin, from 1. */
  readonly acceptTime: number;
}

/** An operation in the log. (client, clientTime) identifies it permanently, also across retries. */
export interface Write<Op> extends AcceptStamp {
  readonly client: ClientId;
  readonly clientTime: number;
  readonly key: string;
  readonly operation: Op;
  /** The time of day at which it was accepted, in the unit of accept times. Absent: the accept time is close enough. */
  readonly date?: number;
  /** Set if a replica of an earlier edition accepted the operation again. It takes effect at this stamp. */
  readonly resubmitted?: true;
  /** Set in each part of a batch. The parts share stamp, client and client time, and replicate together. */
  readonly part?: true;
  /**
   * This operation and its client's later ones follow this accept time wherever they are accepted. Absent: 0. For a
   * device it is the time at which the write was made (overruling.ts).
   */
  readonly after?: number;
  /**
   * For a blind write or patch: the last blind write that it overwrote, if any. If it replaces that write, it inherits that
   * write's `over` instead (causality.ts).
   */
  readonly over?: AcceptStamp;
  /** Also overwritten: each origin's last change after `over`, and what the writes that it replaces overwrote. */
  readonly overToo?: readonly AcceptStamp[];
  /** For a blind write: it does not replace its client's writes up to this accept time. Absent: 0. */
  readonly spares?: number;
  /** Set once the write was knowingly overwritten and its value dropped. Only its name remains, for retries. */
  readonly replaced?: true;
  /** Set in a base that summarizes more than one put or delete. */
  readonly summary?: Summary;
}

/** A write under construction. On Node.js 20, spreading an object and adding fields takes microseconds. */
export type Draft<Op> = { -readonly [Field in keyof Write<Op>]: Write<Op>[Field] };

/** The time of day at which a write was accepted. An operation finds a value expired if this has reached the expiry. */
export function dateOf({ date, acceptTime }: Pick<Write<never>, 'date' | 'acceptTime'>): number {
  return date ?? acceptTime;
}

/** Returns the write with this date. */
export function withDate<Op>(write: Write<Op>, date: number): Write<Op> {
  const draft = copyOf(write, write);
  draft.date = date;
  return draft;
}

/** Returns the write with these flags and its date, and no metadata. */
export function marked<Op>(write: Write<Op>, resubmitted: boolean, part: boolean): Write<Op> {
  const { origin, acceptTime, client, clientTime, key, operation } = write;
  const draft: Draft<Op> = { origin, acceptTime, client, clientTime, key, operation };
  if (write.date !== undefined) draft.date = write.date;
  if (resubmitted) draft.resubmitted = true;
  if (part) draft.part = true;
  return draft;
}

/** The causal metadata of a write. */
export type Causality = Pick<Write<never>, 'after' | 'over' | 'overToo' | 'spares' | 'replaced' | 'summary'>;

/** True if any of these fields is set. */
export function hasMetadata({ after, over, overToo, replaced }: Causality): boolean {
  return after !== undefined || over !== undefined || overToo !== undefined || replaced !== undefined;
}

/** Returns the write with these fields. */
export function withCausality<Op>(write: Write<Op>, known: Causality): Write<Op> {
  return hasMetadata(known) || known.spares !== undefined || known.summary !== undefined ? copyOf(write, known) : write;
}

/** Returns the write with another operation. */
export function withOperation<Op>(write: Write<Op>, operation: Op): Write<Op> {
  const draft = copyOf(write, write);
  draft.operation = operation;
  return draft;
}

function copyOf<Op>(write: Write<Op>, known: Causality): Draft<Op> {
  const { after = write.after, over = write.over, overToo = write.overToo, replaced = write.replaced } = known;
  const draft: Draft<Op> = marked(write, write.resubmitted === true, write.part === true);
  if (after !== undefined) draft.after = after;
  if (over !== undefined) draft.over = over;
  if (overToo !== undefined) draft.overToo = overToo;
  if (replaced !== undefined) draft.replaced = replaced;
  const { spares = write.spares, summary = write.summary } = known;
  if (spares !== undefined) draft.spares = spares;
  if (summary !== undefined) draft.summary = summary;
  return draft;
}

/** The stamp of a write, without the write. */
export function stampOf({ origin, acceptTime }: AcceptStamp): AcceptStamp {
  return { origin, acceptTime };
}

export function hasSameStamp(a: AcceptStamp, b: AcceptStamp): boolean {
  return a.acceptTime === b.acceptTime && a.origin === b.origin;
}

/** True if the write was moved to an origin that no replica runs under. */
export function isMoved({ origin }: AcceptStamp): boolean {
  return isQuarantineId(replicaIdOf(origin));
}

/** True if both are parts of one batch, under one stamp. */
export function areOneBatch<Op>(a: Write<Op>, b: Write<Op>): boolean {
  const isPart = a.part === true && b.part === true && hasSameStamp(a, b);
  return isPart && a.client === b.client && a.clientTime === b.clientTime && a.resubmitted === b.resubmitted;
}

/** Identifies a write. The parts of a batch share a stamp, but not a key. */
export type WriteId = Pick<Write<never>, 'origin' | 'acceptTime' | 'key'>;

export function nameWrite(write: WriteId): string {
  return `${nameStamp(write)} ${write.key}`;
}

/** Names an operation, or a batch, whatever its stamp. */
export function nameOperation<Op>({ client, clientTime }: Pick<Write<Op>, 'client' | 'clientTime'>): string {
  return `${clientTime} ${client}`;
}

export function nameStamp({ origin, acceptTime }: AcceptStamp): string {
  return `${acceptTime}@${origin}`;
}

/** The cluster-wide rule for which replica id wins on equal accept times. */
export type TieBreak = 'higher' | 'lower';

export type StampOrder = (a: AcceptStamp, b: AcceptStamp) => number;

/** The total order of writes. */
export function stampOrder(tieBreak: TieBreak): StampOrder {
  const direction = tieBreak === 'higher' ? 1 : -1;
  return (a, b) => {
    // Returning the difference would allocate a heap number.
    if (a.acceptTime !== b.acceptTime) return a.acceptTime < b.acceptTime ? -1 : 1;
    return direction * compareOrigins(a.origin, b.origin);
  };
}

/** A position in the run of an origin, which is ordered by accept time and then by key. */
export interface RunPosition {
  readonly acceptTime: number;
  /** Null: after all writes of that accept time. */
  readonly key: string | null;
}

export const RUN_END: RunPosition = { acceptTime: Number.POSITIVE_INFINITY, key: null };

export function compareRunPositions(a: RunPosition, b: RunPosition): number {
  // Returning the difference would allocate a heap number.
  if (a.acceptTime !== b.acceptTime) return a.acceptTime < b.acceptTime ? -1 : 1;
  if (a.key === b.key) return 0;
  if (a.key === null) return 1;
  return b.key === null ? -1 : compareKeys(a.key, b.key);
}

/** The position after all writes up to this accept time. */
export function afterTime(acceptTime: number): RunPosition {
  return { acceptTime, key: null };
}

export function minPosition(a: RunPosition, b: RunPosition): RunPosition {
  return compareRunPositions(a, b) <= 0 ? a : b;
}
