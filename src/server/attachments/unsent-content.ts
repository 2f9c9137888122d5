import type { Origin } from '../../base/ids.js';
import type { AttachmentName } from '../../kv/core/messages/attachment.js';
import { type ContentStore, claimOf, tagOf } from './content-store.js';
import { EXAMINED_MAX, HOLDERS_MAX } from './limits.js';

interface UnsentParts {
  readonly store: ContentStore;
  readonly steady: () => number;
  readonly isReferenced: (name: AttachmentName) => boolean;
  /** The other members whose copies count. A replica that is emptied or restored returns under another origin. */
  readonly members: () => readonly Origin[];
  /** Called when one of them is gone. If `isExposed`, it was the last known holder of some content, which must be noted again. */
  readonly onLoss: (isExposed: boolean) => void;
}

interface Entry {
  readonly name: AttachmentName;
  /** When it was noted, on the monotonic clock. */
  readonly since: number;
}

/**
 * The referenced content that no member is known to have. The store records the holders of each claim across restarts, and
 * the references supply the keys. Only a peer's word makes it a holder: a piece that was sent may never have been stored.
 * Content without a record is unsent, so a crash or a restore can only cause a needless question.
 */
export class UnsentContent {
  readonly #parts: UnsentParts;
  /** By claim, in the order in which peers are asked. */
  readonly #entries = new Map<string, Entry>();
  /** The members at the last `noteMembers`, and their tags. */
  #members: readonly Origin[] = [];
  #tags: ReadonlySet<string> = new Set();

  constructor(parts: UnsentParts) {
    this.#parts = parts;
    this.noteMembers();
  }

  /** Adopts a change of the members. */
  noteMembers(): void {
    const { store, members, onLoss } = this.#parts;
    const now = members();
    if (now.length === this.#members.length && now.every((member, i) => member === this.#members[i])) return;

    const before = this.#tags;
    this.#members = now;
    this.#tags = new Set(now.map(tagOf));
    const lost = before.difference(this.#tags);
    if (lost.size === 0) return;
    onLoss(store.claims().some((claim) => this.#isUnsent(claim) && store.holdersOf(claim).some((it) => lost.has(it))));
  }

  /** True if a copy at that replica counts. */
  isMember(peer: Origin): boolean {
    return this.#members.includes(peer);
  }

  /** Notes content that is present and may have a reference. */
  noted(name: AttachmentName): void {
    const claim = claimOf(name);
    if (this.#isUnsent(claim) && !this.#entries.has(claim))
      this.#entries.set(claim, { name, since: this.#parts.steady() });
  }

  /** Records that a peer has the content. */
  confirmed(name: AttachmentName, peer: Origin): void {
    const { store } = this.#parts;
    this.noteMembers();
    if (!this.isMember(peer)) return;

    const claim = claimOf(name);
    const holders = new Set(store.holdersOf(claim)).intersection(this.#tags);
    if (holders.size < HOLDERS_MAX) store.setHolders(name, holders.add(tagOf(peer)));
    this.#entries.delete(claim);
  }

  /** Records that a peer lacks the content, although it may have had it once. */
  lacked(name: AttachmentName, peer: Origin): void {
    const { store } = this.#parts;
    const holders = new Set(store.holdersOf(claimOf(name)));
    if (holders.delete(tagOf(peer))) store.setHolders(name, holders);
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
    return { count: this.#entries.size, waitedMs: Math.max(this.#parts.steady() - since, 0) };
  }

  /** The number of claims without a holder, including those that are yet to be noted or have no reference. */
  get countMax(): number {
    return this.#parts.store.claims().filter((claim) => this.#isUnsent(claim)).length;
  }

  #isUnsent(claim: string): boolean {
    return !this.#parts.store.holdersOf(claim).some((holder) => this.#tags.has(holder));
  }

  /** Forgets the content that is corrupt, has lost its reference, or has none yet. A later reference notes it again. */
  *#current(): Generator<Entry> {
    const { store, isReferenced } = this.#parts;
    for (const [claim, entry] of this.#entries) {
      if (this.#isUnsent(claim) && store.has(entry.name) && isReferenced(entry.name)) yield entry;
      else this.#entries.delete(claim);
    }
  }
}
