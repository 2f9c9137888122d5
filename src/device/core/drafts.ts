import { toBaristaError } from '../../base/errors.js';
import type { Task } from '../../base/task.js';
import type { Update } from './journal.js';
import { settledOf } from './meta.js';
import type { Store } from './store.js';

/*
 * A text field writes its whole text with each keystroke, as a draft. A draft that the next one of its field overwrites is
 * dropped from the outbox, if no server can have it. No write is ever changed, and any other write keeps the drafts before
 * it, since a hook or a watch may rely on that step.
 *
 * Only drafts up to `meta.sendable` are sent, and only those above it are dropped. Both are commits of the journal, which
 * orders them for all tabs. A storage that is full cannot commit, and must still upload. So only the tab that syncs drops
 * drafts, and none that it, or a tab that synced before it, may have sent without that commit.
 */

/** A commit permits this many future writes, so that a connected device rarely needs one before a push. */
const PERMITTED_AHEAD = 4;

/** Decides which drafts one instance may send or drop. */
export class Drafts {
  readonly #store: Store;
  /** This instance drops no draft up to this number, in the storage `store`. */
  #kept = { store: '', upTo: 0 };

  constructor(store: Store) {
    this.#store = store;
  }

  /** The drafts up to this number may have been sent. */
  get sendable(): number {
    const { meta } = this.#store;
    return Math.max(meta.sendable ?? 0, settledOf(meta), this.#kept.store === meta.store ? this.#kept.upTo : 0);
  }

  /** Keeps all drafts so far. */
  keep(): void {
    this.#kept = { store: this.#store.meta.store, upTo: this.#store.outbox.highest };
  }

  /** The update that drops the overwritten drafts; null if there are none. */
  dropping(): Update | null {
    const dropped: number[] = [];
    const overwritten = new Set<string>();
    for (const write of [...this.#store.outbox.after(this.sendable)].reverse()) {
      const { number, draft, writer, parts } = write;
      const field = draft && JSON.stringify([parts[0]?.[0], draft]);
      // Only one record names each writer.
      if (!field || writer !== undefined) overwritten.clear();
      else if (overwritten.has(field)) dropped.push(number);
      else overwritten.add(field);
    }
    return dropped.length === 0 ? null : { meta: {}, dropped };
  }

  /** Drops the overwritten drafts, and permits all others to be sent. */
  *release(): Task<void> {
    const store = this.#store;
    const released = (): Update | null =>
      store.outbox.after(this.sendable).some(({ draft }) => draft)
        ? { ...this.dropping(), meta: { sendable: store.outbox.highest + PERMITTED_AHEAD } }
        : null;
    try {
      if (released()) yield* store.update(released);
    } catch (thrown) {
      if (toBaristaError(thrown).code !== 'ERR_STORAGE') throw thrown;
      this.keep();
    }
  }
}
