import { baseIdOf, quarantineIdOf, type ReplicaId } from '../../base/ids.js';
import { countBefore } from '../../base/maps.js';
import { earliestExpiry, type Moment } from './expiry.js';
import {
  type Client,
  covers,
  isSetApart,
  mayBeWritten,
  type Operation,
  type Origin,
  type StampedWrite,
  type WriteOrder,
} from './operation.js';
import type { Recording } from './recording.js';
import type { State } from './state.js';

/** Writes that leave their key absent from some time on, sorted by that time. */
interface Removals {
  readonly operations: readonly Operation[];
  readonly times: readonly number[];
  /** At each index, the latest write so far in total order; null if the position of one of them is unknown. */
  readonly last: readonly (StampedWrite | null)[];
}

/** The writes that may have removed the value of a key. */
interface KeyRemovals {
  /** Deletes, by the time at which they were sent. */
  readonly deletes: Removals;
  /** Writes with a time to live, by the earliest accept time at which that may end. */
  readonly lasting: Removals;
}

/**
 * Reasons about the stamps that operations may have. A retried operation may have stamps that the history does not
 * show, and takes effect at the lowest. A replica whose disk was copied moves its writes to another origin. So the
 * checks report a violation only if it is one for every possible stamp. No write is ever ordered later than the stamp
 * that its client received.
 */
export class PossibleStamps {
  readonly order: WriteOrder;
  readonly #recording: Recording;
  /** The origins whose replica has moved writes. */
  readonly #moving: ReadonlySet<Origin>;
  readonly #finals: readonly State[];
  /** The ids of the replicas that have a final state and never lost a disk. */
  readonly #intact: Set<string>;
  readonly #removals = new Map<string, KeyRemovals>();
  /** By key and client, the highest client time of an operation that may have been accepted. */
  readonly #last = new Map<string, Map<Client, number>>();

  constructor(recording: Recording) {
    this.order = recording.order;
    this.#recording = recording;
    const { origins, states, lifecycle } = recording;
    // A complete history shows the stamps of moved writes, so nothing has to be presumed about them.
    const apart = new Set(recording.isComplete ? [] : origins.all.filter(isSetApart).map(({ replica }) => replica));
    this.#moving = new Set(origins.all.filter(({ replica }) => apart.has(quarantineIdOf(replica as ReplicaId))));
    this.#finals = states.filter(({ final }) => final);
    this.#intact = new Set(this.#finals.map(({ origin }) => origin.replica));
    for (const { event, replica } of lifecycle) if (event === 'lost') this.#intact.delete(replica);
  }

  /** True if final states must hold every write of the origin, also those that were moved and that they do not claim. */
  areMovedKept(origin: Origin): boolean {
    return this.#moving.has(origin) && this.#intact.has(baseIdOf(origin.replica as ReplicaId));
  }

  /** True if writes of the origin may have been moved. A replica serves sessions that need them by their first stamps. */
  mayBeMoved(origin: Origin): boolean {
    return this.#moving.has(origin);
  }

  /** True if the write appears to have moved away from this stamp: no final state claims it. */
  isWithdrawn(stamped: StampedWrite): boolean {
    return this.#moving.has(stamped.origin) && !this.#finals.some(({ seen }) => covers(seen, stamped));
  }

