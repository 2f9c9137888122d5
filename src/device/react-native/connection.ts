import { BaristaError } from '../exports.js';
import { beginOf, CHECKPOINT, isUnreadable, type SqlCall, type SqlValue } from '../sql.js';

/** The part of expo-sqlite's `SQLiteDatabase` that a storage uses. All calls must run on one connection. */
export interface SqliteDatabase {
  /** Identifies the file, so that it cannot be opened by two devices. */
  readonly databasePath?: string;
  execAsync(source: string): Promise<void>;
  runAsync(source: string, parameters: SqlValue[]): Promise<{ lastInsertRowId: number; changes: number }>;
  getAllAsync(source: string, parameters: SqlValue[]): Promise<unknown[]>;
}

/**
 * Runs tasks on a database, one at a time. expo-sqlite's own transactions do not fit: `withTransactionAsync` takes in
 * any concurrent statement, and `withExclusiveTransactionAsync` opens a connection without the key and the settings.
 */
export class Connection {
  readonly #database: SqliteDatabase;
  #last: Promise<unknown> = Promise.resolve();

  constructor(database: SqliteDatabase) {
    const methods = ['execAsync', 'runAsync', 'getAllAsync'] as const;
    if (methods.some((method) => typeof database?.[method] !== 'function')) {
      const message = 'sqliteStorage takes a database of expo-sqlite, such as `await openDatabaseAsync(name)`';
      throw new BaristaError('ERR_OPTION', message);
    }
    this.#database = database;
  }

  /** Equal for the connections to one database. */
  get identity(): unknown {
    const { databasePath = ':memory:' } = this.#database;
    return databasePath === ':memory:' ? this.#database : databasePath;
  }

  get name(): string {
    return this.#database.databasePath ?? 'the database';
  }

  /** Runs a task after all earlier ones. Only a task may call the other methods. */
  inTurn<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#last.then(task).catch((thrown: unknown) => Promise.reject(this.#failure(thrown)));
    this.#last = result.catch(() => undefined);
    return result;
  }

  exec(sql: string): Promise<void> {
    return this.#database.execAsync(sql);
  }

  run([sql, ...parameters]: SqlCall): ReturnType<SqliteDatabase['runAsync']> {
    return this.#database.runAsync(sql, parameters);
  }

  all<Row>([sql, ...parameters]: SqlCall): Promise<Row[]> {
    return this.#database.getAllAsync(sql, parameters) as Promise<Row[]>;
  }

  /** If the application has left a transaction open, this fails, and leaves that transaction alone. */
  async transaction<T>(isDurable: boolean, run: () => Promise<T>): Promise<T> {
    await this.exec(beginOf(isDurable));
    try {
      const result = await run();
      await this.exec('COMMIT');
      return result;
    } catch (thrown) {
      // After some errors, such as a full disk, SQLite has rolled back already.
      await this.exec('ROLLBACK').catch(() => undefined);
      throw thrown;
    }
  }

  /** On a full disk the log stays, and is still valid. */
  checkpoint(): Promise<void> {
    return this.exec(CHECKPOINT).catch(() => undefined);
  }

  #failure(cause: unknown): BaristaError {
    if (cause instanceof BaristaError) return cause;
    const reason = String((cause as Error | undefined)?.message ?? cause);
    const message = `cannot use ${this.name}: ${reason}`;
    if (!isUnreadable(reason)) {
      const advice = 'Check the free space, and that the application has not closed the database or is using it.';
      return BaristaError.of('ERR_STORAGE', message, { cause, advice });
    }
    const advice =
      'With SQLCipher, run PRAGMA key with the right key first. If the file is damaged, use a database of another name: ' +
      'the device then downloads its keys again, without its pending writes.';
    return BaristaError.of('ERR_CORRUPT', message, { cause, advice });
  }
}
