import { assert } from '../../base/outcome.js';
import { type Entry, type MemberNumber, type Members, type Position, roleOf, type SnapshotHead } from './entry.js';
import { EntryLog } from './entry-log.js';
import type { MemberLimits } from './limits.js';
import type { Envelope, SnapshotChunk } from './message.js';
import type { DurableState, MemberState } from './records.js';

/** A flush that takes this many election timeouts means a stalled disk. A large write may take more than one. */
const DISK_STALL_TIMEOUTS = 3;

/** A linearizable read that may be served once `index` is applied. */
export interface ConfirmedRead {
  readonly read: number;
  readonly index: number;
}

/** The I/O that the caller must perform, like etcd/raft's `Ready`. */
export interface Batch {
  readonly number: number;
  readonly send: readonly Envelope[];
  readonly state: MemberState | null;
  readonly truncateFrom: number | null;
  readonly entries: readonly Entry[];
  readonly chunks: readonly SnapshotChunk[];
  readonly responses: readonly Envelope[];
  readonly committed: readonly Entry[];
  readonly reads: readonly ConfirmedRead[];
  /** Reads that cannot be confirmed, because this member has lost leadership. */
  readonly lostReads: readonly number[];
}

interface LocalParts extends DurableState {
  readonly self: MemberNumber;
  readonly applied: number;
  readonly now: number;
}

/** The state that a member has in every role: its vote, its log, how much of that is on disk, and the next batch. */
export class LocalState {
  readonly self: MemberNumber;
  readonly limits: MemberLimits;
  readonly log: EntryLog;
  state: MemberState;
  /** The time of the last step. */
  now: number;
  commitIndex: number;
  /** The last index handed to the state machine. */
  #applied: number;
  /** The last index on disk. */
  durable: number;
  /** The last round in which this member has asked a quorum to confirm its leadership. */
  round = 0;

  #batches = 0;
  /** Batches that are not on disk yet, each with its last log index. */
  #unflushed: { readonly number: number; readonly since: number; last: number }[] = [];
  send: Envelope[] = [];
  responses: Envelope[] = [];
  #isStateDue = false;
  #truncateFrom: number | null = null;
  #entries: Entry[] = [];
  chunks: SnapshotChunk[] = [];
  reads: ConfirmedRead[] = [];
  lostReads: number[] = [];

  constructor(parts: LocalParts, limits: MemberLimits) {
    this.self = parts.self;
    this.limits = limits;
    this.state = parts.state;
    this.log = new EntryLog(parts.snapshot, parts.entries);
    assert(parts.applied >= parts.snapshot.index, 'the applied index is not below the snapshot');
    this.#applied = Math.min(parts.applied, this.log.last.index);
    this.commitIndex = this.#applied;
    this.durable = this.log.last.index;
    this.now = parts.now;
  }

  get epoch(): number {
    return this.state.epoch;
  }

  get members(): Members {
    return this.log.members;
  }

  get last(): Position {
    return this.log.last;
  }

  /**
   * The membership in which this member may campaign; null if it may not. A removed member may campaign until its
   * removal commits, because the others may lack the last entries.
   */
  get voters(): Members | null {
    const { members, membersBefore, changedAt } = this.log;
    const among = changedAt > this.commitIndex && !members.has(this.self) ? membersBefore : members;
    return roleOf(among, this.self) === 'voter' ? among : null;
  }

  hasQuorum(isCounted: (number: MemberNumber) => boolean): boolean {
    let [count, all] = [0, 0];
    for (const [number, { part }] of this.members) {
      if (part === 'learner') continue;
      all += 1;
      if (number === this.self || isCounted(number)) count += 1;
    }
    return count > all / 2;
  }

  /** True while a batch that the caller has taken is not on disk. */
  get isFlushing(): boolean {
    return this.#unflushed.length > 0;
  }

  /** True if the epoch and the vote are certainly on disk. */
  get isStateDurable(): boolean {
    return !this.isFlushing && !this.#isStateDue;
  }

  get isDiskStalled(): boolean {
    const oldest = this.#unflushed[0];
    return oldest !== undefined && this.now - oldest.since > DISK_STALL_TIMEOUTS * this.limits.electionMs;
  }

  setState(state: MemberState): void {
    this.state = state;
    this.#isStateDue = true;
  }

  extend(entries: readonly Entry[]): void {
    this.log.append(entries);
    for (const entry of entries) this.#entries.push(entry);
  }

  /** Appends entries that follow a matching position, and truncates conflicting ones. */
  mergeEntries(entries: readonly Entry[]): void {
    const first = entries.findIndex((entry) => entry.index > this.log.start.index && !this.log.has(entry));
    if (first < 0) return;
    const { index } = entries[first] as Entry;
    if (index <= this.log.last.index) this.#truncate(index);
    this.extend(entries.slice(first));
  }

  #truncate(from: number): void {
    assert(from > this.commitIndex, 'committed entries are never truncated');
    this.log.truncate(from);
    this.durable = Math.min(this.durable, from - 1);
    for (const batch of this.#unflushed) batch.last = Math.min(batch.last, from - 1);
    this.#entries = this.#entries.filter(({ index }) => index < from);
    this.#truncateFrom = Math.min(this.#truncateFrom ?? from, from);
  }

  compact(index: number): DurableState | null {
    if (index > Math.min(this.#applied, this.durable) || index <= this.log.start.index) return null;
    const snapshot = this.log.compact(index);
    return { state: this.state, snapshot, entries: this.log.slice(index + 1, this.last.index) };
  }

  /** Replaces the log with a snapshot whose last chunk is in the next batch. */
  restart(snapshot: SnapshotHead): void {
    this.log.restart(snapshot);
    this.#entries = [];
    this.#truncateFrom = null;
    for (const batch of this.#unflushed) batch.last = 0;
    this.commitIndex = snapshot.index;
    this.#applied = snapshot.index;
    this.durable = 0;
  }

  take(): Batch | null {
    const committed = this.#takeCommitted();
    const lists = [this.send, this.#entries, this.chunks, this.responses, committed, this.reads, this.lostReads];
    if (!this.#isStateDue && this.#truncateFrom === null && lists.every(({ length }) => length === 0)) return null;
    const batch: Batch = {
      number: ++this.#batches,
      send: this.send,
      state: this.#isStateDue ? this.state : null,
      truncateFrom: this.#truncateFrom,
      entries: this.#entries,
      chunks: this.chunks,
      responses: this.responses,
      committed,
      reads: this.reads,
      lostReads: this.lostReads,
    };
    this.#unflushed.push({ number: batch.number, since: this.now, last: this.log.last.index });
    this.send = [];
    this.#isStateDue = false;
    this.#truncateFrom = null;
    this.#entries = [];
    this.chunks = [];
    this.responses = [];
    this.reads = [];
    this.lostReads = [];
    return batch;
  }

  #takeCommitted(): readonly Entry[] {
    const upTo = Math.min(this.commitIndex, this.durable);
    if (upTo <= this.#applied) return [];
    const committed = this.log.slice(this.#applied + 1, upTo);
    this.#applied = upTo;
    return committed;
  }

  persisted(number: number): void {
    for (let next = this.#unflushed[0]; next !== undefined && next.number <= number; next = this.#unflushed[0]) {
      this.#unflushed.shift();
      this.durable = Math.max(this.durable, next.last);
    }
  }
}
