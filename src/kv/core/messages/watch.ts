import type { ClientId } from '../../../base/ids.js';
import { VersionVector } from '../model/version-vector.js';
import { type AcceptStamp, hasSameStamp } from '../model/write.js';
import type { WriteName } from './history.js';
import type { SnapshotCursor } from './messages.js';
import type { MissingReply } from './missing.js';
import type { Omissions } from './read.js';

/** The position of a watch. It is self-contained, so the client can resume after any failure, at any replica. */
export interface WatchCursor {
  /** Covers the writes that were delivered to the watch, or preceded its start. */
  readonly told: VersionVector;
  /** The `seen` of the replica that produced `told`. Only a replica whose `seen` dominates it can resume. */
  readonly target: VersionVector;
  /**
   * Set while compacted changes are being delivered, key by key. For the keys up to `after`, the writes of `target` up to
   * `time` were delivered too.
   */
  readonly store: SnapshotCursor | null;
}

/** The position before all data: the watch delivers the existing keys, and then new changes. */
export const START: WatchCursor = { told: new VersionVector(), target: new VersionVector(), store: null };

/** Where a watch starts or resumes. */
export type WatchFrom =
  /** Deliver the writes that the replica does not claim yet. */
  | { readonly kind: 'now' }
  /** Deliver the writes after the stamp, and all that the replica does not claim yet. */
  | { readonly kind: 'stamp'; readonly stamp: AcceptStamp }
  | { readonly kind: 'cursor'; readonly cursor: WatchCursor };

/** Asks for the next changes under keys that begin with `prefix`. */
export interface WatchRequest {
  readonly prefix: string;
  readonly from: WatchFrom;
  /** The writes that the replica must hold before it serves; null if none. */
  readonly needs: VersionVector | null;
  /** The maximum number of changes to return, at least 1. A batch is never split. */
  readonly changesMax: number;
  /** How many milliseconds the reply may wait for a change after a cursor; 0 to reply immediately. */
  readonly budgetMs: number;
  /** Identifies the watch, so that its next request ends the one that still waits. May be null. */
  readonly name: ClientId | null;
}

/** An effective write, which a watch delivers once. */
export interface Change<Value> extends WriteName {
  readonly key: string;
  /** The key's current value; null if it is absent. */
  readonly value: Value | null;
  /** The time of day at which the value expires, which produces no change; absent if it does not expire. */
  readonly expires?: number;
  /** For each origin, the last write that the value depends on; absent if that is only `standing`. */
  readonly basis?: VersionVector;
  /** The winning write of the key, which may be a delete. It is `stamp` if this write is the last. */
  readonly standing: AcceptStamp;
  /** True if the value depends on this write; false if a later write overwrites it. */
  readonly stands: boolean;
  /**
   * True if the write precedes one on its key that the watch has passed, was resubmitted under another stamp, or is
   * delivered again because a late write changed a key that it reads, or was compacted together with it.
   */
  readonly reordered: boolean;
  /** The value that the write set, if it is overwritten; null otherwise, and for a delete. */
  readonly lost: Value | null;
}

export type WatchReply<Value> =
  /** A watch from `START` receives no change for a key whose delete is compacted. Such keys are its omissions. */
  | ({
      readonly kind: 'changes';
      /**
       * In stamp order, or key order within the snapshot. A redelivered change precedes the write that it reads. May be
       * empty even if more remain, and is empty at the start and between the snapshot and the log.
       */
      readonly changes: readonly Change<Value>[];
      /** The position of the watch after these changes. */
      readonly cursor: WatchCursor;
      /** True if more may be left. */
      readonly more: boolean;
    } & Omissions)
  | MissingReply;

/**
 * The cursor just after one change of a reply from `before` to `after`. `next` is the following change. Within a batch
 * the cursor is just before the batch, since it only distinguishes whole stamps. It must not stay at `before`: a watch
 * from `START` receives no deletes of compacted keys, and a replica that lacks the batch could serve it.
 */
export function cursorBehind<Value>(
  before: WatchCursor,
  after: WatchCursor,
  { key, stamp }: Change<Value>,
  next: Change<Value> | undefined,
): WatchCursor {
  const { target, store } = after;
  if (store !== null) return { told: after.told, target, store: { time: store.time, after: key } };
  const isWithinBatch = next !== undefined && hasSameStamp(stamp, next.stamp);
  const told = before.told.clone();
  told.raise(stamp.origin, isWithinBatch ? stamp.acceptTime - 1 : stamp.acceptTime);
  return { told, target, store: null };
}

/** True for a watch that stopped within a batch at accept time 1. It has received changes, but `told` covers nothing. */
export function isWithinFirstBatch({ told, target, store }: WatchCursor): boolean {
  return store === null && told.highestTime() === 0 && target.highestTime() > 0;
}
