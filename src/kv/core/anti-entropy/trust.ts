import type { Origin, ReplicaId } from '../../../base/ids.js';
import { TIME_MAX } from '../../../base/limits.js';
import type { PullBatch, Report, Resume, UpdateNotice } from '../messages/messages.js';
import { VersionVector } from '../version-vector.js';
import { hasSameStamp, type Write } from '../write.js';

/*
 * A restricted replica may write only under certain keys. Its peers accept only its own writes there and those of its
 * downstream replicas, and ignore its claims about other origins. It never prunes, because one of its own writes could
 * otherwise be missing in favour of a write that it may not relay.
 */

/** The restrictions of one replica. */
export interface ReplicaRestrictions {
  /** True if the replica's permissions were revoked. Nothing is exchanged with it. */
  readonly isRevoked: boolean;
  mayWrite(key: string): boolean;
  /** True for a write that must be rejected from this replica, even on a permitted key. */
  isForged?(key: string, operation: unknown): boolean;
  /** True if the replica is trusted for `origin`: itself, or a downstream replica. */
  isTrustedFor(origin: Origin): boolean;
}

/** The trust policy. Without one, every replica of the cluster is fully trusted. */
export interface Trust<Op> {
  /** The restrictions of another replica; null if it is fully trusted. */
  limitsOf(replica: ReplicaId): ReplicaRestrictions | null;
  /** The restrictions of this replica; null if it has none. */
  own(): ReplicaRestrictions | null;
  /** The reason to refuse a client's operation; null if it is permitted. */
  refusalOf(key: string, operation: Op): string | null;
  /** False if no replica may hold this write. It depends only on the write, so all replicas agree. */
  isValid(key: string, operation: Op): boolean;
  /** Called before the writes on a key change. */
  changing(key: string): void;
}

/** The acceptable part of a restricted peer's batch. */
export interface Admitted<Op> {
  readonly batch: PullBatch<Op>;
  /** The omitted writes of origins that the peer is not trusted for. */
  readonly relayed: readonly Write<Op>[];
  /** The first forbidden write, before which the batch is truncated; null if there is none. */
  readonly denied: Write<Op> | null;
}

export function admitted<Op>(batch: PullBatch<Op>, limits: ReplicaRestrictions): Admitted<Op> {
  const { replaced, report, writes, more } = batch;
  const isTrusted = ({ origin, key, operation }: Write<Op>): boolean =>
    limits.isTrustedFor(origin) && limits.isForged?.(key, operation) !== true;
  const denied = writes.find((write) => isTrusted(write) && !limits.mayWrite(write.key)) ?? null;
  const end = denied === null ? writes.length : writes.findIndex((write) => hasSameStamp(write, denied));
  const part: PullBatch<Op> = {
    ...batch,
    writes: writes.slice(0, end).filter(isTrusted),
    more: more || denied !== null,
    seen: partOf(batch.seen, limits),
    report: report === null ? null : reportOf(report, limits),
    horizon: undefined,
    gaps: batch.gaps?.filter(({ origin }) => limits.isTrustedFor(origin)),
    ...(replaced === undefined ? {} : { replaced: partOf(replaced, limits) }),
  };
  return { batch: part, relayed: writes.slice(0, end).filter((write) => !isTrusted(write)), denied };
}

/** Limits a pull from a restricted peer to its trusted origins, by marking all others as received. */
export function askWithin(seen: VersionVector, resume: Resume | null, limits: ReplicaRestrictions): Resume {
  const received = (resume?.received ?? seen).clone();
  for (const [origin] of seen.entries()) if (!limits.isTrustedFor(origin)) received.raise(origin, TIME_MAX);
  return { received, target: resume?.target ?? new VersionVector() };
}

/** Keeps the origins for which the restricted peer is trusted. */
export function partOf(vector: VersionVector, limits: ReplicaRestrictions): VersionVector {
  return new VersionVector([...vector.entries()].filter(([origin]) => limits.isTrustedFor(origin)));
}

function reportOf({ attestations, retired }: Report, limits: ReplicaRestrictions): Report {
  return {
    attestations: attestations.filter(({ origin }) => limits.isTrustedFor(origin)),
    retired: retired.filter((origin) => limits.isTrustedFor(origin)),
  };
}

/** Keeps the part of an update notice for which the restricted peer is trusted. */
export function newsWithin(news: UpdateNotice, limits: ReplicaRestrictions): UpdateNotice {
  const { terms, from, to, fresh, surveys } = news;
  const heard = { terms, from, to, fresh: partOf(fresh, limits) };
  if (surveys === undefined) return heard;
  const answers = surveys.answers.filter(({ member }) => limits.isTrustedFor(member));
  return { ...heard, surveys: { asked: surveys.asked, answers } };
}
