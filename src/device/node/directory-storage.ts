import { createHash } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { BaristaError, messageOf } from '../../base/errors.js';
import { type DirectoryLock, lockDirectory } from '../../disk/node/directory-lock.js';
import { fileFailure } from '../../disk/node/file-failure.js';
import type { BlobStorage, DeviceStorage, StorageCommit, StoredRecords } from '../core/storage.js';
import * as sql from '../sql.js';

const FILE = 'device.sqlite';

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

export function openDatabase(file: string): DatabaseSync {
  const database = new DatabaseSync(file);
  try {
    database.exec(sql.SETTINGS + sql.CREATE_TABLES);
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
  readonly #database: DatabaseSync;
  readonly #statements = new Map<string, StatementSync>();
  /** The appends of this turn, which share one flush. */
  #appends: Append[] = [];
  #journalBefore = 0;
  #isClosed = false;

  readonly blobs: BlobStorage = {
    put: async (name, bytes, isDurable) => {
      this.#transaction(isDurable, () => this.#run([sql.PUT_BLOB, name, bytes]));
      // A long attachment must not keep the event loop from other writes.
      await yieldTurn();
    },
    list: async (prefix) =>
      this.#guarded(() => this.#all(sql.listBlobs(prefix))).map((row) => row['bytes'] as Uint8Array),
    delete: async (prefix) => {
      this.#transaction(false, () => this.#run(sql.deleteBlobs(prefix)));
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
    return this.#guarded(() => ({
      outbox: sql.recordsOf(this.#all(sql.readAfter('outbox', outboxAfter))),
      journal: sql.recordsOf(this.#all(sql.readAfter('journal', journalAfter))),
    }));
  }

  async pages(ids: readonly string[]): Promise<readonly (string | undefined)[]> {
    const textOf = (id: string) => this.#prepared(sql.READ_PAGE).get(id)?.['text'];
    return this.#guarded(() => ids.map((id) => textOf(id) as string | undefined));
  }

  async commit(commit: StorageCommit): Promise<boolean> {
    const { sequence, entry, journalBefore, isDurable = false } = commit;
    const isCommitted = this.#transaction(isDurable, () => {
      if (this.#run([sql.ADD_ENTRY, sequence, entry]).changes === 0) return false;
      for (const call of sql.changesOf(commit)) this.#run(call);
      return true;
    });
    if (isCommitted && journalBefore > this.#journalBefore) {
      this.#journalBefore = journalBefore;
      this.#tryExec(sql.CHECKPOINT);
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
    this.#database.close();
    this.#lock.release();
  }

  #tryExec(source: string): void {
    try {
      this.#database.exec(source);
    } catch {
      // On a full disk the log stays, and is still valid.
    }
  }

  #flushAppends(): void {
    const appends = this.#appends;
    if (appends.length === 0) return;
    this.#appends = [];
    try {
      const insert = ({ record }: Append) => this.#run([sql.APPEND, record]);
      const results = this.#transaction(true, () => appends.map(insert));
      for (const [i, { resolve }] of appends.entries()) resolve(Number(results[i]?.lastInsertRowid));
    } catch (error) {
      for (const { reject } of appends) reject(error);
    }
  }

  #transaction<T>(isDurable: boolean, run: () => T): T {
    return this.#guarded(() => {
      this.#database.exec(sql.beginOf(isDurable));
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

  #run([source, ...parameters]: sql.SqlCall): ReturnType<StatementSync['run']> {
    return this.#prepared(source).run(...parameters);
  }

  #all([source, ...parameters]: sql.SqlCall): ReturnType<StatementSync['all']> {
    return this.#prepared(source).all(...parameters);
  }

  #prepared(source: string): StatementSync {
    const statement = this.#statements.get(source) ?? this.#database.prepare(source);
    this.#statements.set(source, statement);
    return statement;
  }

  #failure(cause: unknown): BaristaError {
    const message = `cannot use ${join(this.#directory, FILE)}: ${messageOf(cause)}`;
    if (!sql.isUnreadable(message)) {
      return BaristaError.of('ERR_STORAGE', message, { cause, advice: 'Check the free space and the permissions.' });
    }
    const advice = 'Move the directory aside. The device then downloads its keys again, without its pending writes.';
    return BaristaError.of('ERR_CORRUPT', message, { cause, advice });
  }
}
