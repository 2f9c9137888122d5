import { baseIdOf, compareIds, quarantineIdOf, type ReplicaId } from '../../base/ids.js';
import type { ChangeName, GuaranteeName, Reading } from './history.js';

/** A client that reads and writes in one session. */
export interface Client {
  readonly id: string;
  guarantees: ReadonlySet<GuaranteeName>;
  /** True if the history says which guarantees it asked for. */
  hasSession: boolean;
  /** The client's operations, in order. */
  readonly steps: Step[];
}

/** One operation, identified by (client, client time), with all its stamps. */
export interface Operation {
  readonly client: Client;
  readonly clientTime: number;
  readonly key: string;
  readonly value: string | null;
  /** Null: a put or a delete. */
  readonly change: ChangeName | null;
  /** The time to live, in accept time; null if the value does not expire. */
  readonly ttl: number | null;
  /** The result that the client received; null if the write appears only in logs. */
  outcome: 'accepted' | 'missing' | 'failed' | 'unknown' | null;
  /** When the client sent it; minus infinity if unknown. */
  begin: number;
  /** When the client received the acknowledgement; infinity if it did not. */
  acceptedAt: number;
  /** The stamp in the acknowledgement. */
  accepted: StampedWrite | null;
  /** True if replicas may have accepted it under stamps that the history does not show. */
  repeated: boolean;
  /** The latest write, in total order, that its client had read or written before. */
  after: StampedWrite | null;
  /** True if the history shows it under any stamp, even one that belongs to another operation. */
  isStamped: boolean;
  /** Every stamp of the operation that the history shows. */
  readonly stampedWrites: StampedWrite[];
  /** True for a part of a batch. The other parts have the same client and client time, and other keys. */
  readonly isPart: boolean;
}

/** True if both are parts of one batch. */
export function areOneBatch(a: Operation, b: Operation): boolean {
  return a.isPart && b.isPart && a.client === b.client && a.clientTime === b.clientTime;
}

/** Returns the operation's id: its client time and client. The parts of a batch share it. */
export function nameOperation({ client, clientTime }: Operation): string {
  return `${clientTime} ${client.id}`;
}

export function mayBeWritten(outcome: Operation['outcome']): boolean {
  return outcome !== 'missing' && outcome !== 'failed';
}

export interface WriteStep {
  readonly kind: 'write';
  readonly operation: Operation;
  /**
   * False if the client had sent the operation before. It may then be ordered before the client's operations in
   * between.
   */
  readonly isFirst: boolean;
  /** The stamp that acknowledged this attempt; null if it was not accepted. */
  readonly accepted: StampedWrite | null;
  /** A vector of the replica that accepted it; null if unknown. */
  readonly seen: Claims | null;
  readonly begin: number;
  readonly end: number | null;
  readonly replica: string | null;
}

export interface ReadStep {
  readonly kind: 'read';
  readonly client: Client;
  readonly key: string;
  readonly begin: number;
  readonly end: number | null;
  readonly replica: string | null;
  readonly outcome: 'found' | 'absent';
  /** The write that was read; null if the key was absent. */
  readonly found: StampedWrite | null;
  /** The writes on the key that the result depends on, as far as the history names them. */
  readonly basis: readonly StampedWrite[];
  /** The value that was found. */
  readonly value: string | null;
  /** The accept time at which the value expires. If the key was absent: the expiry that the replica reported. */
  readonly expires: number | null;
  readonly asOf: Reading;
  readonly seen: readonly number[] | null;
  /** The number of the multi-key read that this read belongs to; null for a single read. */
  readonly together: number | null;
}

/** Where and by when a session was served; null: at any replica, or at any time. */
export type Served = Pick<Step, 'replica' | 'end'>;

export type Step = WriteStep | ReadStep;

/** One incarnation of a replica, which assigns stamps. After its disk was reverted, each branch is an origin of its own. */
export interface Origin {
  readonly replica: string;
  readonly incarnation: number;
  /** The index of its entry in `Claims`. */
  readonly index: number;
  /** Set for a branch: the last write that the reverted disk still had. */
  readonly root?: Position;
  /** Set if replicas have renamed its writes from this accept time on. */
  renamedFrom?: number;
}

/** A stamp. */
export interface Position {
  readonly origin: Origin;
  readonly time: number;
  readonly copies?: readonly Position[];
}

/** A write on one key under one stamp, which fixes its position in the total order. */
export interface StampedWrite extends Position {
  readonly key: string;
  /**
   * The value of the write; null: a delete. Until a log or a client identifies the write, this is the value that reads
   * and stores have shown.
   */
  value: string | null;
  /** Null: a put or a delete, as far as is known. */
  change: ChangeName | 'total' | null;
  /** The time at which the value expires, according to a log; null if it never does, or no log has shown it. */
  expires: number | null;
  /** The time of day at which it was accepted, according to a log; null if no log has shown it. */
  date: number | null;
  /** True if only reads and stores have shown the stamp. */
  isShown: boolean;
  /** True if the write is known only as a pruned log entry. `value` is then meaningless. */
  isUnseen: boolean;
  /** A second value that was shown for this stamp; null if there was none. */
  other: string | null;
  /** The operation that has this stamp; null if unknown. */
  operation: Operation | null;
  /** The operations that may have this stamp, if `operation` is null. */
  candidates: readonly Operation[];
  /** Later stamps that a replica has given to this write. A vector that covers one of them covers the write. */
  copies: readonly StampedWrite[];
}

export type WriteOrder = (a: StampedWrite, b: StampedWrite) => number;

/** Returns the total order: by accept time, then by replica id, the shortest first, then by incarnation. */
export function writeOrder(tieBreak: 'higher' | 'lower'): WriteOrder {
  const direction = tieBreak === 'higher' ? 1 : -1;
  return (a, b) => a.time - b.time || direction * compareOrigins(a.origin, b.origin);
}

export function compareOrigins(a: Origin, b: Origin): number {
  return compareIds(a.replica, b.replica) || a.incarnation - b.incarnation;
}

/** A version vector: for each origin, by its index, its highest accept time; 0 or missing if there is none. */
export type Claims = readonly number[];

export function covers(claims: Claims, { origin, time, copies }: Position): boolean {
  if ((claims[origin.index] ?? 0) >= time) return true;
  return copies !== undefined && copies.length > 0 && copies.some((copy) => covers(claims, copy));
}

/** True for an origin `ID~0`, to which the replica `ID` moves its writes after its disk was copied. */
export function isSetApart({ replica }: Origin): boolean {
  return replica === quarantineIdOf(replica as ReplicaId);
}

/** The ID of the replica that accepts the writes of an origin, also of one that is set apart or a branch. */
export function machineOf({ replica }: Origin): string {
  return baseIdOf(replica as ReplicaId);
}

export function nameOrigin({ replica, incarnation }: Pick<Origin, 'replica' | 'incarnation'>): string {
  return `${replica}#${incarnation}`;
}

export function nameStamp(stamped: Position): string {
  return `${stamped.time}@${nameOrigin(stamped.origin)}`;
}
