import { messageOf } from '../../../base/errors.js';
import type { SqlFailure } from '../../machine/sql-values.js';

export const READ_ONLY: SqlFailure = {
  message: 'attempt to write a readonly database',
  errcode: 8,
  errstr: 'attempt to write a readonly database',
  offset: 0,
};

const CONSTRAINT = 'constraint failed';
const CORRUPT = 'database disk image is malformed';

/** The beginnings of SQLite's messages, each with its result code and, if it differs, the general text of that code. */
const CODES: readonly (readonly [string, number, string?])[] = [
  ['database is locked', 5],
  ['database table is locked', 6],
  ['out of memory', 7],
  [READ_ONLY.message, READ_ONLY.errcode],
  ['disk I/O error', 10],
  [CORRUPT, 11],
  ['malformed database schema', 11, CORRUPT],
  ['database or disk is full', 13],
  ['string or blob too big', 18],
  ['datatype mismatch', 20],
  ['CHECK constraint failed', 275, CONSTRAINT],
  ['FOREIGN KEY constraint failed', 787, CONSTRAINT],
  ['NOT NULL constraint failed', 1299, CONSTRAINT],
  ['UNIQUE constraint failed', 2067, CONSTRAINT],
];

/** Converts an exception. The binding reports no result code while it iterates over rows, so the message supplies it. */
export function failureOf(thrown: unknown): SqlFailure {
  const message = messageOf(thrown);
  const [text = 'SQL logic error', code = 1, general = text] = CODES.find(([start]) => message.startsWith(start)) ?? [];
  const { errcode = code, errstr = general } = thrown as Partial<SqlFailure>;
  return { message, errcode, errstr, offset: 0 };
}
