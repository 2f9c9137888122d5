import { BaristaError } from '../../base/errors.js';
import { afterRevisionsOf, revisionKey, revisionNameOf, revisionsOf, revisionsUnder } from '../../base/history-keys.js';
import { isRefused } from '../../base/outcome.js';
import { isExpired, missingProcedureMessage, viewOf } from '../core/keys/key-history.js';
import { stampsOf } from '../core/keys/summary.js';
import { droppedAt } from '../core/keys/trail.js';
import { listOf } from '../core/model/sequences.js';
import { VersionVector } from '../core/model/version-vector.js';
import { dateOf, type Write } from '../core/model/write.js';
import type { KeyEntry } from '../core/ports/storage.js';
import type { Replica } from '../core/replica/replica.js';
import { HYBRID_TICKS_PER_MS } from '../core/time/clock.js';
import { type KvOperation, kvMachine } from '../machine/kv.js';
import { REVISION_BYTES_MAX, REVISIONS_MAX } from './limits.js';
import { type Checkpoint, decodeRevision, headOf, PIECE_BYTES, type Revision } from './revision.js';

export type Core = Replica<KvOperation, Uint8Array>;

/** The newest revisions of a key, in stamp order. */
export interface Revisions {
  readonly revisions: readonly Revision[];
  readonly bytes: number;
  /** True if a limit has left out older ones. */
  readonly isCut: boolean;
}

/** Reads revisions from the claimed state of a replica, within one step. `now` is the wall clock. */
export class StoredHistory {
  readonly core: Core;
  readonly now: number;
  /** The time of day, as Unix time and in the unit of dates and expiries. */
  readonly utcMs: number;
  readonly today: number;

  constructor(core: Core, now: number) {
    this.core = core;
    this.now = now;
    this.utcMs = Math.floor(core.reader.claimed.utc(now) ?? now);
    this.today = core.timeOfDay(now);
  }

  /** The last date within a millisecond of Unix time. */
  dateAt(utcMs: number): number {
    return (
      this.today + (utcMs - this.msOf(this.today) + 1) * HYBRID_TICKS_PER_MS - 1 - (this.today % HYBRID_TICKS_PER_MS)
    );
  }

  msOf(date: number): number {
    return this.core.exchange.utcOf(date - (date % HYBRID_TICKS_PER_MS)) ?? 0;
  }

  /** `suffices` is asked before each older revision, with its accept time and the revisions so far, newest first. */
  revisionsOf(key: string, suffices?: (acceptTime: number, read: readonly Revision[]) => boolean): Revisions {
    const { claimed } = this.core.reader;
    const prefix = revisionsOf(key);
    const revisions: Revision[] = [];
    let bytes = 0;
    let isCut = false;
    claimed.walkRange(prefix, afterRevisionsOf(key), true, (storedKey, entry) => {
      if (!storedKey.startsWith(prefix)) return false;
      isCut = revisions.length >= REVISIONS_MAX || bytes >= REVISION_BYTES_MAX;
      const name = revisionNameOf(storedKey);
      if (name !== null && suffices?.(name.acceptTime, revisions) === true) return false;
      const first = isCut || name?.piece !== 0 ? null : claimed.read(storedKey, entry, this.now);
      if (name === null || first === null || isRefused(first)) return !isCut;

      const pieces = [first.value];
      while (pieces.at(-1)?.length === PIECE_BYTES)
        pieces.push(claimed.find(revisionKey(key, name, pieces.length), this.now)?.value ?? new Uint8Array());
      for (const { length } of pieces) bytes += length;
      const revision = decodeRevision(name, first.stamp.origin, pieces);
      if (revision?.write.key === key && name.acceptTime < first.stamp.acceptTime) revisions.push(revision);
      return true;
    });
    return { revisions: revisions.sort((a, b) => this.core.rules.order(a.write, b.write)), bytes, isCut };
  }

  /**
   * Yields the keys with this prefix for which the storage has the bytes of a revision, even an expired one. They follow
   * `after` in key order, except among long keys with the same start.
   */
  *subjects(prefix: string, after: string | null): Generator<string, undefined> {
    let key = this.#nextSubject(prefix, after);
    for (; key !== null; key = this.#nextSubject(prefix, key)) if (key.startsWith(prefix)) yield key;
    return undefined;
  }

  #nextSubject(prefix: string, after: string | null): string | null {
    const range = revisionsUnder(prefix);
    const from = after !== null && revisionsOf(after).startsWith(range) ? afterRevisionsOf(after) : null;
    let subject: string | null = null;
    this.core.reader.claimed.walk(range, from, (storedKey, entry) => {
      const key = valuesIn(entry).flatMap((value) => headOf(storedKey, value)?.key ?? [])[0];
      // A malformed key could lead back to an earlier position.
      if (key !== undefined && storedKey.startsWith(revisionsOf(key))) subject = key;
      return subject === null;
    });
    return subject;
  }

  /** The present state of a key. Throws if the replica lacks a merge procedure for it. */
  checkpointOf(key: string): Checkpoint {
    const { claimed } = this.core.reader;
    const folded = claimed.folded(key);
    const base = claimed.baseOrTombstone(key);
    if (folded?.kind === 'unknown') throw new BaristaError('ERR_PROCEDURE', missingProcedureMessage(key, folded));
    const logged = claimed.entryOf(key).history.filter((write) => claimed.seen.includes(write));
    const vector = new VersionVector();
    for (const { origin, acceptTime } of [...listOf(base).flatMap(stampsOf), ...logged])
      vector.raise(origin, acceptTime);

    const hasEnded = folded === null || isExpired(folded, this.today);
    const written = [...listOf(base), ...logged].reduce((latest, write) => Math.max(latest, dateOf(write)), 0);
    const ended = hasEnded ? (folded?.expires ?? droppedAt(base) ?? 0) : 0;
    return {
      state: hasEnded ? { kind: 'delete' } : kvMachine.total(folded.value, folded.expires),
      sinceMs: Math.min(this.msOf(Math.max(written, ended)), this.utcMs),
      stamps: vector.sorted().map(([origin, acceptTime]) => ({ origin, acceptTime })),
    };
  }

  /** The last write on a key, whether it is in the log or not. */
  lastWriteOn(key: string): Write<KvOperation> | null {
    const { claimed } = this.core.reader;
    return viewOf(claimed.entryOf(key)).at(-1) ?? claimed.baseOrTombstone(key);
  }
}

/** The pieces of revisions that an entry holds, including overwritten ones. An erased piece is empty. */
export function valuesIn({ base, history }: KeyEntry<KvOperation>): readonly Uint8Array[] {
  return [...listOf(base), ...history].flatMap(({ operation }) =>
    'value' in operation && operation.value.length > 0 ? [operation.value] : [],
  );
}
