import { constants, DatabaseSync, type DatabaseSyncInstance, type StatementSyncInstance } from '@photostructure/sqlite';
import { messageOf } from '../base/errors.js';
import { firstWordOf, splitSql } from '../machine/split-sql.js';
import {
  decodeParameters,
  encodeAnswer,
  encodeFailure,
  encodePieces,
  NO_COUNTS,
  type SqlColumn,
  type SqlCounts,
  type SqlFailure,
  type SqlValue,
  UNENDED,
} from '../machine/sql-values.js';
import { codeOfText } from './disk-fault.js';
import type { ConnectionOptions, Statement } from './messages.js';

/** The most bytes of an answer. It must fit into a message, with room for what goes around it. */
const ANSWER_BYTES_MAX = 15 * 1024 * 1024;
/** The bytes at which a piece of a long answer ends. With one more row it fits into a message too. */
const PIECE_BYTES = 512 * 1024;
/** The pages that a writer keeps in memory: 16 MiB. A transaction that changes more writes some of them several times. */
const CACHED_PAGES = 4096;
/** The prepared statements that are kept, and the length up to which they are. */
const STATEMENTS_KEPT = 500;
const KEPT_LENGTH_MAX = 4096;

/** Settings that are those of the group. A statement that sets one of them changes nothing. */
const SETTINGS = new Set([
  'journal_mode',
  'journal_size_limit',
  'locking_mode',
  'synchronous',
  'wal_autocheckpoint',
  'wal_checkpoint',
  'mmap_size',
  'cache_size',
  'cache_spill',
  'max_page_count',
  'page_size',
  'encoding',
  'threads',
  'busy_timeout',
  'soft_heap_limit',
  'hard_heap_limit',
]);

/** Pragmas that ask, also with an argument, or change the database itself. Others change the connection. */
const HARMLESS =
  /^(table_|index_|foreign_key_|integrity_|quick_|user_version|application_id|optimize|function_|module_|pragma_)/;

/** All words that the patterns below look for. A script is searched for them once, since it may be long. */
const NOTABLE = /\b(?:pragma|vacuum|savepoint|release|rollback|attach|detach|temp|begin|commit|end)\w*/gi;
/** Words of statements that do something else within a transaction, or to it. */
const APART = /\b(?:pragma|vacuum|savepoint|release|rollback|attach|detach)\b/i;
/** A script that is one transaction, from its first statement to its last. */
const BEGINNING = /^\s*begin\b/i;
const ENDING = /\W(?:commit|end)(?:\s+transaction)?\s*;?\s*$/i;
const ENDS = /\b(?:commit|end)\b/gi;
/** The characters at the end of a script within which its last statement is looked for. */
const TAIL_LENGTH = 1024;
/** Words of the statements that `#authorize` looks for, beside those that stand apart. */
const TEMPORARIES = /\btemp/i;
const GUARDED = /\b(?:temp|begin|commit|end)/i;

/** The first words of statements that change rows. After others SQLite still has the counts of an earlier one, of any client. */
const CHANGING = new Set(['INSERT', 'REPLACE', 'UPDATE', 'DELETE', 'WITH']);
const RETURNING = /\breturning\b/i;
const TOO_LONG = `the rows, or one of them, take more than ${ANSWER_BYTES_MAX} bytes: ask for fewer columns or rows at a time`;

/** The character at which SQLite's interface ends a text. It would drop the rest of a value, or of a statement. */
const NUL = '\0';

const TEMPORARY: ReadonlySet<number> = new Set([
  constants.SQLITE_CREATE_TEMP_INDEX,
  constants.SQLITE_CREATE_TEMP_TABLE,
  constants.SQLITE_CREATE_TEMP_TRIGGER,
  constants.SQLITE_CREATE_TEMP_VIEW,
]);

interface Prepared {
  readonly statement: StatementSyncInstance;
  readonly hasCounts: boolean;
  readonly hasRows: boolean;
  readonly isReturning: boolean;
}

/** Takes a piece of an answer that is not the last one. */
export type TakePiece = (piece: Uint8Array) => void;

/** A connection to a database, for the statements of clients. */
export class Connection {
  readonly #path: string;
  readonly #options: ConnectionOptions;
  readonly #isReader: boolean;
  #db: DatabaseSyncInstance;
  readonly #statements = new Map<string, Prepared>();
  /** True if the last statements have left something in the connection that others must not find. */
  #isUsed = false;
  #isGuarded = false;
  /** Says why the last statement was not allowed; empty if it was. */
  #refusal = '';

  constructor(path: string, options: ConnectionOptions, isReader: boolean) {
    this.#path = path;
    this.#options = options;
    this.#isReader = isReader;
    this.#db = this.#open();
  }

  get isTransaction(): boolean {
    return this.#db.isTransaction;
  }

