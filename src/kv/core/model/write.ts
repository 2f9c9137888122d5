import { isDeviceClient } from '../../../base/device-id.js';
import {
  type ClientId,
  compareKeys,
  compareOrigins,
  isQuarantineId,
  type Origin,
  replicaIdOf,
} from '../../../base/ids.js';
import type { Summary } from '../../../base/summary-codec.js';

/*
 * Bayou's rule (Terry et al., SOSP 1995): the replica that accepts a write stamps it with its own clock and identity,
 * without asking any other. Every replica sorts writes by these stamps, in whichever order they arrive. Replicas that
 * have the same writes therefore apply them in the same order, and compute the same values (keys/key-history.ts).
 *
 * `AcceptStamp`, `stampOrder` and the required fields of `Write` are that rule. The optional fields of a write serve
 * expiry, batches, conflicts, devices and compaction. `stampOrder` reads none of them.
 */

/** The timestamp of a write. Stamps are totally ordered by accept time, then origin. A batch has one stamp. */
export interface AcceptStamp {
  /** The replica that accepted the write: its ID, and the incarnation of its data directory. */
  readonly origin: Origin;
  /** The reading of the origin's clock that the write got: strictly increasing for each origin, from 1. */
  readonly acceptTime: number;
}

/** The cluster-wide rule for which replica id wins on equal accept times. */
export type TieBreak = 'higher' | 'lower';

export type StampOrder = (a: AcceptStamp, b: AcceptStamp) => number;

/** The total order of writes: negative if `a` is applied before `b`. Of two puts, the one that is applied last wins. */
export function stampOrder(tieBreak: TieBreak): StampOrder {
  const direction = tieBreak === 'higher' ? 1 : -1;
  return (a, b) => {
    // Returning the difference would allocate a heap number.
    if (a.acceptTime !== b.acceptTime) return a.acceptTime < b.acceptTime ? -1 : 1;
    return direction * compareOrigins(a.origin, b.origin);
  };
}

/** An operation in the log. (client, clientTime) identifies it permanently, also across retries. */
export interface Write<Op> extends AcceptStamp {
  readonly client: ClientId;
  /** The client's sequence number. A retry repeats it, but gets a second stamp if another replica accepts it. */
  readonly clientTime: number;
  readonly key: string;
  readonly operation: Op;

  // Expiry and batches.

  /** The time of day at which it was accepted, in the unit of accept times. Absent: the accept time is close enough. */
  readonly date?: number;
  /** Set in each part of a batch. The parts share stamp, client and client time, and replicate together. */
  readonly part?: true;

  // What the writer knew, which tells an update from a conflict (keys/causality.ts). A *blind* write is one that does
  // not read the value: a put or delete. It *replaces* its client's earlier writes on the key, so they can be pruned.

  /**
   * For a blind write or patch: the last blind write that it overwrote, if any. A replaced write is skipped, because it
   * may be pruned: if a client overwrites A with B, and then replaces B with C, both B and C name A.
   */
  readonly over?: AcceptStamp | undefined;
  /** Also overwritten: each origin's last change after `over`, and what the writes that it replaces overwrote. */
  readonly overToo?: readonly AcceptStamp[] | undefined;
  /**
   * For a blind write: it does not replace its client's writes up to this accept time. Absent: 0. One of those may be
   * part of a conflict, which would vanish if it were pruned (keys/recording.ts).
   */
  readonly keepsOwnWritesUpTo?: number | undefined;

  // Lower bounds on the write's accept time. A write has at most one (`Bound`).

  /**
   * For a session's write: every replica stamps it, and its client's later writes, after this accept time. Absent: 0.
   */
  readonly after?: number | undefined;
  /** For a device's write: when the device made it, as its server estimates, in the unit of accept times. */
  readonly madeAt?: number;
  /**
   * For a device's write, instead of `madeAt`: it has lost to a write that was made later, and takes no effect
   * (overruling.ts).
   */
  readonly overruled?: true;

  // Accept times that a replica records only if every member can read them (membership/release-gate.ts).

  /**
   * For a device's write: a put or delete that was made after this time overrules it, whatever its kind. A total has that
   * of the put or delete with which its value began.
   */
  readonly placedAt?: number;
  /**
   * The key's earlier records had ended before this time. A write that creates a record has it, and so do its total and a
   * patch that needs it (keys/record-life.ts).
   */
  readonly bornAt?: number;

  // What pruning and compaction leave.

  /**
   * Set once the value was dropped, because it was knowingly overwritten or has expired. Its client and client time
   * stay, so that a retry is still recognized. Its expiry stays for late operations.
   */
  readonly valueDropped?: true | undefined;
  /** Set in a *base*, the write that stands for a key's compacted writes, if they are more than one put or delete. */
  readonly summary?: Summary | undefined;

  // Only in writes of earlier releases.

  /** Set if the operation was accepted a second time, and takes effect at this stamp (resubmitted.ts). */
  readonly resubmitted?: true;
}

/** A write under construction. */
export type Draft<Op> = { -readonly [Field in keyof Write<Op>]: Write<Op>[Field] };

/**
 * Creates a write that has all common fields. If they were added on demand, writes would have dozens of hidden classes,
 * and V8 would look up each field in a hash table.
 */
