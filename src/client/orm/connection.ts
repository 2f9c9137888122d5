import { BaristaError } from '../../base/errors.js';
import { firstWordOf, QUOTED } from '../../group/machine/split-sql.js';
import { logicError, type SqlValue } from '../../group/machine/sql-values.js';
import type { OptionNames } from '../session/call-options.js';
import { kindName } from '../session/kind-name.js';
import type { SqlDatabase, SqlReadOptions, SqlResult, SqlTransaction } from '../sql/sql.js';
import { SqlError } from '../sql/sql-error.js';

/** The options that both ORM adapters accept. */
export interface OrmOptions {
  /** Milliseconds that a statement may take, including its wait for the write lock. Default: 10,000. */
  readonly timeoutMs?: number;
  /** The consistency of reads outside transactions, as in `SqlReadOptions`. Default: `current`. */
  readonly read?: 'current' | 'leader' | 'here';
  /** False to disable foreign key enforcement, including cascades. Default: true. */
  readonly foreignKeys?: boolean;
}

export const ORM_OPTIONS: OptionNames<OrmOptions> = { timeoutMs: true, read: true, foreignKeys: true };

/** The minimum time limit of a migration's statements and of its wait for other migrations, in milliseconds. */
const MIGRATION_MS = 600_000;
const SET_FOREIGN_KEYS = /^[\s;]*pragma\s+(?:\w+\s*\.\s*)?foreign_keys\s*[=(]\s*(\w+)\s*\)?[\s;]*$/i;
const COUNT_VIOLATIONS = 'select count(*) as violations, min("table") as first from pragma_foreign_key_check';
const CONSTRAINT_FOREIGNKEY = 787;

/**
 * The state that an ORM expects of a connection: at most one transaction, in which `begin` nests as a savepoint. It holds
 * no resources outside a transaction. After a transaction is lost its statements fail until the ORM rolls back.
 */
export class OrmConnection {
  readonly #database: SqlDatabase;
  readonly #options: OrmOptions;
  readonly #bigints: boolean;
  #transaction: SqlTransaction | null = null;
  #savepoints = 0;
  /** Set while the transaction is a migration. */
  #migration: { readonly foreignKeys: boolean; hasWritten: boolean } | null = null;

  /** With `bigints` every integer is a `bigint`; otherwise only one that a `number` cannot hold exactly. */
  constructor(database: SqlDatabase, options: OrmOptions, bigints = false) {
    this.#database = database;
    this.#options = options;
    this.#bigints = bigints;
  }

  get isInTransaction(): boolean {
    return this.#transaction !== null;
  }

  /** True if a nested level is open. */
  get isNested(): boolean {
    return this.#savepoints > 0;
  }

