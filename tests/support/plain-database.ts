import { DatabaseSync } from '@photostructure/sqlite';
import { SqlError } from '../../src/client/sql/sql-error.js';
import { splitSql } from '../../src/group/machine/split-sql.js';

/** SQLite alone in this process, with the calls of a group's database. */
export class PlainDatabase {
  name = 'plain';
  calls = [];
  #db = new DatabaseSync(':memory:', { enableDoubleQuotedStringLiterals: true, defensive: false });

  #attempt(work, offset = 0) {
    try {
      return work();
    } catch ({ message, errcode = 1, errstr = '' }) {
      throw new SqlError({ message, errcode, errstr, offset });
    }
  }

  async query(sql, params = [], { foreignKeys = true, bigints = false } = {}) {
    this.calls.push(sql);
    return this.#attempt(() => {
      if (!this.#db.isTransaction) this.#db.exec(`pragma foreign_keys = ${foreignKeys}`);
      const statement = this.#db.prepare(sql);
      statement.setReadBigInts(bigints);
      statement.setReturnArrays(true);
      const columns = statement.columns().map(({ name, type }) => ({ name, type }));
      if (columns.length === 0) return { ...statement.run(...params), columns, rows: [] };
      return { changes: 0, lastInsertRowid: 0n, columns, rows: statement.all(...params) };
    });
  }

  async *pieces(sql, params, options) {
    yield await this.query(sql, params, options);
  }

  async exec(text, { foreignKeys = true } = {}) {
    this.calls.push(text);
    if (!this.#db.isTransaction) this.#db.exec(`pragma foreign_keys = ${foreignKeys}`);
    for (const part of splitSql(text)) this.#attempt(() => this.#db.exec(part.text), part.offset);
  }

  async backup(path) {
    this.#db.prepare('vacuum into ?').run(path);
  }

  async begin(options) {
    this.#db.exec('begin immediate');
    const end = async (how) => {
      if (this.#db.isTransaction) this.#attempt(() => this.#db.exec(how));
    };
    return {
      query: (sql, params) => this.query(sql, params, options),
      pieces: (sql, params) => this.pieces(sql, params, options),
      exec: (text) => this.exec(text, options),
      commit: () => end('commit'),
      rollback: () => end('rollback'),
    };
  }
}

/** Returns the method `pieces` of a database whose rows come from `query`. */
export function inOnePiece(query) {
  return async function* (...args) {
    yield await query(...args);
  };
}
