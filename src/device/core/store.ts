import { BaristaError } from '../../base/errors.js';
import { type Done, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { runTask, type Task, until } from '../../base/task.js';
import type { Change, Entry } from '../protocol/messages.js';
import { isUnbroken, type JournalEntry, type LoadedEntry, plan, type Update, upgraded } from './journal.js';
import { FORMAT, type Meta, newMeta, randomHex, settledOf } from './meta.js';
import { Outbox, type OutboxRecord, type Parts, type QueuedWrite, type UnstoredWrite } from './outbox.js';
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
  #erased = '';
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
      if (sequence > 0) {
        const loaded = yield* this.#load(this.outbox.highest, sequence);
        if (loaded === null || store !== this.meta.store) continue;
        // A commit in flight can leave its entry in an erased journal, and the first write has no number that would show
        // the erasure. It would be sent under this ID, and again under the one that the next tab creates. Only the whole
        // journal shows whether its checkpoint is still there.
        const isFirstWrite = this.outbox.highest === 0 && loaded.outbox.length > 0;
        if (!isFirstWrite && this.#take(loaded, loaded.isContinued ? 'continued' : 'same store')) return;
      }
      const all = yield* this.#load(0, 0);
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
      if (--this.#reads === 0) this.pages.trim();
    }
  }

  /** Reads the stored changes of an incomplete download. It skips damaged pages, whose keys are downloaded again. */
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
      // Under another writer the pending writes would count again. A server forgets a refusal once the device has heard
      // it. An earlier release would send the next writes under the wrong writer.
      const isDurable =
        update.meta.renewals !== undefined || (entry.problems?.added.length ?? 0) > 0 || this.meta.format !== FORMAT;
      const cleanup = { dropPages: this.#garbage, journalBefore: this.#checkpoint, outboxUpTo: this.meta.trimmed };
      const commit = { sequence, entry: text, pages: [...pages, ...texts], isDurable, ...cleanup };
      if (!(yield* until((done: Done<boolean>) => this.#storage.commit(commit, done)))) continue;
      if (sequence === this.#sequence + 1 && store === this.meta.store) {
        const changed = new Set(update.changes?.keys());
        this.#apply(sequence, text, entry);
        for (const [id, page] of pages) this.pages.cache(id, added.get(id) ?? [], page.length);
        this.outbox.settle(this.meta, changed);
        this.#events.changed(update.pages === 'clear' ? null : changed);
      }
      this.#events.stored();
      // If this fails, the next commit deletes the replaced data.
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
  show(parts: Parts, at: number): UnstoredWrite {
    return this.outbox.show(parts, at, () => this.#random.below(2 ** 32));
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
    // An erased storage numbers its writes from 1 again, so that number never proves that the storage is the same.
    if ((number === 1 && before > 0) || number <= settledOf(meta)) this.#erased = meta.store;
    // Its later numbers may continue the old outbox by chance, and the write would be sent under both IDs.
    const isInDoubt = this.#awaiting !== null || this.#erased === meta.store;
    if (!isInDoubt && number > 1 && number === this.outbox.highest + 1 && outbox === this.outbox) {
      const changed = new Set<string>();
      outbox.add({ ...record, number, length: text.length }, changed);
      this.#events.changed(changed);
    } else if (number > this.outbox.highest || number <= before || outbox !== this.outbox) {
      // Another tab has appended, or the storage was erased. The write is durable even if it cannot be loaded now.
      yield* until<void>((done) => this.#refreshShared(done));
      const missing = meta.store === this.meta.store ? undefined : this.outbox.unstored(record.tag);
      if (missing !== undefined) {
        // The storage was erased just after it had taken the write, which no refresh will load.
        this.withdraw(missing);
        yield* this.update(() => ({ meta: {}, problems: [erased({ ...record, number, length: text.length })] }));
      }
    }
    this.#events.stored();
    return number;
  }

  /** Each refresh loads all new records, so the appends that end while one runs share the next. It never fails. */
  #refreshShared(done: Done<void>): void {
    if (this.#awaiting !== null) return void this.#awaiting.push(done);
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
    if (pages.includes(undefined) && (yield* load()).journal.at(-1)?.[1] !== texts.at(-1)?.[1]) return null;
    if (pages.includes(undefined)) throw damaged(undefined);
    return { outbox, journal, isContinued, problems: pages.flatMap((page) => page ?? []) };
  }

  *#texts(ids: readonly string[]): Task<readonly (string | undefined)[]> {
    return ids.length === 0 ? [] : yield* until((done) => this.#storage.pages(ids, done));
  }

  /** Applies loaded records. False if they neither continue the journal nor have a checkpoint that can be used. */
  #take({ outbox, journal, problems }: Loaded, from: 'continued' | 'same store' | 'whole'): boolean {
    const entries = journal.filter(([sequence]) => from === 'whole' || sequence > this.#sequence);
    const start = entries.findLastIndex(([, , { pages }]) => pages !== undefined);
    const own = this.meta.store;
    const { store = from === 'continued' ? own : undefined, format = FORMAT } = entries[start]?.[2].meta ?? {};
    if (store === undefined || store === this.#erased || (from !== 'whole' && store !== own)) return false;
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
    for (const [sequence, text, entry] of entries.slice(from === 'continued' ? 0 : start)) {
      this.#apply(sequence, text, entry);
      for (const [key] of entry.changes ?? []) changed.add(key);
    }
    if (entries.length > 0) this.outbox.settle(this.meta, changed);
    for (const write of writes) if (write.number > this.meta.trimmed) this.outbox.add(write, changed);
    this.outbox.highest = Math.max(this.outbox.highest, this.meta.trimmed);
    // A checkpoint that replaces no page lists all changes since the pages were written.
    const isListed = from === 'continued' && entries.every(([, , { garbage }]) => garbage === undefined);
    if (entries.length + writes.length > 0) this.#events.changed(isListed ? changed : null);
    return true;
  }

  #apply(sequence: number, text: string, entry: JournalEntry): void {
    const { changes = [], problems, pages, problemPages, garbage = [], unused = [] } = entry;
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
  return mark > trimmed && !writes.some((write) => write.number === mark && write.tag === tag);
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
