import { DatabaseSync } from 'node:sqlite';
import { splitSql } from '../../../src/group/machine/split-sql.js';

/** A group binds whole numbers as integers, and node:sqlite binds every number as REAL. */
const bound = (value) => (Number.isInteger(value) ? BigInt(value) : value);

/** The outcome of a call that a group refuses by design, though SQLite would execute it. */
export const REFUSED = { refused: true };

const CONTROL = /^\W*(?:begin|commit|end|rollback(?!\s+to))\b/i;
const CHANGING = /^\W*(?:insert|update|delete|replace|with)\b/i;
const ONLY_SETTING = /^pragma (?!foreign_keys)\w+ = on$|^pragma foreign_keys = off$/;
const COUNTER = /(?:last_insert_rowid|changes)\(\)/;

/**
 * The model of a client: plain SQLite on a connection of its own, plus the differences that docs/internals/details/groups.md lists. A library
 * client gets a new connection for each call or transaction. A shell keeps one.
 */
export class PlainClient {
  #path;
  #isShell;
  #db = null;
  /** True between `begin` and `end` of a library client. */
  #isWithin = false;

  constructor(path, isShell) {
    this.#path = path;
    this.#isShell = isShell;
  }

  get isInTransaction() {
    return this.#db?.isTransaction === true;
  }

  begin() {
    this.#open().exec('begin immediate');
    this.#isWithin = true;
  }

  end(how) {
    const outcome = this.#attempt(() => void this.#db.exec(how));
    this.close();
    return outcome;
  }

  query(sql, params) {
    if (!this.#isShell) {
      if (this.#isWithin ? refusedWithin(sql) : ONLY_SETTING.test(sql) || COUNTER.test(sql)) return REFUSED;
    }
    return this.#call(() => {
      const statement = this.#db.prepare(sql);
      statement.setReadBigInts(true);
      statement.setReturnArrays(true);
      const values = Array.isArray(params)
        ? params.map(bound)
        : [Object.fromEntries(Object.entries(params).map(([name, value]) => [name, bound(value)]))];
      const names = statement.columns().map(({ name }) => name);
      if (names.length > 0) return { names, rows: rowsOf(statement, values) };
      const { changes, lastInsertRowid } = statement.run(...values);
      return CHANGING.test(sql) ? { changes: Number(changes), lastInsertRowid } : { changes: 0, lastInsertRowid: 0n };
    });
  }

  exec(text) {
    if (!this.#isShell && !this.#isWithin && ONLY_SETTING.test(text)) return REFUSED;
    const refused = this.#isWithin ? splitSql(text).find((part) => refusedWithin(part.text)) : undefined;
    return this.#call(() => {
      this.#db.exec(text.slice(0, refused?.offset));
      return refused === undefined ? undefined : REFUSED;
    });
  }

  close() {
    if (this.isInTransaction) this.#db.exec('rollback');
    this.#db?.close();
    this.#db = null;
    this.#isWithin = false;
  }

  #open() {
    if (this.#db === null) {
      this.#db = new DatabaseSync(this.#path, { defensive: false });
      this.#db.exec('pragma synchronous = off');
    }
    // A group always uses the current schema, also for pragmas.
    this.#db.exec('select * from sqlite_schema limit 1');
    return this.#db;
  }

  #call(work) {
    this.#open();
    const outcome = this.#attempt(work);
    if (this.#isShell || this.#isWithin) return outcome;
    const isUnended = this.isInTransaction;
    this.close();
    return isUnended && outcome.error === undefined ? REFUSED : outcome;
  }

  #attempt(work) {
    try {
      return work() ?? {};
    } catch ({ message, errcode = 1 }) {
      return { error: message, errcode };
    }
  }
}

function refusedWithin(sql) {
  return CONTROL.test(sql) || /^pragma foreign_keys = off/.test(sql);
}

/** Returns all rows. Only `get` reports result codes, so it supplies the code of a query, and executes a change of one row. */
function rowsOf(statement, values) {
  const first = statement.get(...values);
  if (CHANGING.test(statement.sourceSQL)) return first === undefined ? [] : [first];
  return statement.all(...values);
}
