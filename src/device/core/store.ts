import { BaristaError } from '../../base/errors.js';
import type { Done } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { runTask, type Task, until } from '../../base/task.js';
import type { Change, Entry } from '../protocol/messages.js';
import { FORMAT, type Meta, newMeta, randomHex, type StoredProblem, settledOf } from './meta.js';
import { Outbox, type OutboxRecord, type QueuedWrite } from './outbox.js';
import { type PageName, Pages, PagesMissing, sizeOf } from './pages.js';
import type { StoragePort, StoredRecords } from './storage.js';

/** The journal is cut short after this many entries. */
const JOURNAL_MAX = 64;
/** Changes are merged into the pages once there are this many, or their total length is this. */
const OVERLAY_KEYS_MAX = 2_048;
const OVERLAY_LENGTH_MAX = 256 * 1024;
/** How often a read or commit is repeated because another tab has changed the storage. */
const ATTEMPTS_MAX = 100;

/** An entry of the journal. One with `pages` is a checkpoint: it has all of `meta` and the whole overlay. */
interface JournalEntry {
  readonly meta: Partial<Meta>;
  readonly changes?: readonly Change[];
  readonly pages?: readonly PageName[];
  /** The pages that a checkpoint has replaced. The next commit deletes them, once the checkpoint is known to be valid. */
  readonly garbage?: readonly string[];
}

export interface Update {
  readonly meta: Partial<Meta>;
  readonly changes?: ReadonlyMap<string, Change>;
  /** `rewrite` leaves no deleted value in the storage. `clear` drops all keys. */
  readonly pages?: 'rewrite' | 'clear' | undefined;
}

export interface StoreEvents {
  /** The view has changed: at these keys, or anywhere if that is null. */
  changed(keys: ReadonlySet<string> | null): void;
  /** This instance has written to the storage. */
  stored(): void;
}

/**
 * A device's storage, as one of possibly several tabs sees it. Any tab may append to the outbox or commit the next
 * entry of the journal. No lock is needed: a commit fails if another tab has taken its number.
 */
export class Store {
  meta: Meta;
  outbox = new Outbox();
  readonly pages = new Pages();
  readonly #storage: StoragePort;
  readonly #random: Random;
  readonly #events: StoreEvents;
  /** The number and text of the last journal entry, and the number of the last checkpoint. */
  #sequence = 0;
  #text = '';
  #checkpoint = 0;
  #garbage: readonly string[] = [];
  #reads = 0;
  /** The `store` that is known to be erased. A commit that was in flight may have left its journal entry behind. */
  #erased = '';

  constructor(storage: StoragePort, random: Random, events: StoreEvents) {
    this.#storage = storage;
    this.#random = random;
    this.#events = events;
    this.meta = newMeta(random);
  }

