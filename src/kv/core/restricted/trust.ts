import type { Origin, ReplicaId } from '../../../base/ids.js';
import { TIME_MAX } from '../../../base/limits.js';
import type { PullBatch, PullRequest, Report, Resume, UpdateNotice } from '../messages/messages.js';
import type { VersionVector } from '../model/version-vector.js';
import { hasSameStamp, type Write } from '../model/write.js';

/*
 * A restricted replica may write only under certain keys. Its peers accept only its own writes there and those of its
 * downstream replicas, and ignore its claims about other origins. It never prunes, because one of its own writes could
 * otherwise be missing in favour of a write that it may not relay. Distrust never deletes: what a peer does not take
 * stays at the restricted replica, until the holder of the CA accepts it.
 */

/** The restrictions of one replica. */
export interface ReplicaRestrictions {
  /** True if the replica's permissions were revoked. Nothing is exchanged with it. */
  readonly isRevoked: boolean;
  mayWrite(key: string): boolean;
  /** True for a write that must be rejected from this replica, even on a permitted key. */
  isForged?(key: string, operation: unknown, acceptTime: number): boolean;
  /** True if the replica is trusted for `origin`: itself, or a downstream replica. */
  isTrustedFor(origin: Origin): boolean;
}

/** The records that the CA has signed. Each has a key of its own, which names its value. */
export interface SignedRecords<Op> {
  /** Their keys. It is another array after any write on one of them. */
  all(): readonly string[];
  /** The keys of the records on a replica, oldest first. */
  on(replica: ReplicaId): readonly string[];
  /** True if the key is reserved for a record. */
  isKey(key: string): boolean;
  isSigned(key: string, operation: Op): boolean;
}

/** The trust policy. Without one, every replica of the cluster is fully trusted. */
export interface Trust<Op> {
  /** The restrictions of another replica; null if it is fully trusted. */
  restrictionsOf(replica: ReplicaId): ReplicaRestrictions | null;
  /** True if the replica may not write every key. Unlike `restrictionsOf`, it ignores whether the local replica trusts it. */
  isRestricted(replica: ReplicaId): boolean;
  /** The restrictions of this replica; null if it has none. */
  own(): ReplicaRestrictions | null;
  /** The reason to refuse a client's operation; null if it is permitted. */
  refusalOf(key: string, operation: Op): string | null;
  /** False if no replica may hold this write. It depends only on the write, so all replicas agree. */
  isValid(key: string, operation: Op): boolean;
  /** Called before the writes on a key change. */
  changing(key: string): void;
  /** Absent if the permissions are not kept in the store. */
  readonly records?: SignedRecords<Op>;
}

/** The acceptable part of a restricted peer's batch. */
export interface Admitted<Op> {
  readonly batch: PullBatch<Op>;
  /** The omitted writes. */
  readonly relayed: readonly Write<Op>[];
  /** Those of them that are claimed all the same: forbidden writes that their origin can no longer withdraw. */
  readonly withheld: readonly Write<Op>[];
  /** The sender's own first forbidden write, before which the batch is truncated; null if there is none. */
  readonly denied: Write<Op> | null;
}

export function admitted<Op>(batch: PullBatch<Op>, restrictions: ReplicaRestrictions): Admitted<Op> {
  const { formerStamps, report, writes, more } = batch;
  const isTrusted = ({ origin, acceptTime, key, operation }: Write<Op>): boolean =>
    restrictions.isTrustedFor(origin) && restrictions.isForged?.(key, operation, acceptTime) !== true;
  // The permitted parts of a batch are taken. A base could not say that it lacks one of an origin's operations.
  const isWithheld = (write: Write<Op>): boolean => isTrusted(write) && !restrictions.mayWrite(write.key);
  const isTaken = (write: Write<Op>): boolean => isTrusted(write) && !isWithheld(write);
  const denied = writes.find((write) => write.origin === batch.from && isWithheld(write)) ?? null;
  const end = denied === null ? writes.length : writes.findIndex((write) => hasSameStamp(write, denied));
  const part: PullBatch<Op> = {
    ...batch,
    writes: writes.slice(0, end).filter(isTaken),
    more: more || denied !== null,
    seen: partOf(batch.seen, restrictions),
    target: batch.target && partOf(batch.target, restrictions),
    reachesTarget: batch.reachesTarget === true && denied === null,
    report: report === null ? null : reportOf(report, restrictions),
    horizon: undefined,
    gaps: batch.gaps?.filter(({ origin }) => restrictions.isTrustedFor(origin)),
    ...(formerStamps === undefined ? {} : { formerStamps: partOf(formerStamps, restrictions) }),
  };
  const relayed = writes.slice(0, end).filter((write) => !isTaken(write));
  return { batch: part, relayed, withheld: relayed.filter(isWithheld), denied };
}

/** Limits a pull from a restricted peer to its trusted origins, by marking all others as received. */
export function askWithin(
  { received, target }: Resume,
  theirs: readonly Origin[],
  restrictions: ReplicaRestrictions,
): Resume {
  const masked = received.clone();
  const origins = [...Array.from(received.entries(), ([origin]) => origin), ...theirs];
  for (const origin of origins) if (!restrictions.isTrustedFor(origin)) masked.raise(origin, TIME_MAX);
  return { received: masked, target };
}

/** True if `askWithin` made the request. No replica takes its own writes from a restricted one. */
export function isRestrictedRequest({ from, resume }: PullRequest): boolean {
  return resume?.received.get(from) === TIME_MAX;
}

/**
 * True if a request has marked writes as received that would be taken now. Its reply lacks them, so it must claim nothing.
 * An origin may really have reached the last accept time, which one of the `vectors` then shows.
 */
export function isAskedTooNarrowly(
  received: VersionVector,
  restrictions: ReplicaRestrictions | null,
  vectors: readonly VersionVector[],
): boolean {
  for (const [origin, time] of received.entries()) {
    if (time < TIME_MAX || restrictions?.isTrustedFor(origin) === false) continue;
    if (!vectors.some((vector) => vector.covers(origin, time))) return true;
  }
  return false;
}

/** Keeps the origins for which the restricted peer is trusted. */
export function partOf(vector: VersionVector, restrictions: ReplicaRestrictions): VersionVector {
  return vector.filtered((origin) => restrictions.isTrustedFor(origin));
}

function reportOf({ attestations, retired }: Report, restrictions: ReplicaRestrictions): Report {
  return {
    attestations: attestations.filter(({ origin }) => restrictions.isTrustedFor(origin)),
    retired: retired.filter((origin) => restrictions.isTrustedFor(origin)),
  };
}

/** Keeps the part of an update notice for which the restricted peer is trusted. */
export function newsWithin(news: UpdateNotice, restrictions: ReplicaRestrictions): UpdateNotice {
  const { terms, from, to, fresh, surveys } = news;
  const heard = { terms, from, to, fresh: partOf(fresh, restrictions) };
  if (surveys === undefined) return heard;
  const answers = surveys.answers.filter(({ member }) => restrictions.isTrustedFor(member));
  return { ...heard, surveys: { asked: surveys.asked, answers } };
}
