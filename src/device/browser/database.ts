import { BaristaError, messageOf } from '../../base/errors.js';

const VERSION = 1;
/** How long IndexedDB may take to open a database, or to end a transaction. Some browsers never answer after a fault. */
const ANSWER_MS = 20_000;
/** How long a deletion waits for other tabs to close the database. */
const DELETE_MS = 2_000;

const IS_FIREFOX = /Firefox\//.test(globalThis.navigator?.userAgent);

export const STORES = ['outbox', 'journal', 'pages', 'blobs'] as const;

export type StoreName = (typeof STORES)[number];

export type Requests = (store: (name: StoreName) => IDBObjectStore) => readonly IDBRequest[];

export interface DatabaseEvents {
  /** The connection was lost, and the browser may have erased the data. The next call opens another. */
  lost(): void;
  /** Another tab is deleting or upgrading the database. All further calls fail with this error. */
  ended(error: BaristaError): void;
}

/**
 * A connection to an IndexedDB database, which is replaced after a fault. Its methods reject with a `BaristaError` if
 * trying again cannot help, and otherwise with the browser's error.
 */
export class Database {
  readonly #name: string;
  readonly #events: DatabaseEvents;
  #opening: Promise<IDBDatabase> | null = null;
  #current: IDBDatabase | null = null;
  #ended: BaristaError | null = null;

  constructor(name: string, events: DatabaseEvents) {
    this.#name = name;
    this.#events = events;
  }

  connect(): Promise<IDBDatabase> {
    if (this.#ended !== null) return Promise.reject(this.#ended);
    this.#opening ??= this.#open().catch((thrown) => {
      this.#opening = null;
      throw final(thrown) ?? thrown;
    });
    return this.#opening;
  }

  /**
   * Makes the requests of one transaction, and commits it at once. It therefore never waits for this tab's script, so a
   * frozen tab cannot block the others. `durability` is null for a read. `request` returns all requests that can fail,
   * and makes one of them last. Resolves to their results, or to null if one found its key taken.
   */
  async transact(
    connection: IDBDatabase,
    names: readonly StoreName[],
    durability: IDBTransactionDurability | null,
    request: Requests,
  ): Promise<unknown[] | null> {
    try {
      return await answered((resolve, reject) => {
        const mode = durability === null ? 'readonly' : 'readwrite';
        const transaction = connection.transaction(names, mode, { durability: durability ?? 'default' });
        try {
          const requests = request((name) => transaction.objectStore(name));
          const errorOf = (it: IDBRequest | undefined) => (it?.readyState === 'done' ? it.error : null);
          const finish = (): void => {
            // Chromium keeps a long value in a file, which it reads after the transaction has completed.
            const late = requests.find(({ readyState }) => readyState !== 'done');
            const error = requests.map(errorOf).find(Boolean);
            if (error) reject(error);
            else if (late === undefined) resolve(requests.map(({ result }) => result));
            else late.onsuccess = late.onerror = finish;
          };
          transaction.oncomplete = finish;
          transaction.onabort = () => {
            if (requests.some((it) => errorOf(it)?.name === 'ConstraintError')) resolve(null);
            else reject([transaction.error, ...requests.map(errorOf)].find(isFull) ?? transaction.error);
          };
          // After `commit()`, Firefox aborts only if the last request fails, and otherwise keeps the other changes.
          if (!IS_FIREFOX || durability === null || requests.length === 1) transaction.commit();
        } catch (thrown) {
          transaction.abort();
          throw thrown;
        }
      });
    } catch (thrown) {
      if (isFull(thrown)) throw final(thrown);
      this.#lose(connection);
      throw thrown;
    }
  }

  /** The transactions in flight still complete. */
  close(error = new BaristaError('ERR_CLOSED', 'the device was closed')): void {
    this.#ended ??= error;
    this.#current?.close();
    this.#current = null;
  }

  /** Closes and deletes the database. If a frozen tab holds it open, the browser deletes it later. */
  delete(): Promise<unknown> {
    this.close();
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, DELETE_MS);
      const request = indexedDB.deleteDatabase(this.#name);
      request.onsuccess = request.onerror = () => resolve(clearTimeout(timer));
    });
  }

  async #open(): Promise<IDBDatabase> {
    const request = indexedDB.open(this.#name, VERSION);
    request.onupgradeneeded = () => {
      for (const name of STORES) request.result.createObjectStore(name, { autoIncrement: name === 'outbox' });
    };
    const connection = await answered<IDBDatabase>((resolve, reject) => {
      request.onsuccess = () => {
        if (IS_FIREFOX) advanceKeyGenerator(request.result);
        resolve(request.result);
      };
      request.onerror = () => reject(request.error);
    }).finally(() => {
      // A connection that arrives too late would block other tabs.
      request.onsuccess = () => request.result.close();
    });
    this.#current = connection;
    connection.onclose = () => this.#lose(connection);
    connection.onversionchange = ({ newVersion }) => {
      const advice = 'Open the device again.';
      const deleted = new BaristaError('ERR_CLOSED', 'another tab has deleted the storage', { advice });
      const error = newVersion === null ? deleted : outdated();
      this.close(error);
      this.#events.ended(error);
    };
    if (this.#ended === null) return connection;
    this.close();
    throw this.#ended;
  }

  #lose(connection: IDBDatabase): void {
    if (connection !== this.#current) return;
    connection.close();
    this.#current = null;
    this.#opening = null;
    this.#events.lost();
  }
}

/** The error of a call that has failed for the last time. */
export function storageError(cause: unknown): BaristaError {
  if (cause instanceof BaristaError) return cause;
  const advice = 'Check that the browser lets this site store data. Close its other tabs, and load the page again.';
  return new BaristaError('ERR_STORAGE', `cannot use IndexedDB: ${messageOf(cause)}`, { cause, advice });
}

/**
 * Firefox may read the key generator of a new connection before the last transaction of a closed one commits, and then
 * issues its outbox numbers again. Storing the last record under its own key moves the generator past it.
 */
function advanceKeyGenerator(connection: IDBDatabase): void {
  const outbox = connection.transaction('outbox', 'readwrite').objectStore('outbox');
  const last = outbox.openCursor(null, 'prev');
  last.onsuccess = () => last.result && outbox.put(last.result.value, last.result.key);
}

function answered<T>(start: (resolve: (value: T) => void, reject: (error: unknown) => void) => void): Promise<T> {
  let timer: ReturnType<typeof setTimeout>;
  return new Promise<T>((resolve, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer for ${ANSWER_MS / 1_000} seconds`)), ANSWER_MS);
    start(resolve, reject);
  }).finally(() => clearTimeout(timer));
}

function isFull(thrown: unknown): boolean {
  return (thrown as Error | null)?.name === 'QuotaExceededError';
}

/** Null for a fault that another connection may not have. */
function final(cause: unknown): BaristaError | null {
  if ((cause as Error | null)?.name === 'VersionError') return outdated();
  if (!isFull(cause)) return null;
  const advice = 'Free space on the device. Nothing was changed.';
  return new BaristaError('ERR_STORAGE', "the browser's storage for this site is full", { cause, advice });
}

function outdated(): BaristaError {
  const advice = 'Load the current version of the application. Pending writes are kept.';
  return new BaristaError('ERR_VERSION_MISMATCH', 'a later version of Barista has upgraded the storage', { advice });
}
