import type { DatabaseSync, SQLInputValue, StatementSync } from 'node:sqlite';
import { openSqlite } from '../../../disk/node/sqlite.js';
import { firstWordOf, statementsOf } from '../../machine/split-sql.js';
import {
  decodeParameters,
  encodeAnswer,
  encodeChunks,
  encodeFailure,
  NO_COUNTS,
  type SqlColumn,
  type SqlCounts,
  type SqlFailure,
  type SqlValue,
  UNENDED,
} from '../../machine/sql-values.js';
import { HAS_SURPLUS, UNLISTED } from './build-features.js';
import { Counters, unshifted } from './counters.js';
import type { ConnectionOptions, Statement } from './messages.js';
import { substituteFor } from './pragmas.js';
import { allowsSharing, notableWordsOf, planScript } from './script-plan.js';
import { failureOf } from './sqlite-failure.js';
import { type Prepared, StatementCache } from './statement-cache.js';
import { type Scope, StatementGuard } from './statement-guard.js';

/** The size limit of a result. It must fit into one message, with room for the envelope. */
const ANSWER_BYTES_MAX = 15 * 1024 * 1024;
/** The size at which a chunk of a large result ends. With one more row it still fits into a message. */
const CHUNK_BYTES = 512 * 1024;
/** The pages that a writer keeps in memory: 16 MiB. A transaction that changes more writes some of them several times. */
const CACHED_PAGES = 4096;

const TOO_LONG = `the result, or one of its rows, exceeds ${ANSWER_BYTES_MAX} bytes: select fewer columns or rows at a time`;
const CHANGES = /changes/i;
/** SQLite's error for a double-quoted string, and the most definitions that are named with it. */
const DOUBLE_QUOTED = /no such column: (".*") - should this be a string literal/s;
const NAMED_MAX = 5;

/** Terminates a string in SQLite's C interface, which would drop the rest of a statement. */
const NUL = '\0';

/** Receives each chunk of a result except the last. */
export type OnChunk = (chunk: Uint8Array) => void;

type Row = readonly SqlValue[];
/** The named parameters, if there are any, and then the others. */
type Values = readonly unknown[];

/** A connection to a database, for the statements of clients. `SharedConnection` passes it from one call to the next. */
export class Connection {
  readonly #db: DatabaseSync;
  readonly #guard: StatementGuard;
  readonly #statements: StatementCache;
  readonly #counters: Counters;
  readonly #version: StatementSync;
  /** The committed schema as it was at the last `refresh`. */
  #schema = { version: Number.NaN, words: '' };

