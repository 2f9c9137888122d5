import { isQuarantineId, type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { stampsOf } from '../keys/summary.js';
import { beforeGaps, type Gaps, isWithheld } from '../log/gaps.js';
import { branchOf } from '../log/timelines.js';
import type { WriteLog } from '../log/write-log.js';
import type { Membership } from '../membership/membership.js';
import type { Gap } from '../messages/gap.js';
import { iterable } from '../model/sequences.js';
import type { VersionVector } from '../model/version-vector.js';
import type { AcceptStamp, Write } from '../model/write.js';
import type { RestrictedPeers } from './restricted-peers.js';
import type { ReplicaRestrictions, Trust } from './trust.js';

/** The most writes in the log, and the most keys, that one count examines. */
const EXAMINED_MAX = 100_000;
/** How often a count is repeated while further writes become stranded, in milliseconds. */
const RECOUNT_MS = 10_000;

/** The writes of `origin` in `(after, upTo]`. */
type Range = Omit<Gap, 'awaited'>;

/** A count, the ranges that it was made for, and the uptime at which it was made. */
interface Counted {
  readonly count: number;
  readonly starts: string;
  readonly ends: string;
  readonly at: number;
}

interface Upstream {
  readonly origin: Origin;
  readonly seen: VersionVector;
  readonly gaps: readonly Gap[];
}

interface StrandedParts<Op, Value> {
  readonly log: WriteLog<Op, Value>;
  readonly members: Membership;
  readonly gaps: Gaps;
  readonly restricted: RestrictedPeers<Op>;
  readonly trust: Trust<Op> | null;
  /** The number of keys that the peer must repair from this replica. */
  readonly unrepaired: (peer: ReplicaId) => number;
  readonly uptime: () => number;
}

/**
 * Tracks, at a restricted replica, what its trusted peers hold. A write is stranded if such a peer lacks it, does not
 * take it from here, and cannot expect it from its origin. It stays here until the holder of the CA accepts it.
 */
export class Stranded<Op, Value> {
  readonly #parts: StrandedParts<Op, Value>;
  readonly #upstream = new Map<ReplicaId, Upstream>();
  /** The last count for each peer. A count walks the store. */
  readonly #counted = new Map<ReplicaId, Counted>();

  constructor(parts: StrandedParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Records the vector of a trusted peer. Only its batches show its gaps. */
  note(origin: Origin, seen: VersionVector, gaps?: readonly Gap[]): void {
    if (!this.#parts.trust?.own()) return;
    const earlier = this.#upstream.get(replicaIdOf(origin));
    const kept = earlier?.origin === origin ? earlier.gaps : [];
    this.#upstream.set(replicaIdOf(origin), { origin, seen, gaps: gaps ?? kept });
  }

  /** The last vector of each trusted peer. */
  get vectors(): readonly VersionVector[] {
    return [...this.#upstream.keys()].flatMap((peer) => this.#upstreamOf(peer)?.seen ?? []);
  }

  /** The number of stranded writes that the peer lacks. A key's compacted writes count as one. */
  countFor(peer: ReplicaId): number {
    if (this.#upstreamOf(peer) === undefined) return 0;
    // No vector shows some of them, such as the bases of a snapshot whose source was lost.
    return this.countByClaims(peer) || (this.#parts.trust?.own() ? this.#parts.unrepaired(peer) : 0);
  }

  /** Like `countFor`, for the writes that the vectors and gaps show. */
  countByClaims(peer: ReplicaId): number {
    const { trust, members, uptime } = this.#parts;
    const restrictions = trust?.own() ?? null;
    const upstream = this.#upstreamOf(peer);
    if (restrictions === null || upstream === undefined || members.hasEnded(upstream.origin)) return 0;
    const ranges = [...this.#lacked(upstream, restrictions), ...this.#inGaps(upstream)];
    if (ranges.length === 0) return 0;
    const starts = ranges.map((it) => `${it.origin} ${it.after}`).join();
    const ends = ranges.map((it) => it.upTo).join();
    const earlier = this.#counted.get(peer);
    if (earlier?.starts === starts && (earlier.ends === ends || uptime() < earlier.at + RECOUNT_MS))
      return earlier.count;
    // A claim may be all that is left of a write, and the peer needs that too.
    const count = Math.max(1, this.#count(ranges, restrictions));
    this.#counted.set(peer, { starts, ends, at: uptime(), count });
    return count;
  }

  /** Undefined also for a peer that was restricted since. */
  #upstreamOf(peer: ReplicaId): Upstream | undefined {
    const upstream = this.#upstream.get(peer);
    return upstream && this.#parts.restricted.has(peer) ? undefined : upstream;
  }

  #lacked({ origin: peer, seen }: Upstream, restrictions: ReplicaRestrictions): readonly Range[] {
    const { log, members } = this.#parts;
    return [...log.seen.entries()].flatMap(([origin, upTo]) => {
      // A disk went back, and the peer has yet to learn that its writes under these accept times are another branch.
      const fork = log.timelines.forks.find((it) => it.origin === origin && !seen.has(branchOf(it)));
      const after = Math.min(seen.get(origin), fork?.after ?? upTo);
      // Until it does, this replica refuses its batches, even if it has no write of the other branch.
      const isRefused = fork !== undefined && seen.covers(origin, fork.first);
      if ((after >= upTo && !isRefused) || restrictions.isTrustedFor(origin)) return [];
      const isGone = members.hasEnded(origin) || isQuarantineId(replicaIdOf(origin));
      return isGone || fork !== undefined || origin === peer || !seen.has(origin) ? [{ origin, after, upTo }] : [];
    });
  }

  /** The ranges that the peer claims without having all their writes, while this replica has them. */
  #inGaps({ gaps }: Upstream): readonly Range[] {
    const { log, members, gaps: own } = this.#parts;
    const whole = beforeGaps(log.seen, own.all);
    return gaps
      .filter((gap) => isWithheld(gap) || members.hasEnded(gap.origin))
      .map(({ origin, after, upTo }) => ({ origin, after, upTo: Math.min(upTo, whole.get(origin)) }))
      .filter(({ after, upTo }) => after < upTo);
  }

  #count(ranges: readonly Range[], restrictions: ReplicaRestrictions): number {
    const { log } = this.#parts;
    const isOwn = ({ origin }: AcceptStamp): boolean => restrictions.isTrustedFor(origin);
    const hasArrived = (write: Write<Op>): boolean => restrictions.mayWrite(write.key) && stampsOf(write).every(isOwn);
    const isLacked = ({ origin, acceptTime }: AcceptStamp): boolean =>
      ranges.some((it) => it.origin === origin && it.after < acceptTime && acceptTime <= it.upTo);
    let count = 0;
    let examined = 0;
    for (const { origin, after, upTo } of ranges) {
      for (const write of iterable(log.storage.run(origin, after, upTo))) {
        if (++examined > EXAMINED_MAX) break;
        if (!hasArrived(write)) count += 1;
      }
    }
    if (ranges.every(({ origin, after }) => log.baseVector.get(origin) <= after)) return count;
    examined = 0;
    log.archive.walk(null, false, (_key, { base }) => {
      if (base !== null && stampsOf(base).some(isLacked) && !hasArrived(base)) count += 1;
      return ++examined < EXAMINED_MAX;
    });
    return count;
  }
}
