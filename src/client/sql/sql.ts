import type { SqlColumn, SqlParams, SqlValue } from '../../group/machine/sql-values.js';
import type { GroupCallOptions } from '../group/call-options.js';

/** A row, as its values by column name. */
export type SqlRow = Readonly<Record<string, SqlValue>>;

export interface SqlOptions extends GroupCallOptions {
  /**
   * True to return every integer as a `bigint`. Otherwise an integer that a `number` cannot hold exactly is an error.
   * Default: false.
   */
  readonly bigints?: boolean;
  /** False to disable foreign key enforcement, for example while loading a dump. Default: true. */
  readonly foreignKeys?: boolean;
  /** True to treat a double-quoted identifier that matches nothing as a string literal. Default: false. */
  readonly looseQuotes?: boolean;
}

export interface SqlReadOptions extends SqlOptions {
  /**
   * The consistency of read-only statements:
   *
   * - `current` (default): linearizable. It sees every write acknowledged to any client before the read, and needs a
   *   quorum.
   * - `leader`: reads from the member that believes it is the leader. It may be stale if that member was just
   *   partitioned.
   * - `here`: reads from the contacted member. It may be stale, but includes everything that this program wrote through
   *   the same client or replica.
   */
  readonly read?: 'current' | 'leader' | 'here';
}

export interface SqlTransactionOptions extends SqlOptions {
  /**
   * The maximum number of attempts if the leader is lost before the commit. A failed attempt has no effect on the
   * database, but any other side effects of `work` are repeated. Default: 1.
   */
  readonly tries?: number;
}

/** The result of a write statement. */
export interface SqlRun {
  /** The number of rows inserted, updated or deleted, excluding changes made by triggers. */
  readonly changes: number;
  /** The rowid of the last inserted row. Meaningless if the statement inserted none. */
  readonly lastInsertRowid: number | bigint;
}

/** The name and size of one of a group's databases. */
export interface SqlDatabaseSize {
  readonly name: string;
  /** Its size on the disk of the contacted member. */
  readonly bytes: number;
}

/** A member whose copy of the database differs. */
export interface SqlDifference {
  /** The member's number, as shown by `barista group status`. */
  readonly member: number;
  /** The first table or index that differs. */
  readonly table: string;
}

/** The complete result of one statement. */
export interface SqlResult extends SqlRun {
  /** The columns in order, even if there are no rows; empty for a statement that never returns rows. */
  readonly columns: readonly SqlColumn[];
  /** The values of each row, in the order of the columns. */
  readonly rows: readonly (readonly SqlValue[])[];
}

/**
 * The methods that a database and a transaction have in common. They reject with an SqlError if SQLite rejects the
 * statement.
 */
interface SqlCalls<Options extends SqlOptions> {
  /** Executes one statement. */
  run(sql: string, params?: SqlParams, options?: SqlOptions): Promise<SqlRun>;
  /** Resolves to the rows of one statement. The row type in `all<Order>(...)` is not checked at run time. */
  all<Row = SqlRow>(sql: string, params?: SqlParams, options?: Options): Promise<Row[]>;
  /** Resolves to the first row of one statement, or to `undefined` if there is none. */
  get<Row = SqlRow>(sql: string, params?: SqlParams, options?: Options): Promise<Row | undefined>;
  /** Executes one statement, and resolves to its columns, rows and change count. */
  query(sql: string, params?: SqlParams, options?: Options): Promise<SqlResult>;
  /**
   * Streams the rows of one statement from one snapshot, however many there are. Leaving the loop stops the statement.
   * If the member that holds the remaining rows is lost, the loop fails with ERR_SNAPSHOT. `timeoutMs` applies to each
   * chunk of rows.
   */
  each<Row = SqlRow>(sql: string, params?: SqlParams, options?: Options): AsyncGenerator<Row, undefined>;
  /** Like `each`, but yields chunks of rows with their columns. There is at least one chunk. */
  pieces(sql: string, params?: SqlParams, options?: Options): AsyncGenerator<SqlResult, undefined>;
  /**
   * Executes a script as SQLite does: one statement after another, stopping at the first failure. `splitSql` splits a
   * script into its statements.
   */
  exec(text: string, options?: SqlOptions): Promise<void>;
}

/** An open transaction. It blocks all other writers. */
export interface SqlTransaction extends SqlCalls<SqlOptions>, AsyncDisposable {
  /** Resolves once the group has committed the changes. */
  commit(options?: GroupCallOptions): Promise<void>;
  /** Discards the changes. Does nothing if the transaction has already ended. */
  rollback(): Promise<void>;
}

/**
 * An SQLite database that is replicated across a group. Any member accepts any call. A write is committed once a quorum
 * of members has it on disk.
 */
export interface SqlDatabase extends SqlCalls<SqlReadOptions> {
  readonly name: string;
  /**
   * Runs `work` in a transaction, which commits when `work` resolves and rolls back when it rejects. Resolves to the
   * result of `work`.
   */
  transaction<T>(work: (transaction: SqlTransaction) => Promise<T>, options?: SqlTransactionOptions): Promise<T>;
  /**
   * Begins a transaction, like `begin immediate`. It is rolled back automatically if this program exits. `options`
   * apply to all its statements; `timeoutMs` also limits the wait for other writers.
   */
  begin(options?: SqlOptions): Promise<SqlTransaction>;
  /**
   * Compares the members' copies of the database, and resolves to the members that differ from the majority of the
   * intact copies. Those repair themselves by fetching a copy. Writes are blocked meanwhile, for about a second per
   * gigabyte.
   */
  check(options?: GroupCallOptions): Promise<readonly SqlDifference[]>;
  /** Writes an online backup of the database to an SQLite file. It reflects the state of the contacted member. */
  backup(path: string, options?: GroupCallOptions): Promise<void>;
  /** Atomically replaces the whole database with an SQLite file, such as a backup. */
  restore(path: string, options?: GroupCallOptions): Promise<void>;
  /**
   * Deletes the database from all members, once no transaction is open. The next write to this name creates an empty
   * one. Resolves to false if it did not exist.
   */
  drop(options?: GroupCallOptions): Promise<boolean>;
}
