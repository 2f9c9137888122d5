import type { BlobStorage, DeviceStorage, StorageCommit, StorageOwner, StoredRecords } from '../core/storage.js';
import { BaristaError } from '../exports.js';
import * as sql from '../sql.js';
import { Connection, type SqliteDatabase } from './connection.js';

/** Its one row names the application and user. The table also marks the database as that of a device. */
const OWNER = 'barista_owner';
/** How long a call waits for another connection, such as that of a background task. */
const BUSY_MS = 5_000;

/** The databases that have an open device. */
const inUse = new Set<unknown>();

/** Calls `returned` whenever the application returns to the foreground. Returns a function that ends that. */
type Foreground = (returned: () => void) => () => void;

interface Appends {
  readonly records: string[];
  readonly numbers: Promise<readonly number[]>;
}

/** A device's storage in an SQLite database that the application has opened. */
export class SqliteStorage implements DeviceStorage {
  readonly #connection: Connection;
  readonly #foreground: Foreground;
  /** The appends that wait for their turn. They share one flush. */
  #appends: Appends | null = null;
  #journalBefore = 0;
  #isPrepared = false;
  #isClosed = false;
  /** Undoes `attachDevice`. */
  #release: (() => void) | null = null;

  readonly blobs: BlobStorage = {
    put: async (name, bytes, isDurable) => {
      // The native side reads the bytes later, and may not heed the bounds of a view.
      const call = [sql.PUT_BLOB, name, new Uint8Array(bytes)] as const;
      await this.#write(isDurable, (it) => it.run(call));
    },
    list: async (prefix) => {
      const rows = await this.#use((it) => it.all<{ bytes: Uint8Array }>(sql.listBlobs(prefix)));
      return rows.map(({ bytes }) => bytes);
    },
    delete: async (prefix) => {
      await this.#write(false, (it) => it.run(sql.deleteBlobs(prefix)));
    },
  };

  constructor(database: SqliteDatabase, foreground: Foreground) {
    this.#connection = new Connection(database);
    this.#foreground = foreground;
  }

