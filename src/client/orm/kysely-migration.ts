import { firstWordOf } from '../../group/machine/split-sql.js';
import { logicError } from '../../group/machine/sql-values.js';
import type { SqlResult } from '../sql/sql.js';
import { SqlError } from '../sql/sql-error.js';
import type { OrmConnection } from './connection.js';

/** The first query of a Migrator that holds the lock. It names the table in which migrations are recorded. */
const READ_RECORDS = /^select "name", "timestamp" from (.+)$/;
const CONTROL = /^\s*(begin|commit|end|rollback)(?:\s+(?:deferred|immediate|exclusive))?(?:\s+transaction)?[\s;]*$/i;
const CHECKPOINT = 'barista_migration';
const NO_RESULT: SqlResult = { changes: 0, lastInsertRowid: 0, columns: [], rows: [] };

/**
 * One run of Kysely's Migrator. As with SQLite, the Migrator opens no transaction, so migrations can open their own. The lock
 * is a transaction around all of them, and theirs are savepoints in it. Another savepoint follows the record of each
 * migration, so that a failed one leaves nothing, and the earlier ones stay.
 */
export class MigrationRun {
  readonly #connection: OrmConnection;
  /** Undefined before the first query; null if a plugin has rewritten that query, so that no savepoints can be set. */
  #table: string | null | undefined;
  #lastError: unknown;

  static async begin(connection: OrmConnection): Promise<MigrationRun> {
    if (connection.isInTransaction) throw new SqlError(logicError('cannot migrate within a transaction'));
    // A migration is code, so whether it rebuilds a table is not known in advance.
    await connection.beginMigration(false);
    return new MigrationRun(connection);
  }

  private constructor(connection: OrmConnection) {
    this.#connection = connection;
  }

  async query(sql: string, params: readonly unknown[]): Promise<SqlResult> {
    try {
      const control = CONTROL.exec(sql)?.[1]?.toLowerCase();
      if (control !== undefined) return await this.#control(control);
      const result = await this.#connection.query(sql, params);
      if (this.#table === undefined) this.#table = READ_RECORDS.exec(sql)?.[1] ?? null;
      else if (!this.#isRecord(sql)) return result;
      if (this.#table !== null) await this.#connection.query(`savepoint ${CHECKPOINT}`);
      return result;
    } catch (thrown) {
      this.#lastError = thrown;
      throw thrown;
    }
  }

  /** Commits the recorded migrations. If it rejects, the Migrator reports none of them as successful. */
  async end(): Promise<void> {
    try {
      if (this.#connection.isNested)
        throw this.#lastError ?? new SqlError(logicError('a migration has left a transaction open'));
      if (typeof this.#table === 'string') {
        // This fails only if the transaction is lost, which the last error explains.
        await this.#connection
          .query(`rollback to ${CHECKPOINT}`)
          .catch((thrown) => Promise.reject(this.#lastError ?? thrown));
      }
      await this.#connection.commit();
    } finally {
      await this.#connection.close();
    }
  }

  #isRecord(sql: string): boolean {
    return typeof this.#table === 'string' && firstWordOf(sql) !== 'SELECT' && sql.includes(this.#table);
  }

  async #control(word: string): Promise<SqlResult> {
    if (word === 'begin') await this.#connection.begin();
    else if (!this.#connection.isNested) throw new SqlError(logicError(`cannot ${word} - no transaction is active`));
    else await (word === 'rollback' ? this.#connection.rollback() : this.#connection.commit());
    return NO_RESULT;
  }
}
