import { DatabaseSync, type DatabaseSyncOptions } from 'node:sqlite';

/** The digit of each letter from A to Z; 0 for a letter that separates equal digits. */
const SOUNDEX_DIGITS = '01230120022455012623010202';

/** Opens a database of users. Its indexes and views may call `soundex()`, which the SQLite of Node.js lacks. */
export function openSqlite(path: string, options: DatabaseSyncOptions = {}): DatabaseSync {
  const db = new DatabaseSync(path, options);
  db.function('soundex', { deterministic: true, useBigIntArguments: true }, soundex);
  return db;
}

/** Returns the first value of a query's first row. */
export function selectValue(db: DatabaseSync, query: string): unknown {
  return Object.values(db.prepare(query).get() ?? {})[0];
}

/** Stored indexes have the results of SQLite's own function, which reads bytes up to a NUL, and ignores their highest bit. */
function soundex(value: unknown): string {
  const text =
    value instanceof Uint8Array
      ? Buffer.from(value)
      : Buffer.from(typeof value === 'number' ? lettersOf(value) : `${value ?? ''}`);
  const [, first, rest] = /^[^A-Za-z\0]*([A-Za-z])([^\0]*)/.exec(text.toString('latin1')) ?? [];
  if (first === undefined || rest === undefined) return '?000';
  const digitOf = (letter: string): string =>
    SOUNDEX_DIGITS[
      String.fromCharCode(letter.charCodeAt(0) & 0x7f)
        .toUpperCase()
        .charCodeAt(0) - 0x41
    ] ?? '0';
  const digits = Array.from(first + rest, digitOf).filter(
    (digit, i, all) => i > 0 && digit !== '0' && digit !== all[i - 1],
  );
  return `${first.toUpperCase()}${digits.slice(0, 3).join('').padEnd(3, '0')}`;
}

/** The letters in SQLite's text of a REAL. */
function lettersOf(real: number): string {
  if (!Number.isFinite(real)) return 'Inf';
  return real !== 0 && (Math.abs(real) >= 1e17 || Math.abs(real) < 1e-4) ? 'e' : '';
}
