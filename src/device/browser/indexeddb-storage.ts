import { BaristaError, messageOf } from '../../base/errors.js';
import type { BlobStorage, DeviceStorage, Records, StorageCommit, StoredRecords } from '../core/storage.js';
import { Database, type DatabaseEvents, type Requests, STORES, type StoreName, storageError } from './database.js';

/** How many connections a call tries. */
const ATTEMPTS_MAX = 3;

interface Append {
  readonly record: string;
  resolve(number: number): void;
  reject(error: unknown): void;
}

/** The name of the database, the lock and the channel of one name and user. */
export function databaseOf(name: string, user: string): string {
  return `barista/${encodeURIComponent(name)}/${encodeURIComponent(user)}`;
}

/** A device's storage in IndexedDB, shared by all tabs. */
export class IndexedDbStorage implements DeviceStorage {
  readonly #database: Database;
  /** The appends that wait for the transaction in flight. They share the next one, which keeps them in order. */
  #appends: Append[] = [];
  #appending: Promise<void> | null = null;
  /**
   * After a lost connection, the database may be a new one. A commit that continued the old journal there would make
   * the new outbox numbers count as sent, and its `outboxUpTo` would delete their records. So only entries that follow a
   * loaded one are added.
   */
  #sequenceMax = Number.POSITIVE_INFINITY;
  #failedCommits = 0;

  readonly blobs: BlobStorage = {
    put: async (name, bytes, isDurable) => {
      // IndexedDB stores the whole buffer of a view.
      const own = bytes.length === bytes.buffer.byteLength ? bytes : bytes.slice();
      await this.#repeatable(['blobs'], isDurable ? 'strict' : 'relaxed', (store) => [store('blobs').put(own, name)]);
    },
    list: async (prefix) => {
      const [all] = await this.#repeatable(['blobs'], null, (store) => [store('blobs').getAll(under(prefix))]);
      return all as Uint8Array[];
    },
    delete: async (prefix) => {
      await this.#repeatable(['blobs'], 'relaxed', (store) => [store('blobs').delete(under(prefix))]);
    },
  };

  constructor(name: string, events: DatabaseEvents) {
    const lost = (): void => {
      this.#sequenceMax = 1;
      events.lost();
    };
    this.#database = new Database(name, { ...events, lost });
  }

