import { createHash } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { DatabaseSync } from '@photostructure/sqlite';
import { BaristaError, messageOf } from '../../base/errors.js';
import { type DirectoryLock, lockDirectory } from '../../disk/node/directory-lock.js';
import { fileFailure } from '../../disk/node/file-failure.js';
import type { BlobStorage, DeviceStorage, Records, StorageCommit, StoredRecords } from '../core/storage.js';

const FILE = 'device.sqlite';

/** On macOS a flush reaches the medium only with `fullfsync`. Other systems ignore these two settings. */
const SCHEMA = `
  PRAGMA fullfsync = ON;
  PRAGMA checkpoint_fullfsync = ON;
  PRAGMA device.auto_vacuum = FULL;
  PRAGMA device.journal_mode = WAL;
  PRAGMA device.journal_size_limit = 4194304;
  PRAGMA device.secure_delete = ON;
  CREATE TABLE IF NOT EXISTS device.outbox (number INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS device.journal (number INTEGER PRIMARY KEY, text TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS device.pages (id TEXT PRIMARY KEY, text TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS device.blobs (name TEXT PRIMARY KEY, bytes BLOB NOT NULL);
`;

const UNDER = 'name >= ? AND name < ?';

type Database = InstanceType<typeof DatabaseSync>;
type Statement = ReturnType<Database['prepare']>;

interface Append {
  readonly record: string;
  resolve(number: number): void;
  reject(error: unknown): void;
}

/** The directory of one name and user. The hash keeps names apart on file systems that ignore case. */
export function directoryOf(dataDir: string, name: string, user: string): string {
  const hash = createHash('sha256').update(`${name}\n${user}`).digest('hex').slice(0, 16);
  return resolve(dataDir, `${`${name}-${user}`.replace(/[^A-Za-z0-9-]/g, '_').slice(0, 48)}-${hash}`);
}

/**
 * Opens the file as `device`, attached to an empty in-memory database. A connection lasts until its statements are
 * garbage-collected, but `DETACH` closes the file immediately. Windows cannot delete it before that.
 */
export function openDatabase(file: string): Database {
  const database = new DatabaseSync(':memory:');
  try {
    database.exec(`ATTACH '${file.replaceAll("'", "''")}' AS device; ${SCHEMA}`);
    return database;
  } catch (thrown) {
    database.close();
    throw thrown;
  }
}

/** A device's storage in an SQLite database, used by one process at a time. */
export class DirectoryStorage implements DeviceStorage {
  readonly #directory: string;
  readonly #lock: DirectoryLock;
  readonly #database: Database;
  readonly #statements = new Map<string, Statement>();
  /** The appends of this turn, which share one flush. */
  #appends: Append[] = [];
  #journalBefore = 0;
  #isClosed = false;

