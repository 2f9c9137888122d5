import type { DatabaseSync, StatementSync } from 'node:sqlite';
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
  readonly statement: StatementSync;
  readonly hasCounts: boolean;
  readonly hasRows: boolean;
  readonly isReturning: boolean;
}

/** The prepared statements of one connection. */
export class StatementCache {
  readonly #db: DatabaseSync;
  readonly #statements = new Map<string, Prepared>();

  constructor(db: DatabaseSync) {
    this.#db = db;
  }

  prepare(text: string): Prepared {
    const known = this.#statements.get(text);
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
    if (text.length <= LENGTH_MAX && CACHED.has(word)) {
      this.#statements.set(text, prepared);
      const [oldest] = this.#statements.keys();
      if (this.#statements.size > STATEMENTS_MAX && oldest !== undefined) this.#statements.delete(oldest);
    }
    return prepared;
  }

  clear(): void {
    this.#statements.clear();
  }
}
