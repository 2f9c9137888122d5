import { type Done, succeed } from '../../../base/outcome.js';
import { runTask, type Task, until } from '../../../base/task.js';
import {
  type BlobPort,
  blockOf,
  ENTRIES,
  encoded,
  entryOf,
  evict,
  type Held,
  listed,
  PINS,
  type Pin,
  UPLOADS,
} from './records.js';

/** A record, and whether its content awaits an upload. */
export interface Entry extends Held {
  readonly isQueued: boolean;
}

/** A change that one tab reports to the others. It carries the record, which a full storage may not have taken. */
export type LedgerEvent =
  | { readonly kind: 'entry'; readonly id: string; readonly entry: Entry | null }
  | { readonly kind: 'pin'; readonly key: string; readonly hash: string | null };

/** `isAnnounced` is true if a running tab has just made the change, and false if it was read from the storage. */
type Listener = (before: Entry | undefined, after: Entry | undefined, isAnnounced?: boolean) => void;

const NONE: ReadonlySet<string> = new Set();

/** The records of a device's content, indexed in memory so that no operation costs more because there are many. */
export class Ledger {
  readonly entries = new Map<string, Entry>();
  /** The pinned hash of each key. */
  readonly pins = new Map<string, string>();
  readonly #blobs: BlobPort;
  readonly #tell: (notice: LedgerEvent) => void;
  readonly #listeners: Listener[] = [];
  readonly #byKey = new Index();
  readonly #byHash = new Index();
  readonly #pinsByHash = new Index();
  /** The IDs and pin names that are being written, with the number of writes. */
  readonly #writing = new Map<string, number>();
  /** For each load in progress, the IDs and pin names for which memory is newer. */
  readonly #loads = new Set<Set<string>>();

  constructor(blobs: BlobPort, tell: (notice: LedgerEvent) => void) {
    this.#blobs = blobs;
    this.#tell = tell;
  }

  /** The listener is called for each changed entry, also if only its pin has changed. */
  subscribe(listener: Listener): void {
    this.#listeners.push(listener);
  }