  readonly blobs: BlobStorage = {
    put: async (name, bytes, isDurable) => {
      const put = () => this.#prepared('INSERT OR REPLACE INTO blobs VALUES (?, ?)').run(name, bytes);
      this.#transaction(isDurable ? 'FULL' : 'NORMAL', put);
      // A long attachment must not keep the event loop from other writes.
      await yieldTurn();
    },
    list: async (prefix) => {
      const list = () => this.#prepared(`SELECT bytes FROM blobs WHERE ${UNDER}`).all(prefix, `${prefix}\x7f`);
      return this.#guarded(list).map((row) => row['bytes'] as Uint8Array);
    },
    delete: async (prefix) => {
      this.#transaction('NORMAL', () =>
        this.#prepared(`DELETE FROM blobs WHERE ${UNDER}`).run(prefix, `${prefix}\x7f`),
      );
    },
  };

  /** Throws ERR_LOCKED, ERR_CORRUPT or ERR_STORAGE. */
  constructor(directory: string) {
    this.#directory = directory;
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
    } catch (thrown) {
      throw fileFailure(thrown, 'create', directory);
    }
    this.#lock = lockDirectory(directory);
    try {
      this.#database = openDatabase(join(directory, FILE));
    } catch (thrown) {
      this.#lock.release();
      throw this.#failure(thrown);
    }
  }

  append(record: string): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#appends.push({ record, resolve, reject });
      if (this.#appends.length === 1) setImmediate(() => this.#flushAppends());
    });
  }

  async load(outboxAfter: number, journalAfter: number): Promise<StoredRecords> {
    const after = (table: string, number: number): Records =>
      this.#prepared(`SELECT number, text FROM ${table} WHERE number > ? ORDER BY number`)
        .all(number)
        .map((row) => [row['number'] as number, row['text'] as string]);
    return this.#guarded(() => ({ outbox: after('outbox', outboxAfter), journal: after('journal', journalAfter) }));
  }

  async pages(ids: readonly string[]): Promise<readonly (string | undefined)[]> {
    const textOf = (id: string) => this.#prepared('SELECT text FROM pages WHERE id = ?').get(id)?.['text'];
    return this.#guarded(() => ids.map((id) => textOf(id) as string | undefined));
  }

  async commit(commit: StorageCommit): Promise<boolean> {
    const { sequence, entry, pages, dropPages, journalBefore, outboxUpTo, isDurable } = commit;
    const isCommitted = this.#transaction(isDurable === true ? 'FULL' : 'NORMAL', () => {
      if (this.#prepared('INSERT OR IGNORE INTO journal VALUES (?, ?)').run(sequence, entry).changes === 0)
        return false;
      for (const [id, text] of pages) this.#prepared('INSERT INTO pages VALUES (?, ?)').run(id, text);
      for (const id of dropPages) this.#prepared('DELETE FROM pages WHERE id = ?').run(id);
      this.#prepared('DELETE FROM journal WHERE number < ?').run(journalBefore);
      this.#prepared('DELETE FROM outbox WHERE number <= ?').run(outboxUpTo);
      return true;
    });
    if (isCommitted && journalBefore > this.#journalBefore) {
      this.#journalBefore = journalBefore;
      // The log still has the deleted keys, which may be those of a revoked prefix.
      this.#tryExec('PRAGMA device.wal_checkpoint(TRUNCATE)');
    }
    return isCommitted;
  }

  async destroy(): Promise<void> {
    await this.close();
    try {
      rmSync(this.#directory, { recursive: true, force: true });
    } catch (thrown) {
      throw fileFailure(thrown, 'delete', this.#directory);
    }
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#flushAppends();
    this.#isClosed = true;
    this.#tryExec('DETACH device');
    this.#database.close();
    this.#lock.release();
  }

  #tryExec(sql: string): void {
    try {
      this.#database.exec(sql);
    } catch {
      // On a full disk the log stays, and is still valid.
    }
  }

  #flushAppends(): void {
    const appends = this.#appends;
    if (appends.length === 0) return;
    this.#appends = [];
    try {
      const insert = ({ record }: Append) => this.#prepared('INSERT INTO outbox (text) VALUES (?)').run(record);
      const results = this.#transaction('FULL', () => appends.map(insert));
      for (const [i, { resolve }] of appends.entries()) resolve(Number(results[i]?.lastInsertRowid));
    } catch (error) {
      for (const { reject } of appends) reject(error);
    }
  }

  #transaction<T>(synchronous: 'FULL' | 'NORMAL', run: () => T): T {
    return this.#guarded(() => {
      this.#database.exec(`PRAGMA device.synchronous = ${synchronous}; BEGIN IMMEDIATE`);
      try {
        const result = run();
        this.#database.exec('COMMIT');
        return result;
      } finally {
        if (this.#database.isTransaction) this.#database.exec('ROLLBACK');
      }
    });
  }

  #guarded<T>(run: () => T): T {
    if (this.#isClosed) throw new BaristaError('ERR_CLOSED', 'the device was closed');
    try {
      return run();
    } catch (thrown) {
      throw this.#failure(thrown);
    }
  }

  #prepared(sql: string): Statement {
    const statement = this.#statements.get(sql) ?? this.#database.prepare(sql);
    this.#statements.set(sql, statement);
    return statement;
  }

  #failure(cause: unknown): BaristaError {
    const message = `cannot use ${join(this.#directory, FILE)}: ${messageOf(cause)}`;
    if (!/malformed|not a database/.test(message)) {
      return BaristaError.of('ERR_STORAGE', message, { cause, advice: 'Check the free space and the permissions.' });
    }
    const advice = 'Move the directory aside. The device then downloads its keys again, without its pending writes.';
    return BaristaError.of('ERR_CORRUPT', message, { cause, advice });
  }
}
