import { BaristaError } from '../../base/errors.js';
import { type Done, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { runTask, type Task, until } from '../../base/task.js';
import type { Change, Entry } from '../protocol/messages.js';
import { upgraded } from './editions.js';
import { isUnbroken, type JournalEntry, type LoadedEntry, plan, type Update } from './journal.js';
import { FORMAT, type Meta, newMeta, randomHex, settledOf } from './meta.js';
import {
  Outbox,
  type OutboxRecord,
  type Parts,
  type QueuedWrite,
  type UnstoredWrite,
  type WriteNotes,
} from './outbox.js';
import { Pages, PagesMissing } from './pages.js';
import { type PlacedProblem, ProblemList, problemOf, type StoredProblem } from './problem-list.js';
import type { Records, StoragePort } from './storage.js';

export type { Update };

/** How often a read or commit is repeated because another tab has changed the storage. */
const ATTEMPTS_MAX = 100;

export interface StoreEvents {
  /** The view has changed: at these keys, or anywhere if that is null. */
  changed(keys: ReadonlySet<string> | null): void;
  /** This instance has written to the storage. */
  stored(): void;
}

interface Loaded {
  readonly outbox: Records;
  readonly journal: readonly LoadedEntry[];
  /** True if the journal continues the last entry that was applied. */
  readonly isContinued: boolean;
  /** Otherwise, the problems of its last checkpoint. */
  readonly problems: readonly PlacedProblem[];
}

/**
 * A device's storage, as one of possibly several tabs sees it. Any tab may append to the outbox or commit the next
 * entry of the journal. No lock is needed: a commit fails if another tab has taken its number.
 *
 * The storage may also be erased under an open tab, which is not told. The outbox then numbers its writes from 1 again,
 * and the first tab that notices stores a new device ID. Two things must not happen meanwhile:
 *
 * - A write is sent under the old ID and under the new one. The servers would apply it twice.
 * - A new write is compared with the old mark. It would count as accepted, and never be sent.
 *
 * `refresh`, `append` and `isForeign` each detect an erasure from the evidence that they have.
 */
export class Store {
  meta: Meta;
  outbox = new Outbox();
  readonly pages = new Pages();
  readonly problems = new ProblemList();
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
  #erasedStore = '';
  /** The appends that wait for the refresh which another append has started; null if none has. */
  #awaiting: Done<void>[] | null = null;

  constructor(storage: StoragePort, random: Random, events: StoreEvents) {
    this.#storage = storage;
    this.#random = random;
    this.#events = events;
    this.meta = newMeta(random);
  }

  /** Loads what other tabs have stored. It initializes a storage that is empty, or was erased. */
  *refresh(): Task<void> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const sequence = this.#sequence;
      const { store } = this.meta;
      // Normally only the records after the known ones are needed.
      if (sequence > 0) {
        const loaded = yield* this.#load(this.outbox.highest, sequence);
        if (loaded === null || store !== this.meta.store) continue;
        // A commit that was in flight during an erasure leaves its entry in the empty journal, which then seems to
        // continue. If the device had no write before, the number 1 does not show the erasure either. This tab would send
        // the write under the old ID, and the next tab under a new one. Only the whole journal shows whether its
        // checkpoint is still there.
        const isFirstWrite = this.outbox.highest === 0 && loaded.outbox.length > 0;
        if (!isFirstWrite) {
          const isTaken = this.#take(loaded, loaded.isContinued ? 'continued' : 'same store');
          if (isTaken) return;
        }
      }
      const all = yield* this.#load(0, 0);
      // Another task of this tab may have applied later records during the load.
      if (all === null || store !== this.meta.store || sequence !== this.#sequence) continue;
      if (this.#take(all, 'whole')) return;
      yield* this.#initialize((all.journal.at(-1)?.[0] ?? 0) + 1, writesOf(all.outbox));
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
      this.#reads -= 1;
      if (this.#reads === 0) this.pages.trim();
    }
  }

  /** Reads the stored changes of an incomplete download. It omits damaged pages, whose keys are downloaded again. */
  *readPartial(): Task<readonly (readonly Change[])[]> {
    return (yield* this.#texts(this.meta.partial)).map((text) => pageOf<Change>(text) ?? []);
  }

  /** Commits the update that `decide` computes from the latest state; nothing if it returns null. True if it did. */
  *update(decide: () => Update | null): Task<boolean> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      yield* this.refresh();
      const planned = yield* this.read(() => {
        const update = decide();
        const position = { sequence: this.#sequence + 1, store: this.meta.store };
        const newId = (): string => randomHex(this.#random, 16);
        const last = { text: this.#text, age: this.#sequence - this.#checkpoint };
        return update && { update, ...position, ...plan(this, update, last, newId) };
      });
      if (planned === null) return false;
      const { update, entry, added, texts, sequence, store } = planned;
      const text = JSON.stringify(entry);
      const pages = Array.from(added, ([id, entries]) => [id, JSON.stringify(entries)] as const);
      // A power failure may undo most commits, since the server sends their state again. It must not undo these:
      // - The device gives up a writer. It would send the pending writes under yet another, and they would count again.
      // - It lists a problem. The server forgets a refusal once the device has heard it, so nobody would know of it.
      // - It upgrades the format. An earlier release could open the storage, and send writes under the wrong writer.
      // - It permits drafts to be sent. They would later be dropped as unsent.
      const isDurable =
        (update.meta.renewals ?? update.meta.sendable) !== undefined ||
        (entry.problems?.added.length ?? 0) > 0 ||
        this.meta.format !== FORMAT;
      const cleanup = {
        dropPages: this.#garbage,
        journalBefore: this.#checkpoint,
        outboxUpTo: this.meta.trimmed,
        dropRecords: update.dropped,
      };
      const commit = { sequence, entry: text, pages: [...pages, ...texts], isDurable, ...cleanup };
      const isCommitted = yield* until<boolean>((done) => this.#storage.commit(commit, done));
      if (!isCommitted) continue;
      // A refresh during the commit may have loaded the entry already, or found the storage erased.
      if (sequence === this.#sequence + 1 && store === this.meta.store) {
        const changed = new Set(update.changes?.keys());
        this.#apply(sequence, text, entry);
        for (const [id, page] of pages) this.pages.cache(id, added.get(id) ?? [], page.length);
        this.outbox.settle(this.meta, changed);
        this.#events.changed(update.pages === 'clear' ? null : changed);
      }
      this.#events.stored();
      // An empty commit deletes the superseded data. If it fails, the next commit deletes it.
      if (entry.pages !== undefined || entry.unused !== undefined)
        runTask(
          this.update(() => ({ meta: {} })),
          () => undefined,
        );
      return true;
    }
    throw busy();
  }

  /** Adds a write to the view before it is stored. The caller appends it, or withdraws it. */
  show(parts: Parts, at: number, notes?: WriteNotes): UnstoredWrite {
    return this.outbox.show(parts, at, () => this.#random.below(2 ** 32), notes);
  }

  /** Removes a write from the view, unless it was loaded from the storage. */
  withdraw(write: UnstoredWrite): void {
    const changed = new Set<string>();
    this.outbox.withdraw(write, changed);
    if (changed.size > 0) this.#events.changed(changed);
  }

  /** Appends a write, whose record is `text`, to the outbox. Calls are stored in their order. */
  *append(record: OutboxRecord, text: string): Task<number> {
    const { outbox, meta } = this;
    const before = outbox.highest;
    const number = yield* until<number>((done) => this.#storage.append(text, done));
    // A storage never reuses a number, unless it was erased.
    const isReused = (number === 1 && before > 0) || number <= settledOf(meta);
    if (isReused) this.#erasedStore = meta.store;
    // Suppose that the outbox ended at 2, the storage is erased, and the application makes three writes at once. The
    // third gets the number 3, which seems to continue the old outbox. This tab would send it under the old ID, and after
    // the refresh under the new one. So no number is trusted once the erasure is known, nor while an earlier append waits
    // for a refresh: another tab may have been assigned the number 1, and this tab a 2 that is not verified yet.
    const isInDoubt = this.#awaiting !== null || this.#erasedStore === meta.store;
    // The number 1 never proves that the storage is the same, since an erased one begins there too.
    const isNext = number > 1 && number === this.outbox.highest + 1 && outbox === this.outbox;
    if (isNext && !isInDoubt) {
      const changed = new Set<string>();
      outbox.add({ ...record, number, length: text.length }, changed);
      this.#events.changed(changed);
    } else if (number > this.outbox.highest || number <= before || outbox !== this.outbox) {
      // Another tab has appended, or the storage was erased. The write is durable even if it cannot be loaded now.
      yield* until<void>((done) => this.#refreshShared(done));
      const missing = meta.store === this.meta.store ? undefined : this.outbox.unstored(record.tag);
      if (missing !== undefined) {
        // The storage was erased just after it had taken the write, so no refresh will load it. It would stay in the view
        // as pending, and never be sent.
        this.withdraw(missing);
        yield* this.update(() => ({ meta: {}, problems: [erased({ ...record, number, length: text.length })] }));
      }
    }
    // Another tab may have dropped a draft before this tab's commit completed. No refresh will load it.
    const shown = record.draft && number <= this.outbox.highest && this.outbox.unstored(record.tag);
    if (shown) this.withdraw(shown);
    this.#events.stored();
    return number;
  }

  /** Each refresh loads all new records, so the appends that end while one runs share the next. It never fails. */
  #refreshShared(done: Done<void>): void {
    if (this.#awaiting !== null) {
      this.#awaiting.push(done);
      return;
    }
    const awaiting: Done<void>[] = [];
    this.#awaiting = awaiting;
    runTask(this.refresh(), () => {
      this.#awaiting = null;
      done(succeed(undefined));
      if (awaiting.length === 0) return;
      this.#refreshShared((outcome) => {
        for (const each of awaiting) each(outcome);
      });
    });
  }

  /**
   * Commits the first checkpoint. If the storage was erased, it keeps what this tab still has in memory.
   *
   * `stored` has the writes that were appended since the erasure. No ID is stored with them, so a copy of the storage
   * would send them under another ID than its original. Only the tab that is still appending a write knows that nobody
   * has sent it. The others become problems, with all writes before them.
   */
  *#initialize(sequence: number, stored: readonly QueuedWrite[]): Task<void> {
    const { follow, called, offset, contact, ahead } = this.meta;
    const unsure = stored.slice(0, stored.findLastIndex(({ tag }) => this.outbox.unstored(tag) === undefined) + 1);
    const first = (unsure.at(-1)?.number ?? 0) + 1;
    const meta = { ...newMeta(this.#random, first), follow, called, offset, contact, ahead };
    const all = [...this.problems.all(), ...this.outbox.after(settledOf(this.meta)), ...unsure].map(erased);
    const problems = [...new Map(all.map((problem) => [problem.id, problem])).values()];
    const empty = { meta, pages: new Pages(), problems: new ProblemList() };
    const newId = (): string => randomHex(this.#random, 16);
    const { entry, texts } = plan(empty, { meta: {}, pages: 'clear', problems }, { text: '', age: 0 }, newId);
    const cleanup = { dropPages: [], journalBefore: 0, outboxUpTo: 0 };
    const commit = { sequence, entry: JSON.stringify(entry), pages: texts, isDurable: true, ...cleanup };
    yield* until((done) => this.#storage.commit(commit, done));
  }

  /** Loads the journal from the entry `sequence` on. Null if another tab has replaced its pages meanwhile. */
  *#load(outboxAfter: number, sequence: number): Task<Loaded | null> {
    const known = this.#text;
    const load = (): Task<{ outbox: Records; journal: Records }> =>
      until((done) => this.#storage.load(outboxAfter, Math.max(sequence - 1, 0), done));
    const { outbox, journal: texts } = yield* load();
    const isKnown = texts[0]?.[0] === sequence && texts[0][1] === known;
    // Every refresh loads the known entry, which may be large.
    const journal = texts.map(
      (it, i): LoadedEntry => [...it, isKnown && i === 0 ? { meta: {} } : parsed<JournalEntry>(it[1])],
    );
    const isContinued = isKnown && isUnbroken(journal);
    const checkpoint = isContinued ? undefined : journal.findLast(([, , { pages }]) => pages !== undefined);
    const { format = FORMAT } = checkpoint?.[2].meta ?? {};
    const ids = format > FORMAT ? [] : (checkpoint?.[2].problemPages ?? []).map(([, id]) => id);
    const pages = (yield* this.#texts(ids)).map((text) => pageOf<PlacedProblem>(text));
    if (pages.includes(undefined)) {
      // The journal and the pages are read in two transactions. Between them, another tab may have committed a checkpoint
      // and deleted the pages that it replaces. Only if the journal has not moved is a missing page damage.
      const { journal: latest } = yield* load();
      if (latest.at(-1)?.[1] !== texts.at(-1)?.[1]) return null;
      throw damaged(undefined);
    }
    return { outbox, journal, isContinued, problems: pages.flatMap((page) => page ?? []) };
  }

  *#texts(ids: readonly string[]): Task<readonly (string | undefined)[]> {
    return ids.length === 0 ? [] : yield* until((done) => this.#storage.pages(ids, done));
  }

  /**
   * Applies loaded records. False if they neither continue the journal nor have a checkpoint that can be used.
   *
   * - `continued`: the entries follow the last one that was applied.
   * - `same store`: some are missing, so a checkpoint of the same storage must replace them.
   * - `whole`: these are all records, perhaps of another storage. They replace the outbox too.
   */
  #take({ outbox, journal, problems }: Loaded, from: 'continued' | 'same store' | 'whole'): boolean {
    const entries = journal.filter(([sequence]) => from === 'whole' || sequence > this.#sequence);
    const start = entries.findLastIndex(([, , { pages }]) => pages !== undefined);
    const own = this.meta.store;
    const { store = from === 'continued' ? own : undefined, format = FORMAT } = entries[start]?.[2].meta ?? {};
    if (store === undefined || store === this.#erasedStore || (from !== 'whole' && store !== own)) return false;
    if (!(format <= FORMAT)) {
      const advice = 'Load the current version of the application.';
      throw new BaristaError('ERR_VERSION_MISMATCH', 'a later version of Barista has written the storage', { advice });
    }
    const writes = writesOf(outbox);
    if (from === 'whole' && format === FORMAT && isForeign(entries.slice(start), writes)) return false;
    if (from === 'whole') this.outbox = new Outbox(this.outbox);
    if (from !== 'continued') this.problems.replace(problems);
    const changed = new Set<string>();
    // A checkpoint has only its own changes of the problems, so a continued journal is applied whole.
    const applied = from === 'continued' ? entries : entries.slice(start);
    for (const [sequence, text, entry] of applied) {
      this.#apply(sequence, text, entry);
      for (const [key] of entry.changes ?? []) changed.add(key);
    }
    if (entries.length > 0) this.outbox.settle(this.meta, changed);
    for (const write of writes) if (write.number > this.meta.trimmed) this.outbox.add(write, changed);
    if (this.meta.trimmed > this.outbox.highest) this.outbox.highest = this.meta.trimmed;
    // A checkpoint that replaces no page lists all changes since the pages were written.
    const isListed = from === 'continued' && entries.every(([, , { garbage }]) => garbage === undefined);
    if (entries.length + writes.length > 0) this.#events.changed(isListed ? changed : null);
    return true;
  }

  #apply(sequence: number, text: string, entry: JournalEntry): void {
    const { changes = [], problems, pages, problemPages, garbage = [], unused = [] } = entry;
    this.outbox.drop(entry.dropped ?? []);
    this.#sequence = sequence;
    this.#text = text;
    this.#garbage = [...garbage, ...unused];
    const former = (entry.meta.format ?? this.meta.format) < FORMAT ? upgraded(entry.meta) : null;
    this.meta = { ...this.meta, ...(former ?? entry).meta };
    if (former?.problems !== undefined) this.problems.replace(former.problems.map((it, position) => [position, it]));
    if (problems !== undefined) this.problems.apply(problems);
    if (problemPages !== undefined) this.problems.checkpointed(problemPages);
    if (pages !== undefined) {
      this.#checkpoint = sequence;
      this.pages.reset(pages);
    }
    for (const change of changes) this.pages.overlay.set(change[0], change);
  }

  *#loadPages(ids: readonly string[]): Task<void> {
    const texts = yield* this.#texts(ids);
    const lost = new Set<string>();
    for (const [i, id] of ids.entries()) {
      const entries = pageOf<Entry>(texts[i]);
      if (entries === undefined) lost.add(id);
      else this.pages.cache(id, entries, texts[i]?.length ?? 0);
    }
    if (lost.size === 0) return;
    // Either another tab has replaced the pages, or the storage is damaged. Then the state is downloaded again.
    yield* this.update(() => {
      if (!this.pages.names.some(([, id]) => lost.has(id))) return null;
      return { meta: { loaded: [], version: randomHex(this.#random, 16) }, pages: 'clear' };
    });
  }
}

/**
 * True if the journal has settled a write that the outbox lacks. A tab was then suspended before a commit, the storage was
 * erased, and the commit has brought the old state back. New writes would count as accepted, because their numbers begin
 * at 1 again.
 */
function isForeign(entries: readonly LoadedEntry[], writes: readonly QueuedWrite[]): boolean {
  const { mark, tag, trimmed } = Object.assign({}, ...entries.map(([, , { meta }]) => meta)) as Meta;
  // A copy of the storage may have sent a draft that the original has dropped.
  const write = writes.find(({ number }) => number >= mark);
  return mark > trimmed && (write?.number === mark ? write.tag !== tag : write?.draft === undefined);
}

/** Undefined if the page is missing or damaged. */
function pageOf<T>(text: string | undefined): T[] | undefined {
  try {
    return JSON.parse(text ?? '') as T[];
  } catch {
    return undefined;
  }
}

function parsed<T>(text: string): T {
  try {
    return JSON.parse(text) as T;
  } catch (cause) {
    throw damaged(cause);
  }
}

function damaged(cause: unknown): BaristaError {
  const advice = "Copy the device's storage for inspection, and then delete it. Pending writes are lost with it.";
  return new BaristaError('ERR_CORRUPT', "a record in the device's storage is damaged", { cause, advice });
}

function writesOf(outbox: Records): readonly QueuedWrite[] {
  return outbox.map(([number, text]) => ({ ...parsed<OutboxRecord>(text), number, length: text.length }));
}

function busy(): BaristaError {
  return new BaristaError('ERR_OVERLOADED', `other tabs changed the storage ${ATTEMPTS_MAX} times in a row`);
}

/** The problem that a problem or a pending write becomes when its storage is erased. */
function erased(item: StoredProblem | QueuedWrite): StoredProblem {
  const message = 'the storage was erased before a server confirmed the write';
  // The erased storage numbers its writes from 1 again.
  return { ...('id' in item ? item : problemOf(item, 'unsure', 'ERR_STORAGE', message)), number: 0 };
}
