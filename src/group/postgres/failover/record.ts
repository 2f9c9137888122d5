import type { History } from './timeline.js';

/** The key of the group that holds the primary record, as JSON. */
export const RECORD_KEY = '\u0000postgres/office';

/** The version of the failover protocol. Members of version 1 do not report it, and keep the fields that they do not know. */
export const FAILOVER_VERSION = 2;

/**
 * The group's decision on which member runs the primary. It changes only by compare-and-set. Each election has a higher
 * epoch, and a member that has seen an epoch accepts no more WAL from the primary of an earlier one.
 */
export interface PrimaryRecord {
  readonly epoch: number;
  /** The number of the elected member; null while the members report their positions. */
  readonly primary: number | null;
  /** Former primaries that may still serve clients. The new one waits until their leases have expired. */
  readonly leased: readonly number[];
  /** True once the primary accepts standbys, at the proxy port `port`. */
  readonly isReady: boolean;
  readonly port: number;
  /** True once the group has had a database. From then on no member runs initdb. */
  readonly isFounded: boolean;
  /** The ancestors of the primary's timeline. */
  readonly history: History;
  /** A quorum of these members stores each commit. */
  readonly voters: readonly number[];
  /**
   * Set once the primary of `epoch` has applied these voters, and a quorum of them stores all earlier commits. Members
   * of earlier versions keep the field without updating it, so it is read only through `areVotersSettled`.
   */
  readonly settled?: { readonly epoch: number; readonly voters: readonly number[] } | undefined;
  /** The primary's `postgresql.auto.conf`, which the standbys copy. */
  readonly settings?: string | undefined;
  /** The TCP port of the primary's PostgreSQL, from which standbys can stream. Valid only in the epoch `directEpoch`. */
  readonly directPort?: number | undefined;
  readonly directEpoch?: number | undefined;
  /** The system identifier of the database. */
  readonly system?: string | undefined;
  /** The last epoch whose timeline a quorum stored; 0 if no client has been served from this database yet. */
  readonly established?: number | undefined;
  /** The id that the group had then. It differs after a rescue or a move. */
  readonly group?: string | undefined;
  /** Identifies the last adoption. The data of other generations is obsolete. */
  readonly generation?: number | undefined;
  /** The member whose data directory this generation starts from, until the generation is established. */
  readonly adopter?: number | undefined;
  /** Authenticates members to each other. The controller adds it to a record of version 1. */
  readonly secret?: string | undefined;
  /** The members that may know the secret. It is replaced when one of them leaves. */
  readonly secretHolders?: readonly number[] | undefined;
  /** The member that wins the election if no other one has more WAL. */
  readonly preferred?: number | undefined;
  /** Requests a switchover to this member. */
  readonly switchTo?: number | undefined;
  /** True while automatic failover and automatic rebuilds are suspended. */
  readonly isPaused?: boolean | undefined;
  /** Every transaction ID that a primary has assigned is below this one plus `SKIPPED_XIDS`. */
  readonly xid?: number | undefined;
  /** By member, the access rules that it last reported. Members of release 0.4.0 or earlier have no entry. */
  readonly access?: Readonly<Record<number, AccessSummary>> | undefined;
}

/** Describes a member's `pg_hba.conf`. */
export interface AccessSummary {
  /** Equal for equal rules, whatever their layout and comments. */
  readonly digest: string;
  /** True if PostgreSQL asks no password of ordinary clients of the proxy. */
  readonly isOpen: boolean;
}

/** Marks data that is not a state of the group's database, and is set aside. No adoption draws this generation. */
export const FOREIGN = -1;

/** A record, with the version of its key. */
export interface StoredRecord extends PrimaryRecord {
  readonly version: number;
}

/** Returns the record that starts an election. `hasStopped`: the primary is known to serve no more clients. */
export function vacate(record: PrimaryRecord, hasStopped: boolean): PrimaryRecord {
  const { epoch, primary, leased, isPaused } = record;
  const others = leased.filter((number) => number !== primary);
  return {
    ...record,
    epoch: epoch + 1,
    primary: null,
    leased: hasStopped || primary === null ? others : [...others, primary],
    isReady: false,
    preferred: record.switchTo ?? (isPaused === true ? (primary ?? record.preferred) : undefined),
    switchTo: undefined,
  };
}

/** Returns the record that makes the data directory of `adopter` the database of the group. */
export function adopt(record: PrimaryRecord, adopter: number, generation: number): PrimaryRecord {
  return {
    ...vacate(record, false),
    isFounded: true,
    history: [],
    settings: undefined,
    system: undefined,
    xid: undefined,
    established: 0,
    generation,
    adopter,
    preferred: undefined,
    isPaused: undefined,
  };
}

/** The timeline of a primary that is ready. A database that was never promoted is on timeline 1, in any epoch. */
export function timelineOf({ epoch, history }: PrimaryRecord): number {
  return history.length === 0 ? 1 : epoch;
}

/** True if the primary requires passwords, and this member would not. */
export function dropsPasswords({ primary, access }: PrimaryRecord, member: number): boolean {
  return primary !== null && access?.[primary]?.isOpen === false && access[member]?.isOpen === true;
}

export function quorumOf(voters: readonly number[]): number {
  return Math.floor(voters.length / 2) + 1;
}

/** True if every acknowledged commit is on a quorum of the record's voters, and not only on one of the previous voters. */
export function areVotersSettled({ settled, established, voters }: PrimaryRecord): boolean {
  return settled !== undefined && settled.epoch === established && settled.voters.join() === voters.join();
}

/** Returns the voters that remain after a majority of them has left the group, as in a rescue; otherwise `voters` itself. */
export function survivingVoters(voters: readonly number[], members: readonly number[]): readonly number[] {
  const left = voters.filter((number) => members.includes(number));
  if (left.length >= quorumOf(voters)) return voters;
  return left.length > 0 ? left : members;
}
