import { compareIds, type ReplicaId, setApartFrom } from '../../base/ids.js';
import type { ChangeName } from './history.js';
import type { Operation } from './operation.js';

/** A replica in one incarnation, which gives stamps. */
export interface Origin {
  readonly replica: string;
  readonly incarnation: number;
  /** The index of its entry in `Claims`. */
  readonly index: number;
}

/** A stamp that the history shows for a key, and so a place in the total order. */
export interface Place {
  readonly origin: Origin;
  readonly time: number;
  readonly key: string;
  /**
   * The value of the write; null: a delete. Until a log or a client tells which write has the stamp, this is the value
   * that reads and stores have shown.
   */
  value: string | null;
  /** Null: a put or a delete, as far as is known. */
  change: ChangeName | 'total' | null;
  /** The accept time at which the value expires, according to a log; null if it stays, or no log has shown it. */
  expires: number | null;
  /** True if only reads and stores have shown the place. */
  isShown: boolean;
  /** True if only the name of the write is known, from a log. `value` then says nothing. */
  isUnseen: boolean;
  /** A second value that was shown for this place; null if there was none. */
  other: string | null;
  /** The operation that has this stamp; null if the history does not tell which one. */
  operation: Operation | null;
  /** The operations that may have this stamp, if `operation` is null. */
  mayBe: readonly Operation[];
  /** Later stamps that a replica has given to this write. A vector that covers one of them covers the write. */
  copies: readonly Place[];
}

export type PlaceOrder = (a: Place, b: Place) => number;

/** Returns the total order: by accept time, then by replica id, the shortest first, then by incarnation. */
export function placeOrder(tieBreak: 'higher' | 'lower'): PlaceOrder {
  const direction = tieBreak === 'higher' ? 1 : -1;
  return (a, b) => a.time - b.time || direction * compareOrigins(a.origin, b.origin);
}

export function compareOrigins(a: Origin, b: Origin): number {
  return compareIds(a.replica, b.replica) || a.incarnation - b.incarnation;
}

/** A version vector: for each origin, by its index, its highest accept time; 0 or missing if there is none. */
export type Claims = readonly number[];

export function covers(claims: Claims, { origin, time, copies }: Place): boolean {
  return (claims[origin.index] ?? 0) >= time || (copies.length > 0 && copies.some((copy) => covers(claims, copy)));
}

/** True for an origin `ID~0`, to which the replica `ID` moves its writes after its disk was copied or its clock corrected. */
export function isSetApart({ replica }: Origin): boolean {
  return replica === setApartFrom(replica as ReplicaId);
}

export function nameOrigin({ replica, incarnation }: Pick<Origin, 'replica' | 'incarnation'>): string {
  return `${replica}#${incarnation}`;
}

export function namePlace(place: Place): string {
  return `${place.time}@${nameOrigin(place.origin)}`;
}
