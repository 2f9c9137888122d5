import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { firstWordOf, QUOTED } from '../../machine/split-sql.js';
import type { SqlCounts } from '../../machine/sql-values.js';

const TOTAL = /total_changes/i;
/** A call of `total_changes()` in any spelling, or a quotation or comment that may contain its name. */
const CALL_OR_QUOTED = new RegExp(
  `(["\`[]?\\btotal_changes["\`\\]]?(?:\\s|/\\*[^]*?\\*/|--.*)*\\((?:\\s|/\\*[^]*?\\*/|--.*)*\\))|${QUOTED.source}`,
  'gi',
);
const SHIFTED = /\((["`[]?total_changes.*?) - \d+ \/\* of other calls \*\/\)/gis;
const TABLE_AS = /\bcreate\s+(?:temp\w*\s+)?table\s[^(]*\bas\b/i;

type Counts = SqlCounts & { readonly lastInsertRowid: bigint; readonly total: bigint };

interface Reset {
  readonly insert: StatementSync;
  readonly remove: StatementSync;
}

/**
 * Makes `last_insert_rowid()`, `changes()` and `total_changes()` of a shared connection count one call only. SQL has no
 * statement that resets them, and a new connection costs as much as 50 inserts. The caller disables the authorizer.
 */
export class Counters {
  readonly #db: DatabaseSync;
  #read: StatementSync | null = null;
  #reset: Reset | null = null;
  /** The part of SQLite's `total_changes()` that the current call must not see. */
  #base = 0n;

  constructor(db: DatabaseSync) {
    this.#db = db;
  }

  get isShifted(): boolean {
    return this.#base > 0n;
  }

  read(): Counts {
    this.#read ??= this.#db.prepare(
      'select changes() as changes, last_insert_rowid() as lastInsertRowid, total_changes() as total',
    );
    this.#read.setReadBigInts(true);
    return this.#read.get() as unknown as Counts;
  }

  /** Sets `last_insert_rowid()`, by a row that exists for a moment in the schema table of `temp`. No statement can see it. */
  setRowid(rowid: bigint): void {
    try {
      this.#reset ??= this.#prepareReset();
      this.#reset.insert.run(rowid);
    } catch {
      // SQLite recompiles statements after a schema change, and the table is not writable then.
      this.#reset = this.#prepareReset();
      this.#reset.insert.run(rowid);
    }
    this.#reset.remove.run(rowid);
  }

  /** Sets `last_insert_rowid()`, and zeroes the other counters. */
  reset(rowid: bigint): void {
    this.setRowid(rowid);
    // This delete finds no row, which zeroes `changes()`.
    this.#reset?.remove.run(rowid);
    this.#base = this.read().total;
  }

  /** Removes from `total_changes()` the rows that were changed since it had the value `total`. */
  discountSince(total: bigint): void {
    this.#base += this.read().total - total;
  }

  /** Rewrites the calls of `total_changes()` in a statement. Definitions that SQLite stores stay unchanged. */
  shift(statement: string): string {
    if (this.#base === 0n || !TOTAL.test(statement)) return statement;
    if (['CREATE', 'ALTER'].includes(firstWordOf(statement)) && !TABLE_AS.test(statement)) return statement;
    return statement.replace(CALL_OR_QUOTED, (found, call?: string) =>
      call === undefined ? found : `(${call} - ${this.#base} /* of other calls */)`,
    );
  }

  #prepareReset(): Reset {
    // A flag pragma takes effect when it is compiled. Executing it would also expire every prepared statement.
    this.#db.prepare('pragma writable_schema = on');
    try {
      return {
        insert: this.#db.prepare('insert into temp.sqlite_schema(rowid) values (?)'),
        remove: this.#db.prepare('delete from temp.sqlite_schema where rowid = ?'),
      };
    } finally {
      this.#db.prepare('pragma writable_schema = off');
    }
  }
}

/** Returns the name that a result column would have without `Counters.shift`. */
export function unshifted(name: string): string {
  return name.replace(SHIFTED, '$1');
}
