import type { Origin, ReplicaId } from '../../../base/ids.js';
import { TIME_MAX } from '../../../base/limits.js';
import type { News, PullBatch, Report, Resume } from '../messages/messages.js';
import { VersionVector } from '../version-vector.js';
import { hasSameStamp, type Write } from '../write.js';

/*
 * A replica may have limits: keys under which alone it may write. Others then take from it only its own writes there,
 * and those of replicas beneath it. They believe nothing that it says of the rest, which comes from others as well.
 *
 * So that its own writes can be claimed without the rest, a limited replica prunes nothing before it is folded. Else a
 * write of its own might be missing because of one that it cannot bring.
 */

/** The limits of one replica. */
export interface ReplicaLimits {
  /** True if the replica may write nothing any more. Then nothing is exchanged with it. */
  readonly isRevoked: boolean;
  /** True if the replica may bring writes on the key. */
  mayWrite(key: string): boolean;
  /** True for a write that must not be taken from this replica, although it may bring writes on the key. */
  isForged?(key: string, operation: unknown): boolean;
  /** True if the replica's word counts for what `origin` wrote: the replica itself, or one beneath it. */
  speaksFor(origin: Origin): boolean;
}

/** Says how far other replicas are trusted. Without it every replica of the cluster is trusted in all it says. */
export interface Trust<Op> {
  /** The limits of another replica; null if this one trusts it in all it says. */
  limitsOf(replica: ReplicaId): ReplicaLimits | null;
  /** The limits of this replica itself; null if it has none. */
  own(): ReplicaLimits | null;
  /** Says why this replica must not accept the operation from a client; null if it may. */
  refusalOf(key: string, operation: Op): string | null;
  /**
   * False if no replica may hold such a write. This depends on the write alone, so all replicas leave out the same ones.
   */
  mayStand(key: string, operation: Op): boolean;
  /** Notes that the writes under a key are about to change. */
  changing(key: string): void;
}

/** The part of a limited peer's batch that may be taken. */
export interface Admitted<Op> {
  readonly batch: PullBatch<Op>;
  /** The writes that the peer only passes on. They are left out. */
  readonly passedOn: readonly Write<Op>[];
  /** The first write that the peer has no right to. The batch is cut before it. Null if there is none. */
  readonly denied: Write<Op> | null;
}

export function admitted<Op>(batch: PullBatch<Op>, limits: ReplicaLimits): Admitted<Op> {
  const { replaced, report, writes, more } = batch;
  const isSpokenFor = ({ origin, key, operation }: Write<Op>): boolean =>
    limits.speaksFor(origin) && limits.isForged?.(key, operation) !== true;
  const denied = writes.find((write) => isSpokenFor(write) && !limits.mayWrite(write.key)) ?? null;
  const end = denied === null ? writes.length : writes.findIndex((write) => hasSameStamp(write, denied));
  const part: PullBatch<Op> = {
    ...batch,
    writes: writes.slice(0, end).filter(isSpokenFor),
    more: more || denied !== null,
    seen: partOf(batch.seen, limits),
    report: report === null ? null : reportOf(report, limits),
    horizon: undefined,
    ...(replaced === undefined ? {} : { replaced: partOf(replaced, limits) }),
  };
  return { batch: part, passedOn: writes.slice(0, end).filter((write) => !isSpokenFor(write)), denied };
}

/** Has a pull from a limited peer bring only writes that it may bring: as if all others that are known were here. */
export function askWithin(seen: VersionVector, resume: Resume | null, limits: ReplicaLimits): Resume {
  const received = (resume?.received ?? seen).clone();
  for (const [origin] of seen.entries()) if (!limits.speaksFor(origin)) received.raise(origin, TIME_MAX);
  return { received, target: resume?.target ?? new VersionVector() };
}

/** The entries of the vector that the word of a limited replica counts for. */
export function partOf(vector: VersionVector, limits: ReplicaLimits): VersionVector {
  return new VersionVector([...vector.entries()].filter(([origin]) => limits.speaksFor(origin)));
}

function reportOf({ attestations, retired }: Report, limits: ReplicaLimits): Report {
  return {
    attestations: attestations.filter(({ origin }) => limits.speaksFor(origin)),
    retired: retired.filter((origin) => limits.speaksFor(origin)),
  };
}

/** The part of a limited replica's news that its word counts for. */
export function newsWithin(news: News, limits: ReplicaLimits): News {
  const { terms, from, to, fresh, surveys } = news;
  const heard = { terms, from, to, fresh: partOf(fresh, limits) };
  if (surveys === undefined) return heard;
  const answers = surveys.answers.filter(({ member }) => limits.speaksFor(member));
  return { ...heard, surveys: { asked: surveys.asked, answers } };
}
