import type { SqlColumn, SqlParams, SqlValue } from '../../group/machine/sql-values.js';
import type { GroupCallOptions } from '../group/call-options.js';

/** A row: its values by the names of the columns. */
export type SqlRow = Readonly<Record<string, SqlValue>>;

export interface SqlOptions extends GroupCallOptions {
  /** True to get every integer as a `bigint`. Default: false, and an integer that no `number` holds is an error. */
  readonly bigints?: boolean;
  /** False to let changes break foreign keys, as dumps do while they are loaded. Default: true. */
  readonly foreignKeys?: boolean;
  /** True to take a text in double quotes that names nothing as a string. Default: false. */
  readonly looseQuotes?: boolean;
}

export interface SqlReadOptions extends SqlOptions {
  /**
   * For statements that only read:
   *
   * - `current`, the default: the rows have all that was answered before, to anybody. It needs a majority.
   * - `leader`: the rows are those of the member that believes it leads. One that was cut off a moment ago may be wrong.
   * - `here`: the rows are as new as the member that is asked has them, and have all that this program has written through the same client or replica.
   */
  readonly read?: 'current' | 'leader' | 'here';
}

export interface SqlTransactionOptions extends SqlOptions {
  /**
   * How often the transaction may be begun, if its leader is lost each time before the commit. Nothing of an earlier try
   * takes effect in the database, but all else that `work` does is done again. Default: 1.
   */
  readonly tries?: number;
}

/** The outcome of a statement that changes something. */
export interface SqlRun {
  /** The number of rows that were inserted, changed or deleted, without those of triggers. */
  readonly changes: number;
  /** The rowid of the last row that was inserted. It says nothing after a statement that has inserted none. */
  readonly lastInsertRowid: number | bigint;
}

/** A database of a group. */
export interface SqlDatabaseSize {
  readonly name: string;
  /** The bytes that it takes on the disk of the member that was asked. */
  readonly bytes: number;
}

/** A member whose database differs. */
export interface SqlDifference {
  /** Its number, as `barista group status` has it. */
  readonly member: number;
  /** The first table or index that differs. */
  readonly table: string;
}

/** All that one statement answers. */
export interface SqlResult extends SqlRun {
  /** In order, also if there are no rows; none for a statement that never has any. */
  readonly columns: readonly SqlColumn[];
  /** The values of each row, in the order of the columns. */
  readonly rows: readonly (readonly SqlValue[])[];
}

/** The calls that a database and a transaction have in common. One that SQLite refuses rejects with an SqlError. */
interface SqlCalls<Options extends SqlOptions> {
  /** Carries out one statement. */
  run(sql: string, params?: SqlParams, options?: SqlOptions): Promise<SqlRun>;
  /** Resolves to the rows of one statement. `all<Order>(...)` takes your word for their type. */
  all<Row = SqlRow>(sql: string, params?: SqlParams, options?: Options): Promise<Row[]>;
  /** Resolves to the first row of one statement; to `undefined` if there is none. */
  get<Row = SqlRow>(sql: string, params?: SqlParams, options?: Options): Promise<Row | undefined>;
  /** Carries out one statement, and resolves to all that it answers. */
  query(sql: string, params?: SqlParams, options?: Options): Promise<SqlResult>;
  /**
   * Reads the rows of one statement one after the other, however many there are, from one state of the database. Leaving the
   * loop ends the statement. If the member that has the rest of the rows is lost, the loop ends with ERR_SNAPSHOT.
   * `timeoutMs` is the time for each piece of the rows.
   */
  each<Row = SqlRow>(sql: string, params?: SqlParams, options?: Options): AsyncGenerator<Row, undefined>;
  /** Does the same, with some rows at a time and the names of their columns. There is at least one piece. */
  pieces(sql: string, params?: SqlParams, options?: Options): AsyncGenerator<SqlResult, undefined>;
  /**
   * Carries out a text of any number of statements, as SQLite does: one after the other, up to the first that fails.
   * `splitSql` cuts a text into its statements.
   */
  exec(text: string, options?: SqlOptions): Promise<void>;
}

/** A transaction that is open. It keeps all other writers waiting. */
export interface SqlTransaction extends SqlCalls<SqlOptions>, AsyncDisposable {
  /** Resolves once the group has agreed on the changes. */
  commit(options?: GroupCallOptions): Promise<void>;
  /** Takes the changes back. Does nothing after the end of the transaction. */
  rollback(): Promise<void>;
}

/**
 * An SQLite database that every member of a group has. Any member takes any call. A change counts once a majority of the
 * members has it on disk.
 */
export interface SqlDatabase extends SqlCalls<SqlReadOptions> {
  readonly name: string;
  /**
   * Carries out `work` as one transaction: it commits when `work` resolves, and rolls back when it rejects. Resolves to
   * what `work` does.
   */
  transaction<T>(work: (transaction: SqlTransaction) => Promise<T>, options?: SqlTransactionOptions): Promise<T>;
  /**
   * Begins a transaction, as `begin immediate` does. It ends by itself when this program ends. `options` hold for all of
   * its statements; `timeoutMs` says how long it may wait for others.
   */
  begin(options?: SqlOptions): Promise<SqlTransaction>;
  /**
   * Has the members compare the database, and resolves to those that differ from most others. They mend themselves: each
   * takes a copy. Changes wait meanwhile, for about a second a gigabyte.
   */
  check(options?: GroupCallOptions): Promise<readonly SqlDifference[]>;
  /** Writes a copy of the database to a file of SQLite, while all go on. It is as new as the member that is asked has it. */
  backup(path: string, options?: GroupCallOptions): Promise<void>;
  /** Replaces the whole database by that in a file of SQLite, such as a backup, at once for everybody. */
  restore(path: string, options?: GroupCallOptions): Promise<void>;
  /**
   * Removes the whole database from all members, once no transaction is open. The next change of this name begins an empty
   * one. Resolves to false if there was none.
   */
  drop(options?: GroupCallOptions): Promise<boolean>;
}
