import { BaristaError } from '../../base/errors.js';
import { isSameReplica, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import type { Clock } from '../../base/time.js';
import { describeHistory, kinship } from '../core/membership/kinship.js';
import { VersionVector } from '../core/model/version-vector.js';
import type { ClockKind } from '../core/time/clock.js';
import type { CurrentCore } from './current-core.js';

/** How long a refusal is remembered. A peer that is still there is refused again sooner. */
const KEPT_MS = 180_000;
const KEPT_MAX = 16;

/** A replica and its history. */
export interface Party {
  readonly origin: Origin;
  readonly seen: VersionVector;
}

/** What a link says about the peer at its address. */
export interface Expectation {
  /** The ID of the replica that was there before; null if there was none. */
  readonly former?: ReplicaId | null;
  /** True if an operator has named the peer here, so that it does not matter whom the peer expects. */
  readonly isChosen?: boolean;
  /** True if nobody has named the peer, so that it stands for all the IDs of its cluster. */
  readonly isDiscovered?: boolean;
}

interface Refusal {
  readonly origin: Origin;
  readonly error: BaristaError;
  readonly at: number;
}

/** Refuses a peer that has unrelated data under a known ID or address, and remembers that for the status. */
export class UnrelatedPeers {
  /** Set by a `LinkKeeper` that repairs links. Without one, each link is an operator's request. */
  areRefused = false;
  readonly #current: CurrentCore;
  readonly #clock: Clock;
  readonly #refusals = new Map<ReplicaId, Refusal>();

  constructor(current: CurrentCore, clock: Clock) {
    this.#current = current;
    this.#clock = clock;
  }

  /** The recent refusals, each with the peer's ID. */
  get notices(): readonly (readonly [peer: ReplicaId, text: string])[] {
    return this.#recent.map(({ origin, error }) => [replicaIdOf(origin), error.message]);
  }

  /** Returns the error that refuses a peer; null if the two may sync. `peer.seen` must be its whole vector. */
  check(peer: Party, link: Expectation = {}): BaristaError | null {
    if (!this.areRefused) return null;
    const { replica } = this.#current;
    const own = { origin: replica.origin, seen: replica.seen() };
    const { clock } = replica.terms;
    // The refusal ends as soon as the expected replica is back.
    const id = link.former ?? replicaIdOf(peer.origin);
    const isExpected =
      id !== replicaIdOf(peer.origin) || (link.isDiscovered === true && shareOnlyIds(own.seen, peer.seen));
    this.#refusals.delete(id);
    if (own.seen.has(peer.origin) && peer.seen.has(own.origin)) return null;
    if (!isMistaken(own, peer, clock, isExpected) && (link.isChosen || !isMistaken(peer, own, clock))) return null;

    const error = unrelatedError(own, peer);
    if (this.#refusals.size === KEPT_MAX) this.#refusals.delete(this.#refusals.keys().next().value as ReplicaId);
    this.#refusals.set(id, { origin: peer.origin, error, at: this.#clock.now() });
    return error;
  }

  /** The recent refusal of this origin, for a message without a whole vector; null if there is none. */
  lastOf(origin: Origin): BaristaError | null {
    if (this.#refusals.size === 0 || this.#current.replica.seen().has(origin)) return null;
    return this.#recent.find((refusal) => refusal.origin === origin)?.error ?? null;
  }

  get #recent(): readonly Refusal[] {
    // The wall clock may have been set back.
    return [...this.#refusals.values()].filter(({ at }) => Math.abs(this.#clock.now() - at) < KEPT_MS);
  }
}

/**
 * True if `caller` takes `called` for a replica that it has met before, and their data is unrelated. A first meeting is
 * never a mistake, since an operator has asked for it. `isExpected` says that this is none, whatever the ID of `called`.
 */
function isMistaken(caller: Party, called: Party, clock: ClockKind, isExpected = false): boolean {
  if (called.seen.highestTime() === 0) return false;
  // If release 0.8.0 takes the caller for another replica, it meets the caller and the later incarnations of its own ID. So
  // then only writes show what the two share.
  const entries = [...called.seen.entries()];
  const isConfused = hasNamesake(called.seen, caller);
  const isOnlyMet = ([it, time]: readonly [Origin, number]): boolean =>
    time === 0 && it !== called.origin && caller.seen.has(it);
  const found = new VersionVector(entries.filter((entry) => !isConfused || !isOnlyMet(entry)));
  // The called replica has chosen to meet the caller, or the caller expects nobody.
  if (found.has(caller.origin) || (!isExpected && !hasNamesake(caller.seen, { ...called, seen: found }))) return false;

  const kin = kinship(caller.seen, found, clock);
  // Replicas that have synced only with each other are a cluster of their own, whatever their IDs.
  const isAlone = entries.every(([origin]) => isSameReplica(origin, called.origin) || caller.seen.has(origin));
  return kin === 'unrelated' || (kin === 'replacement' && !isAlone);
}

/** True if the vector lists an origin with the ID of a replica that this replica does not know. */
function hasNamesake(seen: VersionVector, of: Party): boolean {
  return [...seen.entries()].some(([origin]) => isSameReplica(origin, of.origin) && !of.seen.has(origin));
}

/** True if the vectors have an ID in common, and no origin. */
function shareOnlyIds(one: VersionVector, other: VersionVector): boolean {
  const ids = new Set(Array.from(one.entries(), ([origin]) => replicaIdOf(origin)));
  const origins = Array.from(other.entries(), ([origin]) => origin);
  return origins.some((origin) => ids.has(replicaIdOf(origin))) && !origins.some((origin) => one.has(origin));
}

/** The remedy is a part of the message, because the peer receives no advice. */
function unrelatedError(own: Party, peer: Party): BaristaError {
  const message =
    `${own.origin} and ${peer.origin} have unrelated data: one has writes of ${describeHistory(own.seen)}, ` +
    `the other of ${describeHistory(peer.seen)}. Both keep their writes. Correct the peer's address, or merge the two ` +
    `for good with \`barista link ${replicaIdOf(peer.origin)}=HOST:PORT\` at replica ${replicaIdOf(own.origin)}`;
  return new BaristaError('ERR_CLUSTER_MISMATCH', message);
}
