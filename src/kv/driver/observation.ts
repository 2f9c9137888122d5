import type { ErrorCode } from '../../base/errors.js';
import { incarnationOf, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { retiredPeers } from '../core/membership/retired-peers.js';
import type { Backlog } from '../core/messages/admin.js';
import { VersionVector } from '../core/model/version-vector.js';
import { dateOf } from '../core/model/write.js';
import type { ReplicaStorage } from '../core/ports/storage.js';
import type { Replica } from '../core/replica/replica.js';
import type { UnsentCount } from '../core/replica/unsent-writes.js';
import { HYBRID_TICKS_PER_MS } from '../core/time/clock.js';
import type { Clocks } from '../core/time/time-of-day.js';
import type { Link } from './link/link.js';
import type { PullCounts } from './link/pulls.js';

/** The number of links, and of members that compaction waits for, that an observation names. */
const NAMED_MAX = 256;

/** The state of a replica at one moment, for operators. */
export interface Observation {
  readonly origin: Origin;
  /** The reason why the replica refuses writes; null if it accepts them. */
  readonly refusal: string | null;
  /** True while the storage cannot be read or written. */
  readonly storageFails: boolean;
  /** The member with the lowest incarnation. Linked replicas agree on it, and other clusters have another. */
  readonly oldestMember: Origin;
  /** True if the replica knows no other member. */
  readonly isAlone: boolean;
  /** True while the replica lacks much of the store. */
  readonly isCatchingUp: boolean;
  /** False while clients should prefer another replica for that reason. */
  readonly takesTraffic: boolean;
  /** The writes among `Status.unsent`. */
  readonly unsent: number;
  readonly logWrites: number;
  readonly keys: number;
  readonly tombstones: number;
  /** The conflicts that are kept beside the log, and those that were dropped for lack of room since the start. */
  readonly conflicts: number;
  readonly evicted: number;
  /** The ranges of keys that were found equal to a peer's, and the keys that were repaired, since the start. */
  readonly equal: number;
  readonly repaired: number;
  /** The age of the oldest write that a member may lack, in milliseconds; 0 if none, null with a logical clock. */
  readonly unstableMs: number | null;
  /** The members whose reports keep writes from being compacted, if there are such writes. */
  readonly waitsFor: readonly ReplicaId[];
  /** How far the time by which values expire is ahead of the machine's clock, in milliseconds. */
  readonly clockAheadMs: number;
  /** How far the machine's clock is ahead of the others, in milliseconds; negative if behind, null if none is known. */
  readonly clockErrorMs: number | null;
  readonly waiting: Waiting;
  /** The linked replicas, except retired ones. */
  readonly peers: readonly PeerObservation[];
}

/** The number of calls that wait, by what they wait for. */
export interface Waiting {
  /** The disk. */
  readonly flush: number;
  /** Writes that the caller has seen elsewhere, and that are yet to arrive here. */
  readonly arrival: number;
  /** Other replicas, which are yet to hold a write. */
  readonly replication: number;
  /** Changes to watched keys. */
  readonly change: number;
}

/** The exchange with a linked replica. */
export interface PeerObservation {
  readonly peer: ReplicaId;
  /** The code with which the last pull failed; null if it succeeded. */
  readonly error: ErrorCode | null;
  /** True if an operator has paused the link, at either end. */
  readonly isPaused: boolean;
  /** The lower of the two ends' limits; null if there is none. */
  readonly bytesPerSecond: number | null;
  /** False until a pull from the peer has ended, well or not. */
  readonly isTried: boolean;
  readonly pulls: PullCounts;
  /** Milliseconds since this replica held everything that the peer had; null if it never did. */
  readonly currentAgoMs: number | null;
  /** The estimated number of writes that the current pull has yet to deliver. */
  readonly left: number;
  readonly backlog: Backlog;
  /** The local writes that the peer last reported missing; null before its first report. */
  readonly lag: Lag | null;
  /** How far a timestamp that exceeds the drift limit is ahead of the time of day, in milliseconds; 0 if none does. */
  readonly aheadMs: number;
}

export interface Lag {
  readonly writes: number;
  /** The age of the oldest of them, in milliseconds; null with a logical clock. */
  readonly ms: number | null;
}

export interface ObservedParts<Op> {
  readonly core: Replica<Op, unknown>;
  readonly storage: ReplicaStorage<Op>;
  readonly links: ReadonlyMap<ReplicaId, Link<Op>>;
  readonly backlogOf: (link: Link<Op>) => Backlog;
  readonly refusal: string | null;
  readonly waiting: Waiting;
  readonly now: number;
}

export function observe<Op>(parts: ObservedParts<Op>): Observation {
  const { core, storage, links, backlogOf, refusal, waiting, now } = parts;
  const seen = core.seen();
  const isHybrid = core.terms.clock === 'hybrid';
  const today = core.timeOfDay(now);
  const ageOf = (date: number): number | null => (isHybrid ? Math.max((today - date) / HYBRID_TICKS_PER_MS, 0) : null);
  const { stable, members } = core.status;
  const everywhere = new VersionVector([...seen.entries()].map(([origin]) => [origin, stable]));
  const unstable = lagOf(storage, everywhere, seen, ageOf);
  const peers = awaitedLinks(core, links.values())
    .slice(0, NAMED_MAX)
    .map((link): PeerObservation => {
      const { peer, held } = link;
      const { lastError: error, currentAt, drift, isPaused, limit, peerRate } = link.contact;
      const rates = [limit?.throttle.bytesPerSecond, peerRate].flatMap((rate) => rate ?? []);
      const { counts: pulls, progress } = link.pulls;
      return {
        peer,
        error,
        isPaused,
        bytesPerSecond: rates.length === 0 ? null : Math.min(...rates),
        isTried: pulls.ended > 0,
        pulls,
        currentAgoMs: currentAt === null ? null : Math.max(now - currentAt, 0),
        left: progress === null ? 0 : progress.total - progress.done,
        backlog: backlogOf(link),
        lag: held === null ? null : lagOf(storage, held[1], seen, ageOf),
        aheadMs: drift?.aheadMs ?? 0,
      };
    });
  return {
    origin: core.origin,
    refusal: refusal ?? core.incarnation.copied,
    storageFails: refusal !== null,
    oldestMember: members.reduce(older, core.origin),
    isAlone: members.every((member) => member === core.origin),
    isCatchingUp: core.status.isCatchingUp,
    takesTraffic: core.status.takesTraffic,
    unsent: unsentOf(core, links.values())?.writes ?? 0,
    logWrites: storage.size,
    ...core.status.counts,
    ...core.status.comparisons,
    unstableMs: unstable.ms,
    waitsFor: unstable.writes === 0 ? [] : core.membership.waitsFor().slice(0, NAMED_MAX).map(replicaIdOf),
    clockAheadMs: Math.max((core.reader.claimed.utc(now) ?? 0) - Math.floor(now), 0),
    clockErrorMs: isHybrid ? errorOf(Math.floor(now), core.clocks(now)) : null,
    waiting,
    peers,
  };
}

function older(a: Origin, b: Origin): Origin {
  const lead = incarnationOf(b) - incarnationOf(a);
  return lead > 0 || (lead === 0 && a < b) ? a : b;
}

/** Without an agreed time, a clock is as right as the peer that is closest to it. */
function errorOf(own: number, { agreed, peers }: Clocks): number | null {
  const errors = agreed === null ? peers.flatMap(({ time }) => (time === null ? [] : own - time)) : [own - agreed];
  return errors.sort((a, b) => Math.abs(a) - Math.abs(b))[0] ?? null;
}

type Members = Pick<Replica<unknown, unknown>, 'membership'>;

/** The links, except those to retired replicas that have not returned. */
export function awaitedLinks<L extends { readonly peer: ReplicaId }>(
  { membership }: Members,
  links: Iterable<L>,
): readonly L[] {
  const gone = retiredPeers(membership.retired, membership.view());
  return [...links].filter(({ peer }) => !gone.has(peer));
}

/** Counts the own writes that no peer is known to have; null if the replica has never had a peer. */
export function unsentOf<Op>(core: Replica<Op, unknown>, links: Iterable<Link<Op>>): UnsentCount | null {
  const awaited = awaitedLinks(core, links);
  if (awaited.length === 0 && core.membership.alone) return null;
  return core.status.unsent(heldBy(core, awaited));
}

/** The vectors of the peers. That of an incarnation that has ended says nothing about its successor. */
export function heldBy<Op>({ membership }: Members, links: Iterable<Link<Op>>): readonly VersionVector[] {
  return [...links].flatMap(({ held }) => (held === null || membership.hasEnded(held[0]) ? [] : [held[1]]));
}

/** True if the replica was retired, and has not returned. */
export function isRetiredPeer({ membership }: Members, peer: ReplicaId): boolean {
  return !membership.hasMember(peer) && retiredPeers(membership.retired, membership.view()).has(peer);
}

/** The writes in `seen` that the holder of `held` lacks. Writes that have left the log are held by all. */
function lagOf<Op>(
  storage: ReplicaStorage<Op>,
  held: VersionVector,
  seen: VersionVector,
  ageOf: (date: number) => number | null,
): Lag {
  let writes = 0;
  let oldest = Number.POSITIVE_INFINITY;
  for (const [origin, upTo] of held.missing(seen)?.entries() ?? []) {
    const run = storage.run(origin, held.get(origin), upTo);
    const first = run.next();
    run.return?.();
    if (first.done === true) continue;
    oldest = Math.min(oldest, dateOf(first.value));
    writes += Math.max(storage.count(origin, held.get(origin), upTo), 1);
  }
  return { writes, ms: writes === 0 ? ageOf(Number.POSITIVE_INFINITY) : ageOf(oldest) };
}
