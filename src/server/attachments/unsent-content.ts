import type { AttachmentName } from '../../kv/core/messages/attachment.js';
import { type ContentStore, claimOf } from './content-store.js';
import { EXAMINED_MAX } from './limits.js';

interface Entry {
  readonly name: AttachmentName;
  /** When it was noted, on the monotonic clock. */
  readonly since: number;
}

/**
 * The referenced content that no peer is known to have. The store keeps a mark for each across restarts, and the
 * references supply their keys. Only a peer's word ends a mark: a piece that was sent may never have been stored.
 */
export class UnsentContent {
  readonly #store: ContentStore;
  readonly #steady: () => number;
  readonly #isReferenced: (name: AttachmentName) => boolean;
  /** By claim, in the order in which peers are asked. */
  readonly #entries = new Map<string, Entry>();

  constructor(store: ContentStore, steady: () => number, isReferenced: (name: AttachmentName) => boolean) {
    this.#store = store;
    this.#steady = steady;
    this.#isReferenced = isReferenced;
  }

  /** Notes content that is present and may have a reference. */
  noted(name: AttachmentName): void {
    const claim = claimOf(name);
    if (this.#store.unsent.has(claim) && !this.#entries.has(claim))
      this.#entries.set(claim, { name, since: this.#steady() });
  }

  /** Records that a peer has the content. */
  confirmed(name: AttachmentName): void {
    this.#entries.delete(claimOf(name));
    this.#store.markUnsent(name, false);
  }

  /** Records that the only peer lacks the content, although it may have had it once. */
  lacked(name: AttachmentName): void {
    this.#store.markUnsent(name, true);
    this.noted(name);
  }

  /** Moves the content to the end, so that one that never arrives does not hold up the others. */
  postpone(name: AttachmentName): void {
    const claim = claimOf(name);
    const entry = this.#entries.get(claim);
    if (entry !== undefined && this.#entries.delete(claim)) this.#entries.set(claim, entry);
  }

  /** The next content to ask a peer about. */
  next(count: number): readonly AttachmentName[] {
    return Array.from(this.#current().take(count), ({ name }) => name);
  }

  /** Their number, and how long the oldest has waited. Beyond the first, the references are not checked. */
  measure(): { readonly count: number; readonly waitedMs: number } {
    const since = Math.min(
      ...this.#current()
        .take(EXAMINED_MAX)
        .map((it) => it.since),
    );
    return { count: this.#entries.size, waitedMs: Math.max(this.#steady() - since, 0) };
  }

  /** Forgets the content that has lost its reference, or has none yet. A later reference notes it again. */
  *#current(): Generator<Entry> {
    for (const [claim, entry] of this.#entries) {
      if (this.#store.unsent.has(claim) && this.#isReferenced(entry.name)) yield entry;
      else this.#entries.delete(claim);
    }
  }
}
