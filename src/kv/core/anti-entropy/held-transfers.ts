import { type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import type { WriteLog } from '../log/write-log.js';
import type { PullBatch, PullRequest, Resume, SnapshotCursor } from '../messages/messages.js';
import { WRITE_BYTES } from '../model/limits.js';
import type { VersionVector } from '../model/version-vector.js';
import { HeldAttempts } from './held-attempts.js';

/*
 * A merged snapshot page cannot be hidden from reads, and is claimed only with the log that follows the snapshot. In between,
 * a replica refuses devices, queries and some reads. That time must not depend on the link, which may stay cut for weeks.
 * So the validated batches wait in memory, and are applied together once they can be claimed.
 */

/** The memory of a batch without its writes, and of each origin in its vectors, in bytes. */
const BATCH_BYTES = 1_024;
const ORIGIN_BYTES = 128;

export interface HeldBatch<Op> {
  readonly request: PullRequest;
  readonly batch: PullBatch<Op>;
  /** Covers the writes that the request did not ask for. */
  readonly base: VersionVector;
}

/** The pages of one snapshot, from the first, and the batches of the log after them. */
export class HeldTransfer<Op> {
  readonly batches: (HeldBatch<Op> & { readonly bytes: number })[] = [];
  /** Covers the writes that the replica had received before the first page. */
  readonly base: VersionVector;
  from: Origin;
  /** The sender's latest vector. */
  target: VersionVector;
  /** Covers the writes that all pages include. */
  paged: VersionVector;
  /** The position of the next request: `store` within the snapshot, and `resume` after it. */
  store: SnapshotCursor | null = null;
  resume: Resume | null = null;
  /** `stale`: the sender has lost these writes, and cannot continue. `released`: the batches are being applied. */
  state: 'arriving' | 'interrupted' | 'stale' | 'released' = 'arriving';
  bytes = 0;
  /** The number of snapshot entries and writes. */
  count = 0;

  constructor({ from, seen }: PullBatch<Op>, base: VersionVector, paged: VersionVector) {
    this.from = from;
    this.target = seen;
    this.base = base;
    this.paged = paged;
  }

  /** True if the batch begins where the held ones end. */
  isContinuedBy({ store, resumed, seen }: PullBatch<Op>): boolean {
    if (store === null) return this.resume !== null && resumed;
    return store.after !== null && store.after === this.store?.after && seen.dominates(this.target);
  }

  /** Removes the first batch. */
  shift(): (HeldBatch<Op> & { readonly bytes: number }) | undefined {
    const first = this.batches.shift();
    this.bytes -= first?.bytes ?? 0;
    return first;
  }
}

/** The held transfers of all peers. They outlast a failed pull, but not a restart. */
export class HeldTransfers<Op, Value> {
  readonly #log: WriteLog<Op, Value>;
  readonly #bytesMax: number;
  readonly attempts: HeldAttempts<Op>;
  all: readonly HeldTransfer<Op>[] = [];

  constructor(log: WriteLog<Op, Value>, bytesMax: number) {
    this.#log = log;
    this.#bytesMax = bytesMax;
    this.attempts = new HeldAttempts(log.archive);
  }

  /** False if the sender's pages are merged as they arrive. */
  mayHold(sender: Origin): boolean {
    return this.#bytesMax > 0 && !this.attempts.isExhausted(sender);
  }

  /** The transfer that the next pull from the peer continues. */
  of(peer: ReplicaId): HeldTransfer<Op> | undefined {
    return this.all.find(({ from, state }) => state !== 'stale' && replicaIdOf(from) === peer);
  }

  begin(transfer: HeldTransfer<Op>): HeldTransfer<Op> {
    this.all = [...this.all, transfer];
    return transfer;
  }

  /** Appends a batch, and releases the transfer if it can now be claimed, or exceeds the limit. */
  add(transfer: HeldTransfer<Op>, request: PullRequest, batch: PullBatch<Op>, asked: VersionVector): void {
    const { store: page, writes, seen } = batch;
    // A request for a page may have had the position of an earlier held transfer, whose writes are gone.
    const base = page === null ? asked : transfer.base;
    const bytes = this.#bytesOf(batch);
    transfer.batches.push({ request, batch, base, bytes });
    transfer.bytes += bytes;
    transfer.count += (page?.entries ?? writes).length;
    transfer.from = batch.from;
    transfer.target = seen;

    if (page !== null) transfer.paged = transfer.paged.meet(page.vector);
    const received = base.join(transfer.paged);
    received.raiseTo(writes);
    transfer.store = page?.upTo == null ? null : { time: page.time, after: page.upTo };
    transfer.resume = transfer.store === null ? { received, target: batch.target ?? seen } : null;

    const isFull = this.all.reduce((sum, it) => sum + it.bytes, 0) > this.#bytesMax;
    transfer.state = !batch.more || batch.reachesTarget === true || isFull ? 'released' : 'arriving';
  }

  /** Records a failed pull. */
  interrupted(peer: ReplicaId): void {
    const transfer = this.of(peer);
    if (transfer?.state === 'arriving') transfer.state = 'interrupted';
  }

  drop(transfer: HeldTransfer<Op> | undefined): void {
    this.all = this.all.filter((other) => other !== transfer);
  }

  clear(): void {
    this.all = [];
  }

  #bytesOf({ store, writes, seen }: PullBatch<Op>): number {
    const log = this.#log;
    let bytes = BATCH_BYTES + ORIGIN_BYTES * seen.size;
    for (const write of store?.entries ?? writes) bytes += WRITE_BYTES + log.bytesOf(write);
    for (const { key, operation } of store?.lost ?? [])
      bytes += WRITE_BYTES + key.length + log.rules.machine.sizeOf(operation);
    return bytes;
  }
}