  /** True if `shown` is ordered before the write that has the stamp `stamped`, also after either was moved. */
  #precedes(shown: StampedWrite, stamped: StampedWrite): boolean {
    if (this.order(shown, stamped) >= 0) return false;
    return shown.time < stamped.time || !(this.isWithdrawn(shown) || this.isWithdrawn(stamped));
  }

  /** True if `shown` is ordered before `operation`, whichever of the operation's possible stamps takes effect. */
  isBefore(shown: StampedWrite, operation: Operation): boolean {
    const { stampedWrites, repeated, after } = operation;
    if (shown.operation === operation || shown.candidates.includes(operation) || stampedWrites.length === 0)
      return false;
    for (const stamped of stampedWrites) if (!this.#precedes(shown, stamped)) return false;
    return !repeated || this.#isUpTo(shown, after);
  }

  #isUpTo(shown: StampedWrite, after: StampedWrite | null): boolean {
    return after !== null && this.order(shown, after) <= 0;
  }

  /** True if `shown` is ordered before all parts of a batch, whichever of the batch's possible stamps came first. */
  isBeforeAll(shown: StampedWrite, batch: readonly Operation[]): boolean {
    if (batch.some((part) => shown.operation === part || shown.candidates.includes(part))) return false;
    const stampedWrites = batch.flatMap((part) => part.stampedWrites);
    if (stampedWrites.length === 0 || stampedWrites.some((stamped) => !this.#precedes(shown, stamped))) return false;
    const [first] = batch;
    const isSure = first !== undefined && batch.every(({ accepted, repeated }) => accepted !== null && !repeated);
    if (isSure) return true;
    return this.#isUpTo(shown, first?.after ?? null);
  }

  /** True if `shown` is ordered before the write that was shown as `stamped`. */
  isBeforeWrite(shown: StampedWrite, stamped: StampedWrite): boolean {
    if (shown === stamped) return false;
    if (stamped.operation !== null) return this.isBefore(shown, stamped.operation);
    if (stamped.candidates.length > 0) return stamped.candidates.every((operation) => this.isBefore(shown, operation));
    return this.#precedes(shown, stamped);
  }

  /** True if only a write that is ordered after the put or delete can hide it. */
  isSure({ accepted, client, clientTime, key }: Operation): boolean {
    // If the client continued without a reply, its next write may be ordered before this one, which then yields to it.
    return accepted !== null || clientTime >= (this.#lastOn(key).get(client) ?? 0);
  }

  /** Like `isSure`, for the write that was shown as `stamped`. */
  isWriteSure({ operation, candidates }: StampedWrite): boolean {
    return operation === null ? candidates.every((it) => this.isSure(it)) : this.isSure(operation);
  }

  /**
   * True if the key of the put `operation` may be absent at that moment: a delete may be ordered after the put, or its
   * value, or a later one, may have expired.
   */
  mayBeGone(operation: Operation, { by, asOf }: Moment): boolean {
    const { deletes, lasting } = this.#removalsOf(operation.key);
    return this.#mayBeRemoved(operation, deletes, by) || this.#mayBeRemoved(operation, lasting, asOf);
  }

  /** Like `mayBeGone`, for the write that was shown as `stamped`. */
  mayWriteBeGone(stamped: StampedWrite, moment: Moment): boolean {
    if (stamped.operation !== null) return this.mayBeGone(stamped.operation, moment);
    return stamped.candidates.length === 0 || stamped.candidates.some((operation) => this.mayBeGone(operation, moment));
  }

  /**
   * The operations that may have removed the key at or after `operation`, by that moment. Null if the position of one is
   * unknown.
   */
  removalsOf(operation: Operation, { by, asOf }: Moment): readonly Operation[] | null {
    const { deletes, lasting } = this.#removalsOf(operation.key);
    const found: Operation[] = [];
    for (const [{ operations, times, last }, upTo] of [[deletes, by] as const, [lasting, asOf] as const]) {
      for (let at = countBefore(times.length, (i) => (times[i] as number) <= upTo) - 1; at >= 0; at--) {
        const latest = last[at] as StampedWrite | null;
        if (latest === null) return null;
        if (this.isBefore(latest, operation)) break;
        const removal = operations[at] as Operation;
        if (removal.begin > by) continue;
        if (removal.stampedWrites.some((stamped) => !this.isBefore(stamped, operation))) found.push(removal);
      }
    }
    return found;
  }

  #mayBeRemoved(operation: Operation, { times, last }: Removals, upTo: number): boolean {
    const count = countBefore(times.length, (at) => (times[at] as number) <= upTo);
    if (count === 0) return false;
    const stamped = last[count - 1] as StampedWrite | null;
    return stamped === null || !this.isBefore(stamped, operation);
  }

  #lastOn(key: string): ReadonlyMap<Client, number> {
    let last = this.#last.get(key);
    if (last === undefined) {
      last = new Map();
      for (const { client, clientTime, outcome } of this.#recording.keys.get(key)?.operations ?? []) {
        if (mayBeWritten(outcome)) last.set(client, Math.max(last.get(client) ?? 0, clientTime));
      }
      this.#last.set(key, last);
    }
    return last;
  }

  #removalsOf(key: string): KeyRemovals {
    let removals = this.#removals.get(key);
    if (removals === undefined) {
      const operations = this.#recording.keys.get(key)?.operations ?? [];
      const sent = operations.filter(({ outcome }) => mayBeWritten(outcome));
      const deletes = sent.filter(({ value }) => value === null);
      const lasting = sent.filter(({ ttl }) => ttl !== null);
      removals = {
        deletes: this.#collect(deletes, ({ begin }) => begin),
        lasting: this.#collect(lasting, earliestExpiry),
      };
      this.#removals.set(key, removals);
    }
    return removals;
  }

  #collect(operations: readonly Operation[], timeOf: (operation: Operation) => number): Removals {
    const timed = operations.map((operation) => ({ operation, time: timeOf(operation) }));
    timed.sort((a, b) => a.time - b.time);
    const last: (StampedWrite | null)[] = [];
    let latest: StampedWrite | null | undefined;
    for (const { operation } of timed) {
      if (operation.repeated || operation.stampedWrites.length === 0) latest = null;
      for (const stamped of latest === null ? [] : operation.stampedWrites) {
        if (latest === undefined || this.order(latest as StampedWrite, stamped) < 0) latest = stamped;
      }
      last.push(latest ?? null);
    }
    return { operations: timed.map(({ operation }) => operation), times: timed.map(({ time }) => time), last };
  }
}
