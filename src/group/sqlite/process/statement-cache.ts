import type { DatabaseSyncInstance, StatementSyncInstance } from '@photostructure/sqlite';
import { firstWordOf, statementsOf } from '../../machine/split-sql.js';

/** The number of prepared statements that are cached, and the length up to which they are. */
const STATEMENTS_MAX = 500;
const LENGTH_MAX = 4096;

/** The first words of statements that change rows. After others SQLite still has the counts of an earlier statement. */
const CHANGING = new Set(['INSERT', 'REPLACE', 'UPDATE', 'DELETE', 'WITH']);
/** The first words of statements that the authorizer treats alike in every scope. It sees a cached statement only once. */
const CACHED = new Set([...CHANGING, 'SELECT', 'VALUES']);
const RETURNING = /\breturning\b/i;

export interface Prepared {
  readonly statement: StatementSyncInstance;
  readonly hasCounts: boolean;
  readonly hasRows: boolean;
  readonly isReturning: boolean;
}

/** The prepared statements of one connection. */
export class StatementCache {
  readonly #db: DatabaseSyncInstance;
  readonly #statements = new Map<string, Prepared>();

  constructor(db: DatabaseSyncInstance) {
    this.#db = db;
  }

  /**
   * `slots` identifies the parameters that the caller binds. The binding's `iterate()` keeps earlier values, so a statement
   * is reused only by a call that overwrites all of them.
   */
  prepare(text: string, slots: string): Prepared {
    const key = `${slots}\0${text}`;
    const known = this.#statements.get(key);
    if (known !== undefined) return known;
    const [first, second] = statementsOf(text);
    if (first === undefined) throw new Error('the SQL contains no statement');
    if (second !== undefined) throw new Error('the SQL contains several statements: use exec()');
    const statement = this.#db.prepare(text);
    statement.setReadBigInts(true);
    statement.setReturnArrays(true);
    const word = firstWordOf(text);
    const hasCounts = CHANGING.has(word);
    const hasRows = statement.columns().length > 0;
    const prepared = { statement, hasCounts, hasRows, isReturning: hasCounts && RETURNING.test(text) };
    if (key.length <= LENGTH_MAX && CACHED.has(word)) {
      this.#statements.set(key, prepared);
      const [oldest] = this.#statements.keys();
      if (this.#statements.size > STATEMENTS_MAX && oldest !== undefined) this.#statements.delete(oldest);
    }
    return prepared;
  }

  clear(): void {
    this.#statements.clear();
  }
}