  #open(): DatabaseSyncInstance {
    const db = new DatabaseSync(this.#path, {
      readOnly: this.#isReader,
      // Dumps of virtual tables write to the schema.
      defensive: false,
      enableForeignKeyConstraints: this.#options.foreignKeys,
      enableDoubleQuotedStringLiterals: this.#options.looseQuotes,
      timeout: 10_000,
    });
    if (!this.#isReader)
      db.exec(`pragma wal_autocheckpoint = 0; pragma synchronous = off; pragma cache_size = ${CACHED_PAGES}`);
    this.#guard(db);
    return db;
  }

  #guard(db = this.#db): void {
    db.setAuthorizer((action, first, second) => this.#authorize(action, first, second));
  }

  /** Leaves nothing of the last statements to the next client: no temporary tables, and no settings. */
  renew(): void {
    if (!this.#isUsed) return;
    this.#isUsed = false;
    this.#statements.clear();
    const before = this.#db;
    this.#db = this.#open();
    before.close();
  }

  close(): void {
    this.#statements.clear();
    this.#db.close();
  }

  /** Carries out a statement that no client has sent. */
  own(sql: string): void {
    this.#db.exec(sql);
  }

  /** The same, for one that may fail. Returns null if it did not. */
  tryOwn(sql: string): SqlFailure | null {
    try {
      this.#db.exec(sql);
      return null;
    } catch (thrown) {
      return failureOf(thrown);
    }
  }

  /** Carries out statements within a transaction that a client has begun, and that they must not end. */
  runWithin(statement: Statement, take?: TakePiece): Uint8Array {
    this.#isGuarded = true;
    try {
      return this.run(statement, take);
    } finally {
      this.#isGuarded = false;
    }
  }

  /** Carries out statements, and returns their answer. With `take` it hands on a long one in pieces, and returns the last. */
  run(statement: Statement, take?: TakePiece): Uint8Array {
    if (statement.text.includes(NUL)) return encodeFailure(failureOf('the text of SQL has the character U+0000'));
    if (statement.isScript) return this.#runScript(statement.text);
    const answer = this.#runOne(statement, take);
    if (this.#isGuarded || !this.isTransaction) return answer;
    // The next client would go on in it, and nothing of it would ever count.
    this.#db.exec('rollback');
    return encodeFailure(failureOf('a transaction is begun with begin() or transaction(), or by a text of exec'));
  }

  #runOne({ text, parameters }: Statement, take?: TakePiece): Uint8Array {
    let change: (() => unknown) | null = null;
    try {
      const { statement: prepared, hasCounts, hasRows, isReturning } = this.#prepare(text);
      const { list, named } = decodeParameters(parameters);
      for (const value of list) refuseNul(value);
      for (const name in named) refuseNul(named[name]);
      const values: readonly unknown[] = named === null ? list : [named, ...list];
      if (!hasRows) {
        const counts = prepared.run(...values);
        return encodeAnswer([], [], () => (hasCounts ? counts : NO_COUNTS), ANSWER_BYTES_MAX) as Uint8Array;
      }
      if (isReturning) {
        // Its rows may turn out to be too many, and then nothing is to be changed.
        this.#db.exec('savepoint answer');
        change = () => prepared.run(...values);
      }
      const rows = begun(prepared.iterate(...values) as IterableIterator<readonly SqlValue[]>);
      // The tables may be others since the statement was prepared. SQLite has noticed by the first row.
      const columns = prepared.columns();
      const counts = (): SqlCounts => (hasCounts && change !== null ? this.#counts() : NO_COUNTS);
      const answer =
        take === undefined
          ? encodeAnswer(columns, rows, counts, ANSWER_BYTES_MAX)
          : this.#inPieces(columns, rows, counts, take);
      if (answer === null) throw new Error(TOO_LONG);
      if (change !== null) this.#db.exec('release answer');
      return answer;
    } catch (thrown) {
      return encodeFailure(this.#failureOf(change === null ? thrown : this.#takeBack(change, thrown)));
    }
  }

  /** Takes back a change that has rows. Returns its error, to which SQLite gives a code only where no rows are asked for. */
  #takeBack(change: () => unknown, thrown: unknown): unknown {
    if (!this.isTransaction) return thrown;
    this.#db.exec('rollback to answer');
    let error = thrown;
    try {
      if ((thrown as Error).message !== TOO_LONG) change();
    } catch (again) {
      error = again;
    }
    if (this.isTransaction) this.#db.exec('rollback to answer; release answer');
    return error;
  }

  /** Hands on all pieces of an answer but the last, which it returns; null if a row is too long. */
  #inPieces(
    columns: readonly SqlColumn[],
    rows: Iterator<readonly SqlValue[]>,
    counts: () => SqlCounts,
    take: TakePiece,
  ): Uint8Array | null {
    let last: Uint8Array | null = null;
    try {
      for (const piece of encodePieces(columns, rows, counts, PIECE_BYTES)) {
        if (last !== null) take(last);
        if (piece.length > ANSWER_BYTES_MAX + PIECE_BYTES) return null;
        last = piece;
      }
    } finally {
      // A statement that has rows left keeps the database as it is.
      rows.return?.();
    }
    return last;
  }

  #runScript(text: string): Uint8Array {
    if (this.#runAtOnce(text)) return encodeAnswer([], [], () => this.#counts(), ANSWER_BYTES_MAX) as Uint8Array;
    for (const part of splitSql(text)) {
      try {
        this.#db.exec(part.text);
      } catch (thrown) {
        if (!this.#isGuarded && this.isTransaction) this.#db.exec('rollback');
        return encodeFailure({ ...this.#failureOf(thrown), offset: part.offset });
      }
    }
    if (!this.#isGuarded && this.isTransaction) {
      this.#db.exec('rollback');
      return encodeFailure(UNENDED);
    }
    return encodeAnswer([], [], () => this.#counts(), ANSWER_BYTES_MAX) as Uint8Array;
  }

  /**
   * Has SQLite carry out a whole script, which is several times as fast as one statement after the other. Returns false,
   * with nothing changed, if that fails: the statement that is to blame must then be found.
   */
  #runAtOnce(text: string): boolean {
    const words = text.match(NOTABLE)?.join(' ') ?? '';
    if (APART.test(words)) return false;
    const hasTransaction = !this.#isGuarded && BEGINNING.test(text);
    // The only end is the last statement, so nothing is committed if one before it fails.
    if (hasTransaction && (!ENDING.test(text.slice(-TAIL_LENGTH)) || words.match(ENDS)?.length !== 1)) return false;
    // To be asked for each statement takes longer than most of them do.
    const isFree = text.length > KEPT_LENGTH_MAX && !(this.#isGuarded ? GUARDED : TEMPORARIES).test(words);
    if (isFree) this.#db.setAuthorizer(null);
    try {
      // Apart from the text, which would be copied to join them.
      if (!hasTransaction) this.#db.exec('savepoint script');
      this.#db.exec(text);
      if (!hasTransaction) this.#db.exec('release script');
      return true;
    } catch {
      if (!this.isTransaction) return false;
      this.#db.exec(this.#isGuarded ? 'rollback to script; release script' : 'rollback');
      return false;
    } finally {
      if (isFree) this.#guard();
    }
  }

  #prepare(text: string): Prepared {
    const known = this.#statements.get(text);
    if (known !== undefined) return known;
    const [first, second] = splitSql(text);
    if (first === undefined) throw new Error('the text has no statement');
    if (second !== undefined) throw new Error('the text has several statements, which exec takes');
    const statement = this.#db.prepare(text);
    statement.setReadBigInts(true);
    statement.setReturnArrays(true);
    const prepared = {
      statement,
      hasCounts: CHANGING.has(firstWordOf(text)),
      hasRows: statement.columns().length > 0,
      isReturning: RETURNING.test(text),
    };
    if (text.length <= KEPT_LENGTH_MAX) {
      this.#statements.set(text, prepared);
      const [oldest] = this.#statements.keys();
      if (this.#statements.size > STATEMENTS_KEPT && oldest !== undefined) this.#statements.delete(oldest);
    }
    return prepared;
  }

  #counts(): SqlCounts {
    const counts = this.#db.prepare('select changes() as changes, last_insert_rowid() as lastInsertRowid');
    counts.setReadBigInts(true);
    return counts.get() as SqlCounts;
  }

  #failureOf(thrown: unknown): SqlFailure {
    const failure = failureOf(thrown);
    const refusal = this.#refusal;
    this.#refusal = '';
    return refusal === '' ? failure : { ...failure, message: refusal };
  }

  /** Keeps statements within their database, and the settings of the group as they are. */
  #authorize(action: number, first: string | null, second: string | null): number {
    if (TEMPORARY.has(action)) this.#isUsed = true;
    if (action === constants.SQLITE_TRANSACTION && this.#isGuarded) {
      this.#refusal = 'a transaction ends with its commit() or rollback(), and no other begins within it';
      return constants.SQLITE_DENY;
    }
    if (action === constants.SQLITE_ATTACH) {
      // `vacuum` attaches a file without a name. Others are files of the server.
      if (first !== '' && first !== ':memory:') {
        this.#refusal = 'a statement cannot open other files';
        return constants.SQLITE_DENY;
      }
      this.#isUsed = true;
    }
    if (action === constants.SQLITE_PRAGMA) {
      const name = first?.toLowerCase() ?? '';
      if (SETTINGS.has(name) && (second !== null || name === 'wal_checkpoint')) return constants.SQLITE_IGNORE;
      if (second !== null && !HARMLESS.test(name)) this.#isUsed = true;
    }
    return constants.SQLITE_OK;
  }
}

function refuseNul(value: SqlValue | undefined): void {
  if (typeof value !== 'string' || !value.includes(NUL)) return;
  throw new Error('a parameter has the character U+0000, at which SQLite would cut it: store it as a BLOB');
}

function failureOf(thrown: unknown): SqlFailure {
  const message = messageOf(thrown);
  const { errcode = codeOfText(message), errstr = 'SQL logic error' } = thrown as Partial<SqlFailure>;
  return { message, errcode, errstr, offset: 0 };
}

/** Returns the same rows, of which the first has been found already. */
function begun<T>(rows: IterableIterator<T>): IterableIterator<T> {
  const first = rows.next();
  return (function* () {
    if (first.done === true) return;
    yield first.value;
    yield* rows;
  })();
}
