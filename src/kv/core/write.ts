import { type ClientId, compareKeys, compareOrigins, type Origin } from '../../base/ids.js';
import type { Summary } from '../../base/summary-codec.js';

/*
 * Writes, and the logical time of a cluster: the stamp of each write, the order of stamps, the clock that gives them, and
 * the vectors that say up to which stamp a replica holds all.
 */

/** Orders the writes, the same everywhere: by accept time, then by origin. The parts of a batch share a stamp. */
export interface AcceptStamp {
  readonly origin: Origin;
  /** The reading of the origin's clock that the write got: strictly increasing for each origin, from 1. */
  readonly acceptTime: number;
}

/** One operation as the log keeps it. (client, clientTime) names the operation for good, also across retries. */
export interface Write<Op> extends AcceptStamp {
  readonly client: ClientId;
  readonly clientTime: number;
  readonly key: string;
  readonly operation: Op;
  /**
   * Set if a replica of an earlier edition accepted the operation a second time. It takes effect here, whether or not
   * its first stamp turns up.
   */
  readonly resubmitted?: true;
  /**
   * Set if the write is a part of a batch: writes on other keys may have the same stamp, client and client time. Every
   * transfer has them together, and reads of several keys show all of them or none.
   */
  readonly part?: true;
  /**
   * This operation, and every later one of its client, stands after this accept time wherever it is accepted. The
   * session had heard of that time before it first sent the operation. Absent: 0.
   */
  readonly after?: number;
  /**
   * For a blind write or a patch: the blind write that stood on the key when this one was accepted, and was overwritten by it, as
   * far as the replica claimed that. If it was of the same client, its own `over` is passed on instead. Absent: there
   * was none.
   */
  readonly over?: AcceptStamp;
  /**
   * For each origin, the last write that had changed the value since, and so was overwritten too. Also the writes
   * before `over` that a pruned write of the same client was written over. Absent: there are none.
   */
  readonly overToo?: readonly AcceptStamp[];
  /**
   * Set once a write that knew this one has overwritten it for good, and its value was dropped. Only its name is left,
   * for retries to yield to. The operation means nothing.
   */
  readonly replaced?: true;
  /** Set in a base that stands for more than one put or delete. */
  readonly summary?: Summary;
}

/**
 * A write whose fields are still being set. Every write that is read or accepted is built so, since Node.js 20 takes
 * microseconds to spread an object and add fields.
 */
type Draft<Op> = { -readonly [Field in keyof Write<Op>]: Write<Op>[Field] };

/** Returns the write with these marks, and no others. */
export function marked<Op>(write: Write<Op>, resubmitted: boolean, part: boolean): Write<Op> {
  const { origin, acceptTime, client, clientTime, key, operation } = write;
  const draft: Draft<Op> = { origin, acceptTime, client, clientTime, key, operation };
  if (resubmitted) draft.resubmitted = true;
  if (part) draft.part = true;
  return draft;
}

/** The fields in which a write speaks of others on its key. */
export type Knowledge = Pick<Write<never>, 'after' | 'over' | 'overToo' | 'replaced' | 'summary'>;

/** True if any of these fields is set. */
export function saysMore({ after, over, overToo, replaced }: Knowledge): boolean {
  return after !== undefined || over !== undefined || overToo !== undefined || replaced !== undefined;
}

/** Returns the write with these fields. */
export function withKnowledge<Op>(write: Write<Op>, known: Knowledge): Write<Op> {
  return saysMore(known) || known.summary !== undefined ? copyOf(write, known) : write;
}

/** Returns the write with another operation. */
export function withOperation<Op>(write: Write<Op>, operation: Op): Write<Op> {
  const draft = copyOf(write, write);
  draft.operation = operation;
  return draft;
}

function copyOf<Op>(write: Write<Op>, known: Knowledge): Draft<Op> {
  const { after = write.after, over = write.over, overToo = write.overToo, replaced = write.replaced } = known;
  const draft: Draft<Op> = marked(write, write.resubmitted === true, write.part === true);
  if (after !== undefined) draft.after = after;
  if (over !== undefined) draft.over = over;
  if (overToo !== undefined) draft.overToo = overToo;
  if (replaced !== undefined) draft.replaced = replaced;
  const { summary = write.summary } = known;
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

/** True if both are parts of one batch, under one stamp. */
export function areOneBatch<Op>(a: Write<Op>, b: Write<Op>): boolean {
  const isPart = a.part === true && b.part === true && hasSameStamp(a, b);
  return isPart && a.client === b.client && a.clientTime === b.clientTime && a.resubmitted === b.resubmitted;
}

/** Tells a write from all others: parts of a batch have one stamp, and each a key of its own. */
export type WriteId = Pick<Write<never>, 'origin' | 'acceptTime' | 'key'>;

/** Names a write among all. */
export function nameWrite(write: WriteId): string {
  return `${nameStamp(write)} ${write.key}`;
}

/** Names an operation, or a batch, whatever its stamp. */
export function nameOperation<Op>({ client, clientTime }: Pick<Write<Op>, 'client' | 'clientTime'>): string {
  return `${clientTime} ${client}`;
}

/** Writes a stamp as text. */
export function nameStamp({ origin, acceptTime }: AcceptStamp): string {
  return `${acceptTime}@${origin}`;
}

/** Says which replica id wins on equal accept times. It is the same in the whole cluster. */
export type TieBreak = 'higher' | 'lower';

export type StampOrder = (a: AcceptStamp, b: AcceptStamp) => number;

/** The total order of writes. */
export function stampOrder(tieBreak: TieBreak): StampOrder {
  const direction = tieBreak === 'higher' ? 1 : -1;
  return (a, b) => {
    // Do not return the difference: each number that large is allocated.
    if (a.acceptTime !== b.acceptTime) return a.acceptTime < b.acceptTime ? -1 : 1;
    return direction * compareOrigins(a.origin, b.origin);
  };
}

/**
 * The place of a write in the run of its origin. Runs are in the order of accept times. The parts of a batch share
 * theirs, and are in the order of their keys.
 */
export interface RunPlace {
  readonly acceptTime: number;
  /** Null stands for the place after all writes of that accept time. */
  readonly key: string | null;
}

/** The place after every other. */
export const RUN_END: RunPlace = { acceptTime: Number.POSITIVE_INFINITY, key: null };

export function compareRunPlaces(a: RunPlace, b: RunPlace): number {
  // A comparison, because differences of such large numbers take memory.
  if (a.acceptTime !== b.acceptTime) return a.acceptTime < b.acceptTime ? -1 : 1;
  if (a.key === b.key) return 0;
  if (a.key === null) return 1;
  return b.key === null ? -1 : compareKeys(a.key, b.key);
}

/** The place after all writes up to this accept time. */
export function behindTime(acceptTime: number): RunPlace {
  return { acceptTime, key: null };
}

export function firstPlace(a: RunPlace, b: RunPlace): RunPlace {
  return compareRunPlaces(a, b) <= 0 ? a : b;
}