  attachDevice({ name, user, reconnect }: StorageOwner): Promise<void> {
    const connection = this.#connection;
    const { identity } = connection;
    // The task is queued behind any pending `close`.
    return connection.inTurn(async () => {
      if (inUse.has(identity)) {
        const advice = 'Close that device first, as useDevice does, or give each device a database of its own.';
        throw new BaristaError('ERR_LOCKED', `another device has opened ${connection.name}`, { advice });
      }
      inUse.add(identity);
      try {
        // While this instance was closed, another may have dropped the tables.
        await this.#prepare();
        await this.#claim(name, user);
        const stop = this.#foreground(reconnect);
        this.#isClosed = false;
        this.#journalBefore = 0;
        this.#release = () => {
          inUse.delete(identity);
          stop();
        };
      } catch (thrown) {
        inUse.delete(identity);
        throw thrown;
      }
    });
  }

  async append(record: string): Promise<number> {
    if (this.#isClosed) throw closed();
    this.#appends ??= this.#nextAppends();
    const { records, numbers } = this.#appends;
    const position = records.push(record) - 1;
    return (await numbers)[position] as number;
  }

  load(outboxAfter: number, journalAfter: number): Promise<StoredRecords> {
    return this.#use(async (it) => ({
      outbox: sql.recordsOf(await it.all(sql.readAfter('outbox', outboxAfter))),
      journal: sql.recordsOf(await it.all(sql.readAfter('journal', journalAfter))),
    }));
  }

  pages(ids: readonly string[]): Promise<readonly (string | undefined)[]> {
    return this.#use(async (it) => {
      const texts: (string | undefined)[] = [];
      for (const id of ids) texts.push((await it.all<{ text: string }>([sql.READ_PAGE, id]))[0]?.text);
      return texts;
    });
  }

  commit(commit: StorageCommit): Promise<boolean> {
    const { sequence, entry, journalBefore, isDurable = false } = commit;
    return this.#use(async (it) => {
      const isCommitted = await it.transaction(isDurable, async () => {
        if ((await it.run([sql.ADD_ENTRY, sequence, entry])).changes === 0) return false;
        for (const call of sql.changesOf(commit)) await it.run(call);
        return true;
      });
      if (isCommitted && journalBefore > this.#journalBefore) {
        this.#journalBefore = journalBefore;
        await it.checkpoint();
      }
      return isCommitted;
    });
  }

  /** Leaves an empty database, which any user may take. */
  async destroy(): Promise<void> {
    const drops = [...sql.TABLES, OWNER].map((table) => `DROP TABLE ${table}`).join(';');
    const destroyed = this.#use(async (it) => {
      await it.transaction(true, () => it.exec(drops));
      this.#isPrepared = false;
      await it.checkpoint();
    });
    await Promise.allSettled([destroyed, this.close()]);
    return destroyed;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#connection.inTurn(async () => {
      this.#release?.();
      this.#release = null;
    });
  }

  #nextAppends(): Appends {
    const connection = this.#connection;
    const records: string[] = [];
    const numbers = connection.inTurn(async () => {
      this.#appends = null;
      if (!this.#isPrepared) await this.#prepare();
      return connection.transaction(true, async () => {
        const added: number[] = [];
        for (const record of records) added.push((await connection.run([sql.APPEND, record])).lastInsertRowId);
        return added;
      });
    });
    return { records, numbers };
  }

  #write<T>(isDurable: boolean, run: (connection: Connection) => Promise<T>): Promise<T> {
    return this.#use((it) => it.transaction(isDurable, () => run(it)));
  }

  async #use<T>(task: (connection: Connection) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw closed();
    return this.#connection.inTurn(async () => {
      if (!this.#isPrepared) await this.#prepare();
      return task(this.#connection);
    });
  }

  /** It writes nothing to a database that has the tables, so a device opens on a full disk. */
  async #prepare(): Promise<void> {
    const connection = this.#connection;
    await connection.exec(`PRAGMA busy_timeout = ${BUSY_MS}`);
    const tables = await connection.all<{ name: string }>([
      "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*'",
    ]);
    const isNew = !tables.some(({ name }) => name === OWNER);
    // The application's statements would run within the device's transactions, and a logout might drop its tables.
    if (isNew && tables[0] !== undefined) {
      const message = `${connection.name} has other tables, such as ${JSON.stringify(tables[0].name)}`;
      throw new BaristaError('ERR_OPTION', message, { advice: 'Open a separate database for the device.' });
    }
    await connection.exec(sql.SETTINGS);
    const create = `${sql.CREATE_TABLES} CREATE TABLE IF NOT EXISTS ${OWNER} (name TEXT NOT NULL, user TEXT NOT NULL)`;
    if (isNew) await connection.transaction(true, () => connection.exec(create));
    this.#isPrepared = true;
  }

  /** Another user would read this user's keys, and send the pending writes as their own. */
  async #claim(name: string, user: string): Promise<void> {
    const connection = this.#connection;
    const [owner] = await connection.all<{ name: string; user: string }>([`SELECT name, user FROM ${OWNER}`]);
    if (owner === undefined) {
      await connection.transaction(true, () => connection.run([`INSERT INTO ${OWNER} VALUES (?, ?)`, name, user]));
    } else if (owner.name !== name || owner.user !== user) {
      const other = owner.user === user ? `the name ${JSON.stringify(owner.name)}` : 'another user';
      const advice = 'Open a separate database for each name and user, or call logout before the next user signs in.';
      throw new BaristaError('ERR_OPTION', `${connection.name} holds the device of ${other}`, { advice });
    }
  }
}

function closed(): BaristaError {
  return new BaristaError('ERR_CLOSED', 'the device was closed');
}
