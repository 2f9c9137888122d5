import { DatabaseSync } from '@photostructure/sqlite';
import { onTestFinished } from 'vitest';

/** An SQLite database in memory, with the interface of better-sqlite3 that each ORM's own SQLite driver takes. */
export function localDatabase() {
  const db = new DatabaseSync(':memory:');
  onTestFinished(() => db.close());
  const prepare = (sql) => {
    const statement = db.prepare(sql);
    const bound =
      (method) =>
      (...params) =>
        statement[method](...params.flat());
    const plain = (row) => (row === undefined || Array.isArray(row) ? row : { ...row });
    return {
      reader: statement.columns().length > 0,
      run: bound('run'),
      get: (...params) => plain(bound('get')(...params)),
      all: (...params) => bound('all')(...params).map(plain),
      // The tests compare only integers that a number holds.
      safeIntegers: () => undefined,
      raw(isRaw = true) {
        statement.setReturnArrays(isRaw);
        return this;
      },
    };
  };
  return { prepare, close: () => undefined };
}
