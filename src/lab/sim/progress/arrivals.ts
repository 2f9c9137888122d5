import type { AcceptStamp } from '../../../kv/core/model/write.js';
import type { Exchange } from '../sim-machine.js';
import type { StoryWrite } from './showing.js';

/** A batch that a replica has taken, and the run of its process. */
export interface Arrival extends Exchange {
  readonly run: number;
}

/** Follows the batches that one replica has taken from one peer, and counts the situations that they show. */
export class Arrivals {
  /** The writes that have arrived, and were not readable yet. */
  hidden: StoryWrite[] = [];
  /** True from a page of a snapshot until a later transfer is complete. */
  isInSnapshot = false;
  /** The receiver's uptime since the last batch with data, and the part of that since its last start, in milliseconds. */
  quietMs = 0;
  quietInRunMs = 0;
  readonly #count: (what: string) => void;
  #last: Arrival | null = null;
  /** True if the link was down since the last batch. */
  #wasCut = false;

  constructor(count: (what: string) => void) {
    this.#count = count;
  }

  /** True if the last batch announced more. */
  get isUnfinished(): boolean {
    return this.#last?.batch.more === true;
  }

  /** True if the last batch was a page of a snapshot, and not its last. */
  get #awaitsPages(): boolean {
    return (this.#last?.batch.store?.upTo ?? null) !== null;
  }

  took(arrival: Arrival, find: (stamp: AcceptStamp) => StoryWrite | undefined): void {
    const { batch } = arrival;
    if (batch === this.#last?.batch) return;
    if (batch.store !== null) this.#countPage(arrival);
    else if (this.#wasCut && this.isUnfinished && batch.resumed) this.#count('resumed-logs');
    if (batch.store !== null || batch.writes.length > 0) this.quietMs = this.quietInRunMs = 0;

    // The pages may have had writes that the sender does not claim. Only background repair passes those on.
    if (this.#isSupersededBy(arrival)) this.hidden = this.hidden.filter(({ stamp }) => batch.seen.includes(stamp));
    this.isInSnapshot = batch.store !== null || (this.isInSnapshot && batch.more);
    for (const write of (batch.store?.entries ?? batch.writes).map(find))
      if (write !== undefined) this.hidden.push(write);
    this.#last = arrival;
    this.#wasCut = false;
  }

  /** Takes over the hidden writes of another peer's snapshot, if the batch continues it. Notices then name this peer. */
  continueFrom(other: Arrivals, exchange: Exchange): void {
    if (other === this || !other.#isContinuedBy(exchange)) return;
    this.#count('snapshots-resumed-with-another-peer');
    this.hidden.push(...other.hidden.splice(0));
    this.isInSnapshot = true;
  }

  /** True if the same sender completes a pull without the rest of its snapshot. The replica then drops the pages. */
  #isSupersededBy({ request, batch }: Exchange): boolean {
    const last = this.#last?.batch;
    if (!this.#awaitsPages || batch.more || last?.store == null) return false;
    return batch.from === last.from && request.seen.dominates(last.store.vector);
  }

  /** True for the page after this peer's last one, and for writes that resume the log after its snapshot. */
  #isContinuedBy({ request, batch }: Exchange): boolean {
    const { store, resumed, writes } = batch;
    if (store !== null) return store.after !== null && store.after === this.#last?.batch.store?.upTo;
    if (!this.isInSnapshot || this.#awaitsPages || !resumed || writes.length === 0) return false;
    const received = request.staged === undefined ? undefined : request.resume?.received;
    return this.hidden.length > 0 && this.hidden.every(({ stamp }) => received?.includes(stamp) === true);
  }

  /** Notes that the link, or one of its ends, is down. */
  cut(): void {
    if (this.isUnfinished && !this.#wasCut) this.#count('cut-transfers');
    this.#wasCut = true;
  }

  /** Removes and returns the writes that have become readable. */
  takeShown(isReadable: (write: StoryWrite) => boolean): readonly StoryWrite[] {
    const first = this.hidden.findIndex((write) => !isReadable(write));
    return this.hidden.splice(0, first === -1 ? this.hidden.length : first);
  }

  /** Counts writes of this peer's transfer that have become readable, if the transfer has not ended. */
  countEarly(writes: number): void {
    if (!this.isUnfinished) return;
    for (let i = 0; i < writes; i++) this.#count(this.#wasCut ? 'writes-shown-after-a-cut' : 'writes-shown-early');
  }

  #countPage({ batch, run }: Arrival): void {
    const last = this.#last;
    this.#count('snapshot-pages');
    if (batch.store?.after === null) return this.#count(this.#awaitsPages ? 'snapshots-begun-again' : 'snapshots');
    if (last === null) return;
    if (this.#wasCut) this.#count('snapshots-resumed');
    if (run !== last.run) this.#count('snapshots-resumed-after-restart');
    if (batch.standing.base !== last.batch.standing.base) this.#count('snapshots-resumed-after-compaction');
  }
}