  append(record: string): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#appends.push({ record, resolve, reject });
      this.#appending ??= Promise.resolve().then(() => this.#flushAppends());
    });
  }

  async load(outboxAfter: number, journalAfter: number): Promise<StoredRecords> {
    const results = await this.#repeatable(['outbox', 'journal'], null, (store) => [
      ...recordsAfter(store('outbox'), outboxAfter),
      ...recordsAfter(store('journal'), journalAfter),
    ]);
    const outbox = zipped(results);
    const journal = zipped(results.slice(2));
    this.#sequenceMax = Math.max(this.#sequenceMax, (journal.at(-1)?.[0] ?? 0) + 1);
    return { outbox, journal };
  }

  pages(ids: readonly string[]): Promise<readonly (string | undefined)[]> {
    return this.#repeatable(['pages'], null, (store) => ids.map((id) => store('pages').get(id))) as Promise<
      (string | undefined)[]
    >;
  }

  async commit(commit: StorageCommit): Promise<boolean> {
    const { sequence, entry, pages, dropPages, journalBefore, outboxUpTo } = commit;
    const durability = commit.isDurable === true ? 'strict' : 'relaxed';
    try {
      const connection = await this.#database.connect();
      if (sequence > this.#sequenceMax) return false;
      const results = await this.#database.transact(connection, ['outbox', 'journal', 'pages'], durability, (store) => {
        for (const id of dropPages) store('pages').delete(id);
        store('journal').delete(IDBKeyRange.upperBound(Math.min(journalBefore, sequence), true));
        store('outbox').delete(IDBKeyRange.upperBound(outboxUpTo));
        for (const number of commit.dropRecords ?? []) store('outbox').delete(number);
        return [...pages.map(([id, text]) => store('pages').put(text, id)), store('journal').add(entry, sequence)];
      });
      this.#failedCommits = 0;
      if (results !== null) this.#sequenceMax = Math.max(this.#sequenceMax, sequence + 1);
      return results !== null;
    } catch (thrown) {
      if (thrown instanceof BaristaError) throw thrown;
      // The caller loads the journal, which shows whether the entry was added, and decides again.
      this.#failedCommits += 1;
      if (this.#failedCommits % ATTEMPTS_MAX > 0) return false;
      throw storageError(thrown);
    }
  }

  async destroy(): Promise<void> {
    await this.#appending;
    try {
      // A frozen tab can delay the deletion of the database, but not this.
      await this.#repeatable(STORES, 'strict', (store) => STORES.map((name) => store(name).clear()));
    } catch (thrown) {
      // A full or damaged database can still be deleted. One that another tab has taken over must not be.
      if ((thrown as BaristaError).code === 'ERR_CLOSED') return;
      if ((thrown as BaristaError).code !== 'ERR_STORAGE') throw thrown;
    }
    await this.#database.delete();
  }

  async close(): Promise<void> {
    await this.#appending;
    this.#database.close();
  }

  async #flushAppends(): Promise<void> {
    while (this.#appends.length > 0) {
      const appends = this.#appends;
      this.#appends = [];
      try {
        const numbers = await this.#add(appends.map(({ record }) => record));
        for (const [i, { resolve }] of appends.entries()) resolve(numbers[i] as number);
      } catch (error) {
        for (const { reject } of appends) reject(error);
      }
    }
    this.#appending = null;
  }

  async #add(records: readonly string[]): Promise<readonly number[]> {
    const database = this.#database;
    for (let attempt = 1; ; attempt++) {
      const connection = await this.#retried(async (connection) => connection);
      try {
        const add = (outbox: IDBObjectStore) => records.map((record) => outbox.add(record));
        const numbers = await database.transact(connection, ['outbox'], 'strict', (store) => add(store('outbox')));
        if (numbers === null) throw new Error('the key is taken');
        return numbers as number[];
      } catch (thrown) {
        if (thrown instanceof BaristaError) throw thrown;
        const numbers = await this.#find(records);
        if (numbers !== null) return numbers;
        if (attempt === ATTEMPTS_MAX) throw storageError(thrown);
      }
    }
  }

  /** The numbers of records whose transaction was cut off; null if it did not commit. Each has a random tag. */
  async #find(records: readonly string[]): Promise<readonly number[] | null> {
    try {
      const outbox = zipped(await this.#repeatable(['outbox'], null, (store) => recordsAfter(store('outbox'), 0)));
      const start = outbox.findLastIndex(([, text]) => text === records[0]);
      return start < 0 ? null : outbox.slice(start, start + records.length).map(([number]) => number);
    } catch (cause) {
      const advice = 'Load the page again, and check the value before you repeat the write.';
      throw BaristaError.of('ERR_OUTCOME', `the write may have been stored: ${messageOf(cause)}`, { cause, advice });
    }
  }

  /** Runs a transaction that does no harm if it commits twice. */
  async #repeatable(
    names: readonly StoreName[],
    durability: IDBTransactionDurability | null,
    request: Requests,
  ): Promise<unknown[]> {
    return (await this.#retried((connection) => this.#database.transact(connection, names, durability, request))) ?? [];
  }

  async #retried<T>(call: (connection: IDBDatabase) => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await call(await this.#database.connect());
      } catch (thrown) {
        if (thrown instanceof BaristaError || attempt === ATTEMPTS_MAX) throw storageError(thrown);
      }
    }
  }
}

function under(prefix: string): IDBKeyRange {
  return IDBKeyRange.bound(prefix, `${prefix}\x7f`);
}

function recordsAfter(store: IDBObjectStore, number: number): readonly IDBRequest[] {
  const range = IDBKeyRange.lowerBound(number, true);
  return [store.getAllKeys(range), store.getAll(range)];
}

function zipped([numbers, texts]: readonly unknown[]): Records {
  return (numbers as number[]).map((number, i) => [number, (texts as string[])[i] as string]);
}
