import { lossyTextOf } from '../../base/byte-codec.js';
import type { Report } from '../engine.js';
import type { Downloads } from './downloads.js';
import { adoptMarkers } from './editions/markers.js';
import { FeedUpdate } from './feed-update.js';
import { appliedOf, type Heads, markerOf, needsUpdate } from './feeds.js';
import type { HubView } from './hub-view.js';
import type { LocalStore } from './local-store.js';

/**
 *     updating ◀──1── idle ──3──▶ applied-elsewhere
 *              ──2──▶      ◀──4──
 *
 * 1. The feeds have entries that the site has not applied.
 * 2. The update is complete, or no longer valid.
 * 3. The hub shows that another replica has applied the entries. The local replica must recover the resulting writes
 *    instead of applying the entries again.
 * 4. The replica has those writes, from a peer or from the hub.
 */
type FeedPhase =
  | { readonly kind: 'idle' }
  | { readonly kind: 'updating'; readonly update: FeedUpdate }
  | { readonly kind: 'applied-elsewhere' };

const IDLE: FeedPhase = { kind: 'idle' };

/** Keeps a site's feeds applied, by one `FeedUpdate` at a time. */
export class FeedFollower {
  /** The heads of the feeds, as the hub last reported them. */
  heads: Heads = new Map();
  /** See `applied` in the reply to `state`. The hub forgets it with the next report of a sender. */
  appliedEarlier: Report['applied'] = [];
  readonly #store: LocalStore;
  readonly #downloads: Downloads;
  #phase = IDLE;

  constructor(store: LocalStore, downloads: Downloads) {
    this.#store = store;
    this.#downloads = downloads;
  }

  get phase(): FeedPhase['kind'] {
    return this.#phase.kind;
  }

  /** True if the feeds need an update, and the replica can make it. */
  isDue(view: HubView): boolean {
    const { isReadable } = this.#store.core.reader.claimed;
    const isFree = isReadable && this.#phase.kind !== 'applied-elsewhere' && !view.isStranger;
    return isFree && needsUpdate(this.#store, this.heads);
  }

  /** Leaves a state whose reason has passed. Call it before `step`. */
  review(view: HubView): void {
    const phase = this.#phase;
    if (view.lacking().size === 0 && phase.kind === 'applied-elsewhere') this.#phase = IDLE;
    if (phase.kind === 'updating' && !phase.update.isValid(this.heads)) {
      this.#phase = IDLE;
      this.#downloads.expectNothing();
    }
  }

  /**
   * Begins an update, reads one page of it, or applies it. `ready` means that the next step should follow at once, so that a
   * short update waits for one page of an upload at most. `stale` means that only the hub's current heads can help.
   */
  async step(view: HubView): Promise<'ready' | 'progress' | 'stale'> {
    const store = this.#store;
    if (this.#phase.kind !== 'updating') {
      if (view.lacking().size > 0 && (await this.#hasHubAppliedMore())) this.#phase = { kind: 'applied-elsewhere' };
      else this.#phase = { kind: 'updating', update: new FeedUpdate(store, this.heads) };
      return this.#phase.kind === 'updating' ? 'ready' : 'progress';
    }
    const { update } = this.#phase;
    const isComplete = await update.step(this.#downloads);
    if (!isComplete) return update.isDownloaded ? 'ready' : 'progress';
    this.#phase = IDLE;
    if (!needsUpdate(store, this.heads)) return 'progress';
    // The update has read every feed to its end, and has not reached the heads. They may be from before the engine was
    // restored. Another update would start at once and find nothing, so they are lowered until the hub reports new ones.
    this.heads = new Map([...this.heads].map(([feed, head]) => [feed, Math.min(head, appliedOf(store, feed))]));
    return 'stale';
  }

  /** Records that the replica has recovered the hub's writes, and with them the entries that others have applied. */
  recovered(): void {
    adoptMarkers(this.#store, this.appliedEarlier);
    if (this.#phase.kind === 'applied-elsewhere') this.#phase = IDLE;
  }

  async #hasHubAppliedMore(): Promise<boolean> {
    if (this.appliedEarlier.some(([feed, seq]) => seq > appliedOf(this.#store, feed))) return true;
    for (const [feed, head] of this.heads) {
      const key = markerOf(feed);
      const applied = appliedOf(this.#store, feed);
      const row = applied < head ? (await this.#downloads.fetch([key])).rows.get(key) : undefined;
      if (row?.value != null && Number(lossyTextOf(row.value)) > applied) return true;
    }
    return false;
  }
}