  /** Loads what other tabs have stored. It initializes a storage that is empty, or was erased. */
  *refresh(): Task<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const [sequence, text, { store }] = [this.#sequence, this.#text, this.meta];
      if (sequence > 0) {
        const loaded = yield* this.#load(this.outbox.highest, sequence - 1);
        // A commit in flight can leave its entry in an erased journal, and the first write has no number that would show
        // the erasure. It would be sent under this ID, and again under the one that the next tab creates. Only the whole
        // journal shows whether its checkpoint is still there.
        const isFirstWrite = this.outbox.highest === 0 && loaded.outbox.length > 0;
        if (store !== this.meta.store) continue;
        const isContinued = loaded.journal[0]?.[0] === sequence && loaded.journal[0][1] === text;
        if (!isFirstWrite && this.#take(loaded, isContinued ? 'continued' : 'same store')) return;
      }
      const all = yield* this.#load(0, 0);
      if (store !== this.meta.store || sequence !== this.#sequence) continue;
      if (this.#take(all, 'whole')) return;
      const { follow, offset, contact, ahead } = this.meta;
      const problems = [...this.meta.problems, ...this.outbox.after(settledOf(this.meta)).map(erased)];
      const entry = JSON.stringify({
        meta: { ...newMeta(this.#random), follow, problems, offset, contact, ahead },
        pages: [],
      });
      const next = (all.journal.at(-1)?.[0] ?? 0) + 1;
      const commit = {
        sequence: next,
        entry,
        pages: [],
        dropPages: [],
        journalBefore: 0,
        outboxUpTo: 0,
        isDurable: true,
      };
      yield* until((done) => this.#storage.commit(commit, done));
    }
    throw busy();
  }

  /** Runs a function that reads pages, after loading those that it needs. It sees one consistent state. */
  *read<T>(read: () => T): Task<T> {
    this.#reads += 1;
    try {
      for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
        try {
          return read();
        } catch (thrown) {
          if (!(thrown instanceof PagesMissing)) throw thrown;
          yield* this.#loadPages(thrown.ids);
        }
      }
      throw busy();
    } finally {
      if (--this.#reads === 0) this.pages.trim();
    }
  }

  /** Commits the update that `decide` computes from the latest state; nothing if it returns null. True if it did. */
  *update(decide: () => Update | null): Task<boolean> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      yield* this.refresh();
      const planned = yield* this.read(() => {
        const update = decide();
        return update && { update, ...this.#plan(update) };
      });
      if (planned === null) return false;
      const { update, entry, added, sequence, store } = planned;
      const text = JSON.stringify(entry);
      const pages = Array.from(added, ([id, entries]) => [id, JSON.stringify(entries)] as const);
      // Under another ID the pending writes would count again. A server forgets a refusal once the device has heard it.
      const isDurable = update.meta.id !== undefined || (update.meta.problems?.length ?? 0) > this.meta.problems.length;
      const cleanup = { dropPages: this.#garbage, journalBefore: this.#checkpoint, outboxUpTo: this.meta.trimmed };
      if (
        !(yield* until((done: Done<boolean>) =>
          this.#storage.commit({ sequence, entry: text, pages, isDurable, ...cleanup }, done),
        ))
      )
        continue;
      if (sequence === this.#sequence + 1 && store === this.meta.store) {
        const changed = new Set(update.changes?.keys());
        this.#apply(sequence, text, entry);
        for (const [id, page] of pages) this.pages.cache(id, added.get(id) ?? [], page.length);
        this.outbox.settle(this.meta, changed);
        this.#events.changed(update.pages === 'clear' ? null : changed);
      }
      this.#events.stored();
      // If this fails, the next commit deletes the replaced data.
      if (entry.pages !== undefined)
        runTask(
          this.update(() => ({ meta: {} })),
          () => undefined,
        );
      return true;
    }
    throw busy();
  }

  /** Appends a write, whose record is `text`, to the outbox. Calls are stored in their order. */
  *append(record: OutboxRecord, text: string): Task<number> {
    const { outbox, meta } = this;
    const before = outbox.highest;
    const number = yield* until<number>((done) => this.#storage.append(text, done));
    // An erased storage numbers its writes from 1 again, so that number never proves that the storage is the same.
    if (number === 1 && before > 0) this.#erased = meta.store;
    if (number > 1 && number === this.outbox.highest + 1 && outbox === this.outbox) {
      const changed = new Set<string>();
      const { tag, made, at, after, seen, parts } = record;
      outbox.add({ number, length: text.length, tag, made, at, after, seen, parts }, changed);
      this.#events.changed(changed);
    } else if (number > this.outbox.highest || number <= before || outbox !== this.outbox) {
      // Another tab has appended, or the storage was erased. The write is durable even if it cannot be loaded now.
      yield* until((done) => runTask(this.refresh(), () => done({ ok: true, value: null })));
    }
    this.#events.stored();
    return number;
  }

  #load(outboxAfter: number, journalAfter: number): Task<StoredRecords> {
    return until((done) => this.#storage.load(outboxAfter, journalAfter, done));
  }

  /** Applies loaded records. False if they neither continue the journal nor have a checkpoint that can be used. */
  #take({ outbox, journal }: StoredRecords, from: 'continued' | 'same store' | 'whole'): boolean {
    const known = from === 'whole' ? 0 : this.#sequence;
    const entries = journal
      .filter(([sequence]) => sequence > known)
      .map((it) => [...it, parsed<JournalEntry>(it[1])] as const);
    const start = entries.findLastIndex(([, , { pages }]) => pages !== undefined);
    const own = this.meta.store;
    const { store = from === 'continued' ? own : undefined, format = FORMAT } = entries[start]?.[2].meta ?? {};
    if (store === undefined || store === this.#erased || (from !== 'whole' && store !== own)) return false;
    if (format !== FORMAT) {
      const advice = 'Load the current version of the application.';
      throw new BaristaError('ERR_VERSION_MISMATCH', 'a later version of Barista has written the storage', { advice });
    }
    const writes = outbox.map(([number, text]) => ({ ...parsed<OutboxRecord>(text), number, length: text.length }));
    if (from === 'whole') this.outbox = new Outbox();
    const changed = new Set<string>();
    for (const [sequence, text, entry] of entries.slice(Math.max(start, 0))) {
      this.#apply(sequence, text, entry);
      for (const [key] of entry.changes ?? []) changed.add(key);
    }
    this.outbox.settle(this.meta, changed);
    for (const write of writes) if (write.number > this.meta.trimmed) this.outbox.add(write, changed);
    this.outbox.highest = Math.max(this.outbox.highest, this.meta.trimmed);
    // A checkpoint that replaces no page lists all changes since the pages were written.
    const isListed = from === 'continued' && entries.every(([, , { garbage }]) => garbage === undefined);
    if (entries.length + writes.length > 0) this.#events.changed(isListed ? changed : null);
    return true;
  }

  #apply(sequence: number, text: string, { meta, changes = [], pages, garbage = [] }: JournalEntry): void {
    [this.#sequence, this.#text, this.#garbage] = [sequence, text, garbage];
    this.meta = { ...this.meta, ...meta };
    if (pages !== undefined) {
      this.#checkpoint = sequence;
      this.pages.reset(pages);
    }
    for (const change of changes) this.pages.overlay.set(change[0], change);
  }

  #plan({ meta, changes = new Map(), pages: mode }: Update): {
    readonly entry: JournalEntry;
    readonly added: ReadonlyMap<string, readonly Entry[]>;
    readonly sequence: number;
    readonly store: string;
  } {
    const { overlay, names } = this.pages;
    const position = { sequence: this.#sequence + 1, store: this.meta.store, added: new Map() };
    const whole = { ...this.meta, ...meta };
    if (mode === 'clear') return { ...position, entry: { meta: whole, pages: [], garbage: names.map(([, id]) => id) } };
    let length = 0;
    if (changes.size > 0)
      for (const all of [overlay, changes]) for (const change of all.values()) length += sizeOf(change);
    if (mode === 'rewrite' || length > OVERLAY_LENGTH_MAX || overlay.size + changes.size > OVERLAY_KEYS_MAX) {
      const { names: pages, added } = this.pages.rewritten(changes, whole.contact, () => randomHex(this.#random, 16));
      const kept = new Set(pages.map(([, id]) => id));
      const garbage = names.map(([, id]) => id).filter((id) => !kept.has(id));
      return { ...position, added, entry: { meta: whole, pages, garbage } };
    }
    if (this.#sequence - this.#checkpoint < JOURNAL_MAX)
      return { ...position, entry: { meta, changes: [...changes.values()] } };
    return {
      ...position,
      entry: { meta: whole, pages: names, changes: [...new Map([...overlay, ...changes]).values()] },
    };
  }

  *#loadPages(ids: readonly string[]): Task<void> {
    const texts = yield* until<readonly (string | undefined)[]>((done) => this.#storage.pages(ids, done));
    const lost = new Set<string>();
    for (const [i, id] of ids.entries()) {
      const text = texts[i] ?? '';
      try {
        this.pages.cache(id, JSON.parse(text) as Entry[], text.length);
      } catch {
        lost.add(id);
      }
    }
    if (lost.size === 0) return;
    // Either another tab has replaced the pages, or the storage is damaged. Then the state is downloaded again.
    yield* this.update(() => {
      if (!this.pages.names.some(([, id]) => lost.has(id))) return null;
      return { meta: { loaded: [], version: randomHex(this.#random, 16) }, pages: 'clear' };
    });
  }
}

function parsed<T>(text: string): T {
  try {
    return JSON.parse(text) as T;
  } catch (cause) {
    const advice = "Copy the device's storage for inspection, and then delete it. Pending writes are lost with it.";
    throw new BaristaError('ERR_CORRUPT', "a record in the device's storage is damaged", { cause, advice });
  }
}

function busy(): BaristaError {
  return new BaristaError('ERR_OVERLOADED', `other tabs changed the storage ${ATTEMPTS_MAX} times in a row`);
}

export function problemOf(
  write: QueuedWrite,
  kind: 'refused' | 'unsure',
  code: string,
  message: string,
): StoredProblem {
  const { number, tag, made, parts } = write;
  return { id: `${number}-${tag}`, kind, parts: parts.map(([key, it]) => [key, it]), code, message, at: made, number };
}

function erased(write: QueuedWrite): StoredProblem {
  // The erased storage numbers its writes from 1 again.
  return {
    ...problemOf(write, 'unsure', 'ERR_STORAGE', 'the storage was erased before a server confirmed the write'),
    number: 0,
  };
}