  onKey(key: string): Entry[] {
    return Array.from(this.#byKey.get(key), (id) => this.entries.get(id) as Entry);
  }

  /** The entries with this hash, one at a time: many keys may have the same content. */
  *withHash(hash: string): Generator<Entry> {
    for (const id of this.#byHash.get(hash)) yield this.entries.get(id) as Entry;
  }

  isPinned({ hash }: Held): boolean {
    return this.#pinsByHash.get(hash).size > 0;
  }

  /** Reads all records from the storage. */
  load(): Task<void> {
    return this.#loading(function* (this: Ledger, newer): Task<void> {
      const found = new Map<string, Entry>();
      // An upload is queued before its entry is made, so this order sees every queued entry as queued.
      for (const held of yield* listed(this.#blobs, ENTRIES)) found.set(held.id, { ...held, isQueued: false });
      for (const held of yield* listed(this.#blobs, UPLOADS)) found.set(held.id, { ...held, isQueued: true });
      const pins = new Map((yield* listed<Pin>(this.#blobs, PINS)).map(({ key, hash }) => [key, hash]));
      for (const key of new Set([...this.pins.keys(), ...pins.keys()])) {
        if (!newer.has(pinOf(key))) this.#setPin(key, pins.get(key) ?? null);
      }
      const stale = [...this.entries.keys()].filter((id) => !found.has(id) && !newer.has(id));
      for (const id of stale) this.#set(id, undefined);
      for (const entry of [...found.values()].sort((a, b) => a.at - b.at)) {
        const isSame = JSON.stringify(entry) === JSON.stringify(this.entries.get(entry.id));
        if (!isSame && !newer.has(entry.id)) this.#set(entry.id, entry);
      }
    });
  }

  /** Reads the records with one hash that this tab has not heard of, as from a tab of an earlier release. */
  discover(hash: string): Task<void> {
    return this.#loading(function* (this: Ledger, newer): Task<void> {
      for (const held of yield* listed(this.#blobs, `${ENTRIES}${hash}/`)) {
        if (this.entries.has(held.id)) continue;
        const [queued] = yield* listed(this.#blobs, UPLOADS + held.id);
        if (!newer.has(held.id)) this.#set(held.id, { ...(queued ?? held), isQueued: queued !== undefined });
      }
    });
  }

  /** Applies a change that is in the storage already, or never will be. */
  receive(notice: LedgerEvent): void {
    for (const newer of this.#loads) newer.add(nameOf(notice));
    if (notice.kind === 'pin') this.#setPin(notice.key, notice.hash);
    else this.#set(notice.id, notice.entry ?? undefined, true);
  }

  /** Like `receive`, for a change that this tab has stored. */
  announce(notice: LedgerEvent): void {
    this.receive(notice);
    this.#tell(notice);
  }

  /** Changes an entry at once. Storing it may fail: all that the change records can be found out again. */
  save(entry: Entry, done: Done<void> = ignore): void {
    const { isQueued, ...held } = entry;
    const { id } = held;
    const wasQueued = this.entries.get(id)?.isQueued === true;
    const store = (next: Done<void>): void => {
      if (isQueued) return this.#blobs.put(UPLOADS + id, encoded(held), false, next);
      this.#blobs.put(entryOf(held), encoded(held), false, wasQueued ? ignore : next);
      if (wasQueued) this.#blobs.delete(UPLOADS + id, next);
    };
    this.#write({ kind: 'entry', id, entry }, store, () => done(succeed(undefined)));
  }

  /** Deletes content with its record. The records go last, so that an interrupted removal is repeated. */
  remove(held: Held, done: Done<void> = ignore): void {
    const blobs = this.#blobs;
    function* all(): Task<void> {
      for (const prefix of [blockOf(held), entryOf(held), UPLOADS + held.id]) {
        yield* until((next) => blobs.delete(prefix, next));
      }
    }
    this.#write({ kind: 'entry', id: held.id, entry: null }, (next) => runTask(all(), next), done);
  }

  evict({ isQueued: _, ...held }: Entry, now: number, done: Done<void> = ignore): void {
    this.#write(evicted(held, now), (next) => runTask(evict(this.#blobs, held, now), next), done);
  }

  unpin(key: string, done: Done<void>): void {
    this.#write({ kind: 'pin', key, hash: null }, (next) => this.#blobs.delete(pinOf(key), next), done);
  }

  /** Undefined if the storage does not have the block. */
  *block(held: Held, index: number): Task<Uint8Array | undefined> {
    return (yield* until<readonly Uint8Array[]>((done) => this.#blobs.list(blockOf(held, index), done)))[0];
  }

  #write(notice: LedgerEvent, store: (done: Done<void>) => void, done: Done<void>): void {
    const name = nameOf(notice);
    this.#writing.set(name, (this.#writing.get(name) ?? 0) + 1);
    store((outcome) => {
      const left = (this.#writing.get(name) ?? 1) - 1;
      if (left > 0) this.#writing.set(name, left);
      else this.#writing.delete(name);
      done(outcome);
    });
    // The listeners come last, because they may change the entry again.
    this.#tell(notice);
    this.receive(notice);
  }

  *#loading(load: (this: Ledger, newer: ReadonlySet<string>) => Task<void>): Task<void> {
    const newer = new Set(this.#writing.keys());
    this.#loads.add(newer);
    try {
      yield* load.call(this, newer);
    } finally {
      this.#loads.delete(newer);
    }
  }

  #set(id: string, entry: Entry | undefined, isAnnounced = false): void {
    const before = this.entries.get(id);
    if (before !== undefined && (before.key !== entry?.key || before.hash !== entry.hash)) {
      this.#byKey.delete(before.key, id);
      this.#byHash.delete(before.hash, id);
    }
    if (entry === undefined) this.entries.delete(id);
    else {
      this.entries.set(id, entry);
      this.#byKey.add(entry.key, id);
      this.#byHash.add(entry.hash, id);
    }
    for (const listener of this.#listeners) listener(before, entry, isAnnounced);
  }

  #setPin(key: string, hash: string | null): void {
    const before = this.pins.get(key) ?? null;
    if (before === hash) return;
    if (before !== null) this.#pinsByHash.delete(before, key);
    if (hash === null) this.pins.delete(key);
    else {
      this.pins.set(key, hash);
      this.#pinsByHash.add(hash, key);
    }
    for (const changed of [hash, before]) {
      for (const { id } of [...this.withHash(changed ?? '')]) this.#set(id, this.entries.get(id));
    }
  }
}

/** The notice that the blocks of cached content are gone. */
export function evicted(held: Held, at: number): LedgerEvent {
  const entry = held.stage === undefined ? null : { ...held, at, isEvicted: true, isQueued: false };
  return { kind: 'entry', id: held.id, entry };
}

export function pinOf(key: string): string {
  return `${PINS}${encodeURIComponent(key)}/`;
}

function nameOf(notice: LedgerEvent): string {
  return notice.kind === 'pin' ? pinOf(notice.key) : notice.id;
}

function ignore(): void {
  // The caller does not depend on the outcome.
}

/** A map from a string to a set of strings. */
class Index {
  readonly #sets = new Map<string, Set<string>>();

  get(name: string): ReadonlySet<string> {
    return this.#sets.get(name) ?? NONE;
  }

  add(name: string, member: string): void {
    this.#sets.set(name, (this.#sets.get(name) ?? new Set<string>()).add(member));
  }

  delete(name: string, member: string): void {
    const set = this.#sets.get(name);
    if (set?.delete(member) === true && set.size === 0) this.#sets.delete(name);
  }
}
