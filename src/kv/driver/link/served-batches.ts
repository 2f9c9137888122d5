import { compareKeys } from '../../../base/ids.js';
import { pullAhead } from '../../core/anti-entropy/pull-ahead.js';
import type { PullBatch, PullRequest } from '../../core/messages/messages.js';

/** The time after which the rate of a transfer says something about its link, in milliseconds. */
const SETTLED_MS = 3_000;

/** A request, and the number of the batch that it follows. */
interface Following {
  readonly request: PullRequest;
  readonly number: number;
}

/** Numbers the batches that are sent to one peer, so that it can ask for the next before the last has arrived. */
export class ServedBatches<Op> {
  /** The request that follows from the last batch sent to the peer; null if none does. */
  #served: Following | null = null;
  #lastNumber: number;
  /** How often the peer has come further within a transfer than before. Its vector shows nothing until the end. */
  advances = 0;
  /** The furthest accept time and snapshot key from which it has continued. A peer that cannot store them starts over. */
  readonly #furthest = { time: 0, key: '' };

  /** The current transfer of several batches: when it began, and its writes so far and in all. */
  #transfer: { readonly begunAt: number; sent: number; total: number } | null = null;
  /** The estimated time until that ends, in milliseconds; 0 if there is none. It is low until the rate has settled. */
  leftMs = 0;

  /** Records a batch, to estimate the rest of its transfer. */
  measure({ more, left, store, writes }: PullBatch<Op>, now: number): void {
    const size = (store?.entries ?? writes).length;
    const transfer = more ? (this.#transfer ?? { begunAt: now, sent: 0, total: 0 }) : null;
    this.#transfer = transfer;
    if (transfer === null) {
      this.leftMs = 0;
      return;
    }
    const tookMs = now - transfer.begunAt;
    if (left != null) transfer.total = transfer.sent + size + left;
    const rest = Math.max(transfer.total - transfer.sent, 1);
    this.leftMs = Math.max(tookMs < SETTLED_MS ? 0 : (tookMs * rest) / Math.max(transfer.sent, 1), 1);
    transfer.sent += size;
  }

  /** `lastNumber` differs between processes, so that a batch of this one is not taken to follow one of an earlier process. */
  constructor(lastNumber: number) {
    this.#lastNumber = lastNumber;
  }

  /** Expands the peer's `{ ahead: true }` to a full request, with the number of the preceding batch; else null. */
  following(request: PullRequest): Following | null {
    const { from, life, clock, writesMax, bytesMax } = request;
    const next = this.#served;
    if (next?.request.from !== from || next.request.life !== life) return null;
    return { request: { ...next.request, clock, writesMax, bytesMax }, number: next.number };
  }

  /** Numbers a batch for the peer if both sides can derive the next request from it. */
  numbered(batch: PullBatch<Op>, request: PullRequest, follows: number | null): PullBatch<Op> {
    this.#noteProgress(request, batch);
    const next = pullAhead(request, batch);
    this.#served = null;
    const named = follows === null ? batch : { ...batch, follows };
    if (next === null) return named;
    this.#lastNumber += 1;
    this.#served = { request: next, number: this.#lastNumber };
    return { ...named, number: this.#lastNumber };
  }

  #noteProgress({ resume, store }: PullRequest, batch: PullBatch<Op>): void {
    const furthest = this.#furthest;
    const time = resume === null ? 0 : (batch.writes[0]?.acceptTime ?? 0);
    const key = store?.after ?? '';
    const isLaterKey = compareKeys(key, furthest.key) > 0;
    if (time > furthest.time || isLaterKey) this.advances += 1;

    furthest.time = Math.max(furthest.time, time);
    if (isLaterKey) furthest.key = key;
    // The peer needs no snapshot any more, so the next snapshot transfer restarts from its first page.
    else if (store === null && batch.store === null) furthest.key = '';
  }
}
