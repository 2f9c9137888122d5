import { type Content, type MethodName, NOTHING } from './calls.js';
import { DatabaseError } from './database-error.js';
import type { Change, Entry } from './session-table.js';

/* Distinguishes retries from new calls. */

export const OPEN = 'open_connection';

/** Identifies a call within its session. */
export interface Sequenced {
  /** The sequence number; null if the call is not deduplicated. */
  readonly seq: bigint | null;
  /** The arrival time, from `performance.now()`. */
  readonly receivedAt: number;
}

/** The last sequenced call that took effect, and its reply. */
export type LastCall = Pick<Entry, 'seq' | 'method' | 'reply'>;

/** Returns the session update that records a sequenced call. */
export function mark(method: MethodName, { seq }: Sequenced, reply = NOTHING): Change {
  return seq === null ? {} : { seq, method, reply };
}

/**
 * Returns the stored reply to a call that already took effect; null if the call is new or was read-only. Throws if a
 * later call took effect, or if the call arrived before the session was opened: its client has abandoned it.
 */
export function replyTo(
  last: LastCall,
  method: MethodName,
  { seq }: Sequenced,
  predatesSession = false,
): Content | null {
  if (seq === null || last.seq === null) return null;
  if (seq === last.seq && last.method === method && !predatesSession) return last.reply;
  if (seq > last.seq && !predatesSession) return null;
  const before = seq === last.seq ? `${last.method} had the same seq_id` : 'a later call took effect before';
  throw new DatabaseError('08P01', `seq_id ${seq} is not new: ${before}`, 'Give each call a higher seq_id.');
}

/** True for a duplicate of the last call, or one that was delayed while the session continued. */
export function isRepeatedOpen({ seq: last, method, wasUsedSince }: Entry, { seq }: Sequenced): boolean {
  if (seq === null || last === null || seq > last) return false;
  return wasUsedSince || (seq === last && method === OPEN);
}
