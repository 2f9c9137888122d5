import type { ClientId } from '../../../base/ids.js';
import { VersionVector } from '../version-vector.js';
import { type AcceptStamp, hasSameStamp } from '../write.js';
import type { StoreCursor } from './messages.js';

/**
 * The position of a watch. The client keeps it, and it says all that a replica needs to go on. So a cut, a restart or a
 * change to another replica needs no handling of its own.
 */
export interface WatchCursor {
  /**
   * For each origin, the accept time up to which the watch was told of its writes, or they were there when it began.
   */
  readonly told: VersionVector;
  /** The `seen` that `told` was cut from. Only a replica whose `seen` dominates it can go on. */
  readonly target: VersionVector;
  /** Set while a base store is told, key by key. Until that is done `told` covers nothing. */
  readonly store: StoreCursor | null;
}

/** The position of a watch that was told of nothing. It is told all that is there, and then what comes. */
export const START: WatchCursor = { told: new VersionVector(), target: new VersionVector(), store: null };

/** Where a watch begins, or goes on. */
export type WatchFrom =
  /** Tell the writes that the replica does not claim yet. */
  | { readonly kind: 'now' }
  /** Tell the writes after the stamp, and those that the replica does not claim yet, wherever they will stand. */
  | { readonly kind: 'stamp'; readonly stamp: AcceptStamp }
  | { readonly kind: 'cursor'; readonly cursor: WatchCursor };

/** Asks for the next changes under keys that begin with `prefix`. */
export interface WatchRequest {
  readonly prefix: string;
  readonly from: WatchFrom;
  /** The writes that the replica must hold before it serves; null if none. */
  readonly needs: VersionVector | null;
  /** The most changes to return, from 1. A batch is told whole, even if it makes more. */
  readonly changesMax: number;
  /**
   * How many milliseconds the answer may wait for a change, if the watch goes on from a cursor; 0 to be told at once.
   */
  readonly budgetMs: number;
  /** Names the watch: its next request ends the one that still waits. Null if none is to be ended. */
  readonly name: ClientId | null;
}

/** A write that takes effect, as a watch is told of it: once. */
export interface Change<Value> {
  readonly key: string;
  readonly stamp: AcceptStamp;
  readonly client: ClientId;
  /** The value under the key by all writes that the replica claims; null if the key is absent. */
  readonly value: Value | null;
  /** The value is gone from this accept time on, of which no watch tells; absent if it stays. */
  readonly expires?: number;
  /** For each origin, the last write that the value rests on; absent if that is the one of `standing` alone. */
  readonly basis?: VersionVector;
  /** The write that the value comes from, or that deleted it. This is `stamp` itself if that write stands last. */
  readonly standing: AcceptStamp;
  /** True if the value rests on this write; false if a write after it overwrites it. */
  readonly stands: boolean;
  /**
   * True if the write stands before one on its key that was told already, or was resubmitted under another stamp. Also
   * true if it was told already and has been run again, since a write that it reads under another key came late.
   */
  readonly reordered: boolean;
  /** The value that the write set, if it does not stand; null if it does, or deleted the key. */
  readonly lost: Value | null;
}

export type WatchReply<Value> =
  | {
      readonly kind: 'changes';
      /**
       * In stamp order; those of the base store by key. A change that is told again comes before the write that it
       * reads. May be empty though more are left. Always empty where a watch begins, and between the base store and the
       * log.
       */
      readonly changes: readonly Change<Value>[];
      /** The position of the watch after these changes. */
      readonly cursor: WatchCursor;
      /** True if more may be left. */
      readonly more: boolean;
    }
  | { readonly kind: 'missing'; readonly missing: VersionVector };

/**
 * The position of a watch after one of the changes of a reply. The watch was at `before`, and is at `after` behind all
 * of them. `next` is the change that follows. Between the changes of a batch the watch stays before all of them, since
 * a cursor tells only whole stamps apart.
 */
export function cursorBehind<Value>(
  before: WatchCursor,
  after: WatchCursor,
  { key, stamp }: Change<Value>,
  next: Change<Value> | undefined,
): WatchCursor {
  const { target, store } = after;
  if (store !== null) return { told: after.told, target, store: { time: store.time, after: key } };
  if (next !== undefined && hasSameStamp(stamp, next.stamp)) return before;
  const told = before.told.clone();
  told.raise(stamp.origin, stamp.acceptTime);
  return { told, target, store: null };
}