  constructor(path: string, { foreignKeys, looseQuotes }: ConnectionOptions, isReader: boolean) {
    this.#db = openSqlite(path, {
      readOnly: isReader,
      // Dumps of virtual tables write to the schema.
      defensive: false,
      enableForeignKeyConstraints: foreignKeys,
      enableDoubleQuotedStringLiterals: looseQuotes,
      timeout: 10_000,
    });
    // With `writable_schema` a malformed schema is no error here, so a client can still connect to repair it.
    if (!isReader) {
      this.#db.exec(`pragma writable_schema = on; pragma wal_autocheckpoint = 0; pragma synchronous = off;
        pragma cache_size = ${CACHED_PAGES}; pragma writable_schema = reset`);
    }
    this.#guard = new StatementGuard(foreignKeys, isReader, UNLISTED);
    this.#db.setAuthorizer(this.#guard.authorize);
    this.#statements = new StatementCache(this.#db);
    this.#counters = new Counters(this.#db);
    this.#version = this.#db.prepare('pragma schema_version');
  }

  get isTransaction(): boolean {
    return this.#db.isTransaction;
  }

  /** True if statements may have left something in the connection that `resetCounters` does not remove. */
  get isTouched(): boolean {
    return this.#guard.isTouched;
  }

  /** True if the connection has temporary objects, attached databases or changed settings. */
  get hasState(): boolean {
    if (!this.#guard.isTouched) return false;
    if (this.#guard.settings.size > 0) return true;
    const names = this.#db.prepare('pragma database_list').all() as { readonly name: string }[];
    if (names.some(({ name }) => name !== 'main' && name !== 'temp')) return true;
    try {
      return this.#db.prepare('select 1 from temp.sqlite_schema').get() !== undefined;
    } catch {
      return true;
    }
  }

  get lastInsertRowid(): bigint {
    return this.#counters.read().lastInsertRowid;
  }

  /** False if the last `refresh` could not load the schema. `resetCounters` would then load its valid part, and hide the error. */
  get isSchemaValid(): boolean {
    return !Number.isNaN(this.#schema.version);
  }

  /** True if statements of different calls can share a transaction on the current schema. */
  get allowsSharing(): boolean {
    return this.isSchemaValid && allowsSharing(this.#schema.words);
  }

  /** True if a view, trigger or default calls `total_changes()`, which is right only on a new connection. */
  get needsNewCounters(): boolean {
    return /total_changes/i.test(this.#schema.words);
  }

  /** Loads the committed schema if it has changed. Some pragmas, and `explain`, would use the cached one. */
  refresh(): void {
    try {
      const version = this.#schemaVersion();
      if (version !== this.#schema.version) this.#schema = { version, words: this.#schemaWords() };
    } catch {
      // The client's statement reports a malformed schema, unless it repairs it or needs none.
      this.#schema = { version: Number.NaN, words: '' };
    }
  }

  /** Hides the counters of earlier calls from the next statement; from all following ones if `next` is null. */
  resetCounters(next: Statement | null, rowid = 0n): void {
    const isRowidEnough = next?.isScript === false && !CHANGES.test(next.text) && !CHANGES.test(this.#schema.words);
    if (isRowidEnough) this.#counters.setRowid(rowid);
    else this.#counters.reset(rowid);
    this.#guard.isTotalShifted = this.#counters.isShifted;
  }

  /** Applies the option `foreignKeys` of the next call. */
  setForeignKeys(foreignKeys: boolean): void {
    if (this.#guard.foreignKeys === foreignKeys) return;
    this.#guard.foreignKeys = foreignKeys;
    this.own(`pragma foreign_keys = ${foreignKeys}`);
  }

  /** Raises the schema version after a direct edit of the schema, so that every connection reloads it. */
  publishSchemaEdit(isCommitted: boolean): void {
    const edit = this.#guard.schemaEdit;
    this.#guard.schemaEdit = null;
    if (edit === null || !isCommitted) return;
    const now = this.#schemaVersion();
    const before = this.isSchemaValid ? this.#schema.version : now;
    if (edit === 'rows' || now <= before) this.tryOwn(`pragma schema_version = ${Math.max(before, now) + 1}`);
  }

  close(): void {
    this.#db.close();
  }

  /** Executes a statement that no client has sent. */
  own(sql: string): void {
    this.#inScope('own', () => this.#db.exec(sql));
  }

  /** The same, for a statement that may fail. Returns null on success. */
  tryOwn(sql: string): SqlFailure | null {
    try {
      this.own(sql);
      return null;
    } catch (thrown) {
      return failureOf(thrown);
    }
  }

  /**
   * Executes a client's statements, and returns their result. With `onChunk` it emits a large result in chunks, and
   * returns the last. Outside the scope `transaction`, no transaction is open afterwards.
   */
  run(statement: Statement, scope: Exclude<Scope, 'own'>, onChunk?: OnChunk): Uint8Array {
    const { text, isScript } = statement;
    if (text.includes(NUL)) return encodeFailure(failureOf('the SQL contains the character U+0000'));
    const result = this.#inScope(scope, () => (isScript ? this.#runScript(text) : this.#runOne(statement, onChunk)));
    const isUnended = scope !== 'transaction' && this.isTransaction;
    if (isUnended) this.own('rollback');
    if (!(result instanceof Uint8Array)) return encodeFailure(this.#withSource(result, text));
    if (!isUnended) return result;
    if (isScript) return encodeFailure(UNENDED);
    return encodeFailure(failureOf('start a transaction with begin() or transaction(), or inside a script of exec()'));
  }

  /** SQLite does not say that a double-quoted string is in a trigger or a view, such as one that a dump has created. */
  #withSource(failure: SqlFailure, text: string): SqlFailure {
    const [, quoted] = DOUBLE_QUOTED.exec(failure.message) ?? [];
    if (quoted === undefined || text.includes(quoted, failure.offset)) return failure;
    const query = `select type || ' ' || name as name from main.sqlite_schema where instr(sql, ?) limit ${NAMED_MAX}`;
    let names: readonly string[] = [];
    errorOf(() => {
      names = (this.#db.prepare(query).all(quoted) as { readonly name: string }[]).map(({ name }) => name);
    });
    if (names.length === 0) return failure;
    const advice = 'correct that, or back up the database and restore it, which converts such strings';
    return { ...failure, message: `${failure.message} It is in ${names.join(', ')}: ${advice}` };
  }

  #inScope<T>(scope: Scope, work: () => T): T {
    const before = this.#guard.scope;
    this.#guard.scope = scope;
    try {
      return work();
    } finally {
      this.#guard.scope = before;
    }
  }

  #runOne({ text, parameters }: Statement, onChunk?: OnChunk): Uint8Array | SqlFailure {
    try {
      const { list, named } = decodeParameters(parameters);
      const bound = list.map(bindable);
      const values: Values =
        named === null
          ? bound
          : [Object.fromEntries(Object.entries(named).map(([name, it]) => [name, bindable(it)])), ...bound];
      const prepared = this.#prepare(text);
      if (prepared.hasRows && !prepared.isReturning) return this.#rowsOf(prepared, values, onChunk);
      if (prepared.hasRows) return this.#runReturning(prepared, values, onChunk);
      const counts = prepared.statement.run(...(values as SQLInputValue[])) as SqlCounts;
      return encodeAnswer([], [], () => (prepared.hasCounts ? counts : NO_COUNTS), ANSWER_BYTES_MAX) as Uint8Array;
    } catch (thrown) {
      return this.#failureOf(thrown);
    }
  }

  #prepare(text: string): Prepared {
    const guard = this.#guard;
    guard.takeRefusal();
    guard.ignored = null;
    // Settings such as `count_changes` alter the columns of statements.
    if (guard.settings.size > 0) this.#statements.clear();
    const prepared = this.#statements.prepare(this.#counters.shift(text));
    const substitute = guard.ignored === null || firstWordOf(text) !== 'PRAGMA' ? null : substituteFor(guard.ignored);
    return substitute === null ? prepared : this.#statements.prepare(substitute);
  }

  #rowsOf({ statement, isReturning }: Prepared, values: Values, onChunk?: OnChunk): Uint8Array {
    const iterator = statement.iterate(...(values as SQLInputValue[])) as unknown as IterableIterator<Row>;
    try {
      const rows = primed(iterator);
      // The schema may have changed since the statement was prepared. SQLite has noticed by the first row.
      let columns: readonly SqlColumn[] = statement.columns();
      if (this.#counters.isShifted) columns = columns.map(({ name, type }) => ({ name: unshifted(name), type }));
      const counts = (): SqlCounts => (isReturning ? this.#counts() : NO_COUNTS);
      const answer =
        onChunk === undefined
          ? encodeAnswer(columns, rows, counts, ANSWER_BYTES_MAX)
          : inChunks(columns, rows, counts, onChunk);
      if (answer === null) throw new Error(TOO_LONG);
      return answer;
    } finally {
      // Until it is reset, a statement holds its snapshot, and raises its error again in the next call.
      iterator.return?.();
    }
  }

  /** Executes a change that returns rows. If they turn out to be too many, nothing is changed. */
  #runReturning(prepared: Prepared, values: Values, onChunk?: OnChunk): Uint8Array {
    const isWithin = this.isTransaction;
    const { total } = this.#counters.read();
    this.own('savepoint answer');
    let answer: Uint8Array;
    try {
      // Outside a transaction the result is replicated with the commit, so it must be one chunk.
      answer = this.#rowsOf(prepared, values, isWithin ? onChunk : undefined);
    } catch (thrown) {
      if (isWithin && !this.isTransaction) throw thrown;
      this.own(this.isTransaction ? 'rollback to answer' : 'savepoint answer');
      this.#counters.discountSince(total);
      const coded =
        (thrown as Error).message === TOO_LONG
          ? null
          : errorOf(() => prepared.statement.run(...(values as SQLInputValue[])));
      // The second execution supplies the result code, and the rows that `or fail` keeps.
      if (this.isTransaction) this.own(coded === null ? 'rollback to answer; release answer' : 'release answer');
      throw coded ?? thrown;
    }
    this.own('release answer');
    return answer;
  }

  #runScript(text: string): Uint8Array | SqlFailure {
    const outcome = this.#runAtOnce(text);
    if (typeof outcome !== 'boolean') return outcome;
    for (const part of outcome ? [] : statementsOf(text)) {
      try {
        this.#db.exec(this.#counters.shift(part.text));
      } catch (thrown) {
        return { ...this.#failureOf(thrown), offset: part.offset };
      }
    }
    return encodeAnswer([], [], () => this.#counts(), ANSWER_BYTES_MAX) as Uint8Array;
  }

  /**
   * Executes a whole script in one call, which is several times as fast as one statement at a time. Returns false, with
   * nothing changed, if the statements must execute one at a time, also to find the one that fails.
   */
  #runAtOnce(text: string): boolean | SqlFailure {
    const isWithin = this.isTransaction;
    const plan = this.isTouched ? null : planScript(text, isWithin, () => this.#currentSchemaWords());
    if (plan === null) return false;
    const { hasTransaction } = plan;
    const needsAuthorizer = plan.needsAuthorizer || HAS_SURPLUS;
    const { total } = this.#counters.read();
    // The savepoint is separate from the text, which would be copied to join them.
    if (!hasTransaction) this.own('savepoint script');
    if (!needsAuthorizer) this.#db.setAuthorizer(null);
    const thrown = errorOf(() => {
      this.#inScope(hasTransaction ? 'call' : 'transaction', () => this.#db.exec(text));
      if (!hasTransaction) this.own('release script');
    });
    if (!needsAuthorizer) this.#db.setAuthorizer(this.#guard.authorize);
    if (thrown === null) return true;
    const failure = this.#failureOf(thrown);
    // A full disk ends the client's transaction. A second pass would commit each statement by itself.
    if (isWithin && !this.isTransaction) return failure;
    if (this.isTransaction) this.own(isWithin ? 'rollback to script; release script' : 'rollback');
    this.#counters.discountSince(total);
    return false;
  }

  #schemaVersion(): number {
    return (this.#version.get() as { readonly schema_version: number }).schema_version;
  }

  #schemaWords(): string {
    const query = this.#db.prepare(`select coalesce(group_concat(sql, ' '), '') as sql from main.sqlite_schema`);
    return notableWordsOf((query.get() as { readonly sql: string }).sql);
  }

  /** The notable words of the schema with the changes of the open transaction. */
  #currentSchemaWords(): string {
    try {
      return this.#schemaVersion() === this.#schema.version ? this.#schema.words : this.#schemaWords();
    } catch {
      return '';
    }
  }

  #counts(): SqlCounts {
    return this.#counters.read();
  }

  #failureOf(thrown: unknown): SqlFailure {
    const failure = failureOf(thrown);
    const refusal = this.#guard.takeRefusal();
    if (refusal === null) return failure;
    return refusal.errcode === 1 ? { ...failure, message: refusal.message } : refusal;
  }
}

/** Emits all chunks of a result but the last, which it returns; null if a row is too large. */
function inChunks(
  columns: readonly SqlColumn[],
  rows: Iterator<Row>,
  counts: () => SqlCounts,
  onChunk: OnChunk,
): Uint8Array | null {
  let last: Uint8Array | null = null;
  for (const chunk of encodeChunks(columns, rows, counts, CHUNK_BYTES)) {
    if (last !== null) onChunk(last);
    if (chunk.length > ANSWER_BYTES_MAX + CHUNK_BYTES) return null;
    last = chunk;
  }
  return last;
}

/** Returns the exception of `work`; null if it throws none. */
function errorOf(work: () => unknown): unknown {
  try {
    work();
    return null;
  } catch (thrown) {
    return thrown;
  }
}

/** Node.js binds every number as REAL, so that a TEXT column would store 5 as `5.0`. A larger number stays REAL. */
function bindable(value: SqlValue): SqlValue {
  return typeof value === 'number' && (value | 0) === value ? BigInt(value) : value;
}

/** Fetches the first row eagerly, and returns an iterator over all rows. */
function primed<T>(rows: IterableIterator<T>): IterableIterator<T> {
  const first = rows.next();
  return (function* () {
    if (first.done === true) return;
    yield first.value;
    yield* rows;
  })();
}