export function newWrite<Op>(
  origin: Origin,
  acceptTime: number,
  client: ClientId,
  clientTime: number,
  key: string,
  operation: Op,
): Draft<Op> {
  return {
    origin,
    acceptTime,
    client,
    clientTime,
    key,
    operation,
    after: undefined,
    over: undefined,
    overToo: undefined,
    keepsOwnWritesUpTo: undefined,
    valueDropped: undefined,
    summary: undefined,
  };
}

/** Returns the write without its value. `emptied` is what remains of its operation. */
export function withoutValue<Op>(write: Write<Op>, emptied: Op): Write<Op> {
  const draft = copyOf(write, write);
  draft.operation = emptied;
  draft.valueDropped = true;
  return draft;
}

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

/** The flags of a write. An absent one is not set. */
interface Flags {
  readonly resubmitted?: boolean | undefined;
  readonly part?: boolean | undefined;
}

/** Returns the write with these flags and its date, and no metadata. */
export function marked<Op>(write: Write<Op>, { resubmitted, part }: Flags): Write<Op> {
  const { origin, acceptTime, client, clientTime, key, operation } = write;
  const draft: Draft<Op> = newWrite(origin, acceptTime, client, clientTime, key, operation);
  if (write.date !== undefined) draft.date = write.date;
  if (resubmitted) draft.resubmitted = true;
  if (part) draft.part = true;
  return draft;
}

/** Returns the write with its flags and its date, and no metadata. */
export function withFlags<Op>(write: Write<Op>): Write<Op> {
  return marked(write, write);
}

/** Returns the write with its date, and neither flags nor metadata. */
export function plainOf<Op>(write: Write<Op>): Write<Op> {
  return marked(write, {});
}

/** The fields that bound the position of a write from below. A write has at most one of them. */
export type Bound = Pick<Write<never>, 'after' | 'madeAt' | 'overruled'>;

/** The bound of an overruled write, which counts as made before all others. */
export const OVERRULED_BOUND = 1;

/** The earliest time at which a device's write counts as made. */
export const MADE_MIN = OVERRULED_BOUND + 1;

/** The lower bound of the write's accept time at any replica. The disk and wire formats encode it as one field. */
export function boundOf({ after, madeAt, overruled }: Bound): number | undefined {
  return overruled === true ? OVERRULED_BOUND : (after ?? madeAt);
}

/** The inverse of `boundOf`, for a write of this client. */
export function setBound(draft: Pick<Draft<never>, keyof Bound>, client: ClientId, bound: number): void {
  if (!isDeviceClient(client)) draft.after = bound;
  else if (bound === OVERRULED_BOUND) draft.overruled = true;
  else draft.madeAt = bound;
}

/** Returns the write with another bound. */
export function withBound<Op>(write: Write<Op>, bound: number): Write<Op> {
  const fields = {};
  setBound(fields, write.client, bound);
  return copyOf(write, fields);
}

/** The causal metadata of a write. */
export type Causality = Pick<
  Write<never>,
  keyof Bound | 'placedAt' | 'bornAt' | 'over' | 'overToo' | 'keepsOwnWritesUpTo' | 'valueDropped' | 'summary'
>;

/** True if any of these fields is set, not counting `keepsOwnWritesUpTo` and `summary`. */
export function hasMetadata(known: Causality): boolean {
  const { over, overToo, valueDropped } = known;
  if (known.placedAt !== undefined || known.bornAt !== undefined) return true;
  return boundOf(known) !== undefined || over !== undefined || overToo !== undefined || valueDropped !== undefined;
}

/** Returns the write with these fields. */
export function withCausality<Op>(write: Write<Op>, known: Causality): Write<Op> {
  return hasMetadata(known) || known.keepsOwnWritesUpTo !== undefined || known.summary !== undefined
    ? copyOf(write, known)
    : write;
}

/** How far a time precedes a write, as the formats encode it. A corrected clock may have moved the write to before it. */
export function distanceTo({ acceptTime }: AcceptStamp, time: number): number {
  return Math.max(acceptTime - time, 0);
}

/** Returns the write with another operation. */
export function withOperation<Op>(write: Write<Op>, operation: Op): Write<Op> {
  const draft = copyOf(write, write);
  draft.operation = operation;
  return draft;
}

function copyOf<Op>(write: Write<Op>, known: Causality): Draft<Op> {
  const { after, madeAt, overruled } = boundOf(known) === undefined ? write : known;
  const { over = write.over, overToo = write.overToo, valueDropped = write.valueDropped } = known;
  const draft: Draft<Op> = withFlags(write);
  if (after !== undefined) draft.after = after;
  if (madeAt !== undefined) draft.madeAt = madeAt;
  if (overruled !== undefined) draft.overruled = overruled;
  const { placedAt = write.placedAt, bornAt = write.bornAt } = known;
  if (placedAt !== undefined) draft.placedAt = placedAt;
  if (bornAt !== undefined) draft.bornAt = bornAt;
  if (over !== undefined) draft.over = over;
  if (overToo !== undefined) draft.overToo = overToo;
  if (valueDropped !== undefined) draft.valueDropped = valueDropped;
  const { keepsOwnWritesUpTo = write.keepsOwnWritesUpTo, summary = write.summary } = known;
  if (keepsOwnWritesUpTo !== undefined) draft.keepsOwnWritesUpTo = keepsOwnWritesUpTo;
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

/** True if the write was moved to an origin that no replica runs under, as when a fork is resolved (forks/). */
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

/** A position in the *run* of an origin: its writes, ordered by accept time and then by key. */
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
