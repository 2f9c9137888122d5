import type { BaristaError, ErrorCode } from '../errors.js';

/* The classification of error codes that every retry decision uses. */

/**
 * What a client does after a replica failed to serve a request:
 *
 * - `unreached`: the request may or may not have arrived. Try another replica, or the same one later. A write keeps its
 *   client time.
 * - `refused`: the replica temporarily cannot serve the request. Retry in the same way.
 * - `unable`: the replica cannot serve the request, even later. Try another.
 */
type FailureClass = 'unreached' | 'refused' | 'unable';

/**
 * Maps error codes to what the client does next, for sessions and commands alike; `clients/python` has the same table.
 * A code that is not listed means that no replica will serve the request.
 */
const FAILURE_CLASSES: Partial<Record<ErrorCode, FailureClass>> = {
  ERR_CONN: 'unreached',
  ERR_TIMEOUT: 'unreached',
  ERR_CLOSED: 'unreached',
  ERR_OVERLOADED: 'refused',
  ERR_STORAGE: 'refused',
  ERR_COPIED: 'refused',
  ERR_CLOCK_DRIFT: 'refused',
  // The replica refuses reads of several keys while it catches up on missed writes.
  ERR_BEHIND: 'refused',
  ERR_PROCEDURE: 'unable',
  ERR_CORRUPT: 'unable',
  ERR_PARTIAL: 'unable',
  // The replica lacks a method of a later release, or the service that has it.
  ERR_UNKNOWN_METHOD: 'unable',
};

/** Returns null if no other replica would serve the request either. */
export function classifyFailure(code: ErrorCode): FailureClass | null {
  return FAILURE_CLASSES[code] ?? null;
}

/** True if the peer did not respond: there is no connection, or the request timed out. */
export function isUnreachable(code: ErrorCode): boolean {
  return code === 'ERR_CONN' || code === 'ERR_TIMEOUT';
}

/** The errors with which another replica, a replica of another cluster, or another program answers a peer's call. */
const OF_STRANGERS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'ERR_IDENTITY',
  'ERR_CLUSTER_MISMATCH',
  'ERR_VERSION_MISMATCH',
  'ERR_TLS',
  'ERR_PROTOCOL',
  'ERR_FRAME_TOO_LARGE',
  'ERR_UNKNOWN_METHOD',
]);

/** True if the peer may not be at the address that was called: nothing responded there, or something else may have. */
export function mayBeElsewhere(code: ErrorCode | null): boolean {
  return code !== null && (isUnreachable(code) || OF_STRANGERS.has(code));
}

/** True if the same replica is likely to serve the same request shortly. */
export function isTransient(code: ErrorCode): boolean {
  return isUnreachable(code) || code === 'ERR_OVERLOADED';
}

/** True if a write to the store may have been accepted although it failed with this code. */
export function mayBeAccepted(code: ErrorCode): boolean {
  return classifyFailure(code) === 'unreached' || code === 'ERR_STORAGE';
}

/** True if a member could not reach a leader with a quorum. It retries, since an election may be in progress. */
export function isLeaderUnavailable(code: ErrorCode): boolean {
  return classifyFailure(code) === 'unreached' || code === 'ERR_NO_MAJORITY';
}

/** True if a request to a group may still commit: it may be in flight, also from a follower to the leader. */
export function mayStillCommit(code: ErrorCode): boolean {
  return isLeaderUnavailable(code) || code === 'ERR_OUTCOME';
}

/** True if a replica refused a request to a group because it is not a member. Waiting does not change that. */
export function isFromNonMember({ code, reason }: BaristaError): boolean {
  return code === 'ERR_GROUP' && reason !== 'not-bootstrapped';
}