  /** Returns an independent connection to the same database. */
  fork(): OrmConnection {
    return new OrmConnection(this.#database, this.#options, this.#bigints);
  }

  async query(sql: string, params: readonly unknown[] = []): Promise<SqlResult> {
    if (this.#handlesPragma(sql)) return { changes: 0, lastInsertRowid: 0, columns: [], rows: [] };
    return this.#converted(await this.#targetFor(sql).query(sql, params.map(toSqlValue), this.#callOptions()));
  }

  /** Like `query`, for a caller that needs only the first row. It transfers at most one chunk. */
  async first(sql: string, params: readonly unknown[]): Promise<SqlResult> {
    for await (const chunk of this.chunks(canBeLimited(sql) ? `${sql}\nlimit 1` : sql, params)) {
      return { ...chunk, rows: chunk.rows.slice(0, 1) };
    }
    return { changes: 0, lastInsertRowid: 0, columns: [], rows: [] };
  }

  /** Yields the rows of one snapshot in chunks. */
  async *chunks(sql: string, params: readonly unknown[]): AsyncGenerator<SqlResult, undefined> {
    if (this.#handlesPragma(sql)) return undefined;
    for await (const chunk of this.#targetFor(sql).pieces(sql, params.map(toSqlValue), this.#callOptions())) {
      yield this.#converted(chunk);
    }
    return undefined;
  }

  async begin(): Promise<void> {
    if (this.#transaction === null) {
      const { read: _, ...options } = this.#options;
      this.#transaction = await this.#database.begin(options);
      return;
    }
    await this.query(`savepoint barista_${this.#savepoints + 1}`);
    this.#savepoints += 1;
  }

  /**
   * Begins a transaction for a schema migration. It holds the write lock, so migrations of several programs take turns.
   * Without `foreignKeys`, rebuilding a table cascades no deletes, and `commit` checks the constraints instead.
   */
  async beginMigration(foreignKeys: boolean): Promise<void> {
    const timeoutMs = Math.max(MIGRATION_MS, this.#options.timeoutMs ?? 0);
    const isEnforced = foreignKeys && this.#options.foreignKeys !== false;
    this.#transaction = await this.#database.begin({ timeoutMs, foreignKeys: isEnforced });
    this.#migration = { foreignKeys: isEnforced, hasWritten: false };
  }

  /** Commits the innermost level. If that fails, the level stays open for `rollback`. */
  async commit(): Promise<void> {
    if (this.#savepoints > 0) {
      await this.query(`release barista_${this.#savepoints}`);
      this.#savepoints -= 1;
      return;
    }
    const transaction = this.#transaction;
    if (transaction === null) throw new SqlError(logicError('cannot commit - no transaction is active'));
    if (this.#migration?.hasWritten === true && !this.#migration.foreignKeys && this.#options.foreignKeys !== false) {
      await this.#checkForeignKeys(transaction);
    }
    await transaction.commit();
    this.#reset();
  }

  /** Rolls back the innermost level. */
  async rollback(): Promise<void> {
    if (this.#savepoints === 0) return this.close();
    const name = `barista_${this.#savepoints--}`;
    try {
      await this.query(`rollback to ${name}`);
      await this.query(`release ${name}`);
    } catch {
      // The outer levels must not commit what this one failed to undo. The caller reports its original error.
      await this.abort();
    }
  }

  /** Commits the innermost level if `work` resolves, and rolls it back otherwise. */
  async complete<T>(work: () => T | Promise<T>): Promise<T> {
    try {
      const result = await work();
      await this.commit();
      return result;
    } catch (thrown) {
      await this.rollback();
      throw thrown;
    }
  }

  /** Rolls back the whole transaction behind the ORM's back. Its further statements fail rather than autocommit. */
  async abort(): Promise<void> {
    await this.#transaction?.rollback();
  }

  /** Rolls back the whole transaction, if there is one, and returns to autocommit. */
  async close(): Promise<void> {
    const transaction = this.#transaction;
    this.#reset();
    await transaction?.rollback();
  }

  #reset(): void {
    this.#transaction = null;
    this.#savepoints = 0;
    this.#migration = null;
  }

  #targetFor(sql: string): SqlDatabase | SqlTransaction {
    if (this.#migration !== null) {
      this.#migration.hasWritten ||= !['SELECT', 'SAVEPOINT', 'RELEASE', 'ROLLBACK'].includes(firstWordOf(sql));
    }
    return this.#transaction ?? this.#database;
  }

  #callOptions(): SqlReadOptions {
    return this.#transaction === null ? { bigints: true, ...this.#options } : { bigints: true };
  }

  /** True for a `pragma foreign_keys = ...` that needs no action. Throws for one that would silently have no effect. */
  #handlesPragma(sql: string): boolean {
    const wanted = foreignKeysSetBy(sql);
    if (wanted === null) return false;
    // A migration that runs without enforcement is checked when it commits.
    if (this.#migration?.foreignKeys === false || wanted === (this.#options.foreignKeys ?? true)) return true;
    const message = `pragma foreign_keys has no effect here: use a migration, or the option foreignKeys: ${wanted}`;
    throw new SqlError(logicError(message));
  }

  async #checkForeignKeys(transaction: SqlTransaction): Promise<void> {
    type Count = { readonly violations: number; readonly first: string | null };
    const after = (await transaction.get<Count>(COUNT_VIOLATIONS)) as Count;
    if (after.violations === 0) return;
    // Outside the transaction the state before the migration is visible. Its violations are not the migration's fault.
    const before = (await this.#database.get<Count>(COUNT_VIOLATIONS, [], { timeoutMs: MIGRATION_MS })) as Count;
    if (after.violations <= before.violations) return;
    throw new SqlError({
      message: `FOREIGN KEY constraint failed: the migration leaves ${after.violations} rows without a parent, such as in ${after.first}. Deletes do not cascade in it: delete those rows explicitly`,
      errcode: CONSTRAINT_FOREIGNKEY,
      errstr: 'constraint failed',
      offset: 0,
    });
  }

  #converted(result: SqlResult): SqlResult {
    const convert = (value: SqlValue): SqlValue => {
      if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.byteLength);
      return typeof value === 'bigint' && !this.#bigints && Number.isSafeInteger(Number(value)) ? Number(value) : value;
    };
    const { changes, lastInsertRowid, columns, rows } = result;
    return {
      changes: Number(changes),
      lastInsertRowid: convert(lastInsertRowid) as number | bigint,
      columns,
      rows: rows.map((row) => row.map(convert)),
    };
  }
}

/** Returns the setting that a `pragma foreign_keys = ...` statement asks for; null for any other statement. */
export function foreignKeysSetBy(sql: string): boolean | null {
  if (firstWordOf(sql) !== 'PRAGMA') return null;
  const unquoted = sql.replace(QUOTED, (token) => (/^(?:--|\/\*)/.test(token) ? ' ' : ` ${token.slice(1, -1)} `));
  const value = SET_FOREIGN_KEYS.exec(unquoted)?.[1];
  return value === undefined ? null : /^(?:on|yes|true|0*[1-9]\d*)$/i.test(value);
}

/** True for a query that ends where a `limit` clause may follow. A transaction would otherwise compute all its rows. */
function canBeLimited(sql: string): boolean {
  if (!['SELECT', 'WITH'].includes(firstWordOf(sql))) return false;
  let depth = 0;
  for (const [token] of sql.replace(QUOTED, ' ').matchAll(/[();]|\b(?:limit|values|into|update|delete)\b/gi)) {
    if (token === '(' || token === ')') depth += token === '(' ? 1 : -1;
    else if (depth === 0) return false;
  }
  return true;
}

/** Returns the rows as plain objects, keyed by column name. */
export function objectsOf({ columns, rows }: SqlResult): Record<string, SqlValue>[] {
  return rows.map((row) => Object.fromEntries(columns.map(({ name }, i) => [name, row[i] as SqlValue])));
}

export function checkDatabase(database: SqlDatabase): void {
  if (typeof database?.begin === 'function' && typeof database.pieces === 'function') return;
  const message = `expected a database, such as client.group.sql("shop"), not ${kindName(database)}`;
  throw new BaristaError('ERR_OPTION', message);
}

/** SQLite stores booleans as integers. The database rejects other values that it cannot store. */
function toSqlValue(value: unknown): SqlValue {
  return typeof value === 'boolean' ? Number(value) : (value as SqlValue);
}
